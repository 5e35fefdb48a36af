package evidence

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// LogStarts lists the reads of a partition that reported a new highest log start offset, in order of
// completion.
type LogStarts []*recorded.Read

// LogStartsOf returns the log start offsets at which the consumers of a partition had to resume.
func LogStartsOf(run *recorded.Run, p *recorded.Part) (rising LogStarts) {
	highest := int64(0)
	for _, i := range p.Reads {
		if r := &run.Reads[i]; r.Start > highest {
			rising, highest = append(rising, r), r.Start
		}
	}
	return rising
}

// Highest returns the highest log start offset that any read reported.
func (l LogStarts) Highest() int64 {
	if len(l) == 0 {
		return 0
	}
	return l[len(l)-1].Start
}

// ExplainSkip reports whether a consumer had to resume above a sent message before a history index.
// A log start offset from before the send belongs to a lost log. It explains nothing once its
// consumer has received the message from the new log.
func (l LogStarts) ExplainSkip(run *recorded.Run, m histories.Message, index int64) bool {
	n := sort.Search(len(l), func(i int) bool { return l[i].Done >= index })
	if n == 0 || l[n-1].Start <= m.Offset {
		return false
	}
	highest := l[n-1]
	if highest.Done > run.Sends[run.SendOf(m.Value)].Invoke {
		return true
	}
	resumedAbove := make(map[int]bool) // by process
	for _, i := range run.Part(highest.Part).Reads {
		switch r := &run.Reads[i]; {
		case r.Done >= index:
		case r.Start > m.Offset:
			resumedAbove[r.Proc] = true
		case resumedAbove[r.Proc] && slices.Contains(r.Msgs, m):
			delete(resumedAbove, r.Proc)
		}
	}
	return len(resumedAbove) > 0
}
