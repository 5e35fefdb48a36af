package replicas

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// spared judges a partition that nobody can read any more, as a bit of its leader's log flipped. An
// acknowledgement that promised a second copy promised one on another node. So a message is lost
// that none of them holds, if all were scanned to their end and nothing has ever touched what they
// had: no fault of their disks, and no promote.
func (j *judge) spared(p *recorded.Part) {
	lead := j.v.Unreadable(p)
	if j.cfg.Copies < 2 || lead == "" || !j.untouched(p, lead) {
		return
	}
	holders := j.count(p)
	for _, s := range p.Sends {
		if send := &j.v.Sends[s]; send.Full() && holders.Get(int64(s)).count == 0 {
			j.tooFew(checker.LostWrite, p, send, ". The log of the leader "+lead+" cannot be read because of a flipped bit, and no other replica has the message")
		}
	}
}

// untouched reports whether every replica of p but the leader's was scanned to its end, and has all
// that it ever had.
func (j *judge) untouched(p *recorded.Part, lead string) bool {
	for _, n := range j.v.Members(p) {
		if c, ok := p.ScanOf(n); n != lead && (!ok || !c.Complete) {
			return false
		}
	}
	for s := range j.v.Timeline.All(timeline.Ever()) {
		if s.Harm == histories.HarmNone || !j.v.Hit(p, s) {
			continue
		}
		if s.Harm == histories.HarmLeadership || len(s.Nodes) != 1 || s.Nodes[0] != lead {
			return false
		}
	}
	group := histories.GroupOf(p.ID, len(j.v.Events.Groups()))
	return !slices.ContainsFunc(j.v.Events.Notes, func(n histories.Noted) bool { return n.Note == histories.NotePromote && int(n.Part) == group })
}
