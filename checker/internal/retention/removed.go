package retention

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// requireReads makes the result inconclusive if an acknowledged message was removed before any read
// returned it, because its removal may then hide a loss.
func (c *retentionChecker) requireReads(set *finding.Set, p *recorded.Part) {
	var wasRead recorded.Grid[bool] // by value
	for _, i := range p.Reads {
		for _, m := range c.run.Reads[i].Msgs {
			*wasRead.At(m.Value) = true
		}
	}
	unread := search.Count(p.Sends, func(i int32) bool {
		s := &c.view.Sends[i]
		hasExpired := s.Type == histories.OK && s.Removed && s.Offset < p.Start
		return hasExpired && !c.lost[i] && !wasRead.Get(s.Value)
	})
	if unread > 0 {
		set.AddInconclusive(fmt.Sprintf("partition %d starts at offset %d, and earlier reads do not confirm %s below it",
			p.ID, p.Start, text.Count(unread, "message")))
	}
}

// reportReplaced reports the messages that were lost before their offsets were removed.
func (c *retentionChecker) reportReplaced(set *finding.Set, p *recorded.Part) {
	for _, i := range p.Sends {
		s := &c.view.Sends[i]
		proof := c.view.Replacement(p, histories.Message{Offset: s.Offset, Value: s.Value})
		if s.Type != histories.OK || proof.Op == 0 {
			continue
		}
		a := finding.AnomalyForSend(checker.LostWrite, s, proof.Op)
		a.Explanation = fmt.Sprintf("message %d was acknowledged at offset %d of partition %d at %s, but %s",
			s.Value, s.Offset, p.ID, histories.Seconds(s.Return), finding.DescribeLoss(p, proof))
		set.Add(a)
	}
}
