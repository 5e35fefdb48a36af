package judge

// This file links a response that contradicts its node's log to the anomaly that clients see in it.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/nodelogs"
)

// contradictsOwnLog reports whether an anomaly violates one of the rules that compare a response with
// its node's log. Its last witness is that response.
func contradictsOwnLog(a *checker.Anomaly) bool {
	return a.Class == checker.Invariant && nodelogs.IsRule(a.Rule) && len(a.Witnesses) > 0
}

// linkWrongResponses ignores losses and their consequences, because no loss makes a node wrong about
// its own log.
func (j *Judgement) linkWrongResponses(all []*checker.Anomaly) {
	if !slices.ContainsFunc(all, contradictsOwnLog) {
		return
	}
	byWitness := make(map[int64]*checker.Anomaly)
	unreadable := make(map[int64]*checker.Anomaly) // by value; only the first read of each is a witness
	for i, a := range all {
		isAboutContents := !a.Class.IsLiveness() && a.Class != checker.EarlyAck
		if j.links[i].scope() != ofOtherDamage || !isAboutContents || a.Class.Weight() >= checker.Invariant.Weight() {
			continue
		}
		for _, w := range a.Witnesses {
			byWitness[w] = moreSerious(byWitness[w], a)
		}
		if a.Class == checker.Phantom || a.Class == checker.AbortedRead {
			for _, value := range a.Values {
				unreadable[value] = a
			}
		}
	}
	for i, a := range all {
		if !contradictsOwnLog(a) {
			continue
		}
		link, response := &j.links[i], slices.Max(a.Witnesses)
		link.Follows = byWitness[response]
		if op := j.facts.run.Op(response); op != nil && link.Follows == nil {
			for _, m := range op.Msgs {
				link.Follows = moreSerious(link.Follows, unreadable[m.Value])
			}
		}
	}
}
