package topology

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// seen is who led by the word of clients and operators.
type seen struct {
	groups   int
	parts    map[int32]*leaders
	promoted map[int]*histories.Noted // the latest promote of a group
}

// answered returns who led each partition where the nodes do not say it: who acknowledges a send
// leads. After a promote only promotes count, because the replaced leader may go on answering.
func answered(run *recorded.Run, groups int) map[int32]*leaders {
	s := &seen{groups: groups, parts: make(map[int32]*leaders), promoted: make(map[int]*histories.Noted)}
	notes := run.Events.Notes
	noteUntil := func(index int64) {
		for ; len(notes) > 0 && notes[0].Index <= index; notes = notes[1:] {
			s.note(&notes[0])
		}
	}
	for i := range run.Sends {
		if send := &run.Sends[i]; send.Type == histories.OK && send.Node != "" {
			noteUntil(send.Done)
			l := s.of(send.Part)
			if now := l.now(); now == nil || now.Node != send.Node && s.promoted[histories.GroupOf(send.Part, groups)] == nil {
				l.begin(send.Node, 0, send.Return)
			}
		}
	}
	noteUntil(histories.Never)
	return s.parts
}

// note takes a promote, and who was noted as the leader after the recovery.
func (s *seen) note(n *histories.Noted) {
	switch {
	case n.Note == histories.NotePromote && n.Promote != nil:
		s.promoted[int(n.Part)] = n
		for part, l := range s.parts {
			if histories.GroupOf(part, s.groups) == int(n.Part) {
				l.begin(n.Node(), n.Promote.Epoch, n.Time)
			}
		}
	case n.Note == histories.NoteLeader:
		l := s.of(n.Part)
		if now := l.now(); now == nil || now.Node != n.Node() {
			l.begin(n.Node(), 0, n.Time)
		}
	}
}

// of returns the leaders of a partition. One that nobody has used yet is led by whom an operator
// promoted.
func (s *seen) of(part int32) *leaders {
	l := s.parts[part]
	if l == nil {
		l = &leaders{}
		s.parts[part] = l
		if n := s.promoted[histories.GroupOf(part, s.groups)]; n != nil {
			l.begin(n.Node(), n.Promote.Epoch, n.Time)
		}
	}
	return l
}
