package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// The accidents about which Risks asks a promise.
const (
	LeaderDies       = "leader-dies"
	LeaderLosesDisk  = "leader-loses-disk"
	LeaderAlone      = "leader-alone"
	LeaderLosesPower = "leader-loses-power"
	AllLosePower     = "all-lose-power"
)

// Risk says whether a configuration may lose acknowledged messages in an accident.
type Risk struct {
	Accident string `json:"accident"` // such as AllLosePower
	When     string `json:"when"`     // the accident in words
	// Loses describes the data that may be lost, and is empty if there is none. Why is the reason.
	Loses string `json:"loses"`
	Why   string `json:"why,omitempty"`
	// Reason is Why without the rows of the verification matrix.
	Reason string `json:"-"`
	// Doubtful means that the system leaves this loss unspecified.
	Doubtful bool `json:"doubtful,omitempty"`
}

// Risks evaluates the guarantees for common failure scenarios in a cluster with the given number of
// brokers. It uses synthetic facts, so the results match those of a run without event logs.
func (p Promise) Risks(brokers int) []Risk {
	var group []string
	for i := range brokers / max(p.Groups, 1) {
		group = append(group, fmt.Sprintf("n%d", i+1))
	}
	leader, others := group[:1], group[1:]
	ahead, alone, unflushed := "messages that the next leader lacks", "messages that only the leader had", "unflushed messages"
	if len(others) == 0 {
		ahead = "everything"
	} else if p.Copies > 1 {
		alone = "messages that the followers lack or truncate"
	}
	if p.Unflushed > 0 {
		unflushed += fmt.Sprintf(", about the last %g s", p.Unflushed.Seconds())
	}
	var all []Risk
	ask := func(id, when, loses string, a *accident) {
		r := Risk{Accident: id, When: when}
		contract, _ := p.After(a.Facts)
		permitted, why := contract.anywhere(checker.LostWrite)
		if !permitted {
			r.Doubtful, why = contract.Doubts().anywhere(checker.LostWrite)
		}
		if permitted || r.Doubtful {
			r.Loses, r.Why, r.Reason = loses, why.String(), why.Reason
		}
		all = append(all, r)
	}
	ask(LeaderDies, "one broker crashes", ahead, in(group).strike(histories.HarmNone, 10, 16, leader))
	ask(LeaderLosesDisk, "the leader loses its disk", ahead, in(group).strike(histories.HarmDisk, 10, 16, leader).promote(&p))
	if len(others) > 0 {
		left := in(group).strike(histories.HarmNone, 2, 12, others).strike(histories.HarmDisk, 10, 16, leader)
		ask(LeaderAlone, "the last in-sync replica loses its disk", alone, left.promote(&p))
		ask(LeaderLosesPower, "the leader loses power", unflushed, in(group).strike(histories.HarmUnsynced, 10, 12, leader))
	}
	ask(AllLosePower, "all nodes lose power", unflushed, in(group).strike(histories.HarmUnsynced, 10, 12, group))
	return all
}

// accident makes up facts. The first member of its group leads.
type accident struct{ Facts }

func in(group []string) *accident { return &accident{Facts{Members: map[int][]string{0: group}}} }

// strike ends the processes of nodes from one second to another. They need a second to catch up.
func (a *accident) strike(harm histories.Harm, from, to time.Duration, nodes []string) *accident {
	from, to = from*time.Second, to*time.Second
	leader := a.Members[0][0]
	a.Strikes = append(a.Strikes, Strike{From: int64(from), Until: int64(to), Nodes: nodes, Led: slices.Contains(nodes, leader)})
	for _, n := range nodes {
		if harm != histories.HarmNone {
			a.Damages = append(a.Damages, Damage{Harm: harm, Node: n, Led: n == leader, From: int64(from), Over: int64(to), Until: int64(to + time.Second)})
		}
	}
	return a
}

// promote lets an operator replace the leader before it is back, where that is his task. He takes
// the longest log, which is safe if each acknowledgement waited for a follower.
func (a *accident) promote(p *Promise) *accident {
	if last := a.Strikes[len(a.Strikes)-1]; p.Promoted && len(a.Members[0]) > 1 {
		safe := p.Copies > 1
		a.Operated = true
		a.Promotions = []Promotion{{Leader: a.Members[0][1], Epoch: 2, Safe: safe, Forced: !safe, Moved: true, From: last.From, Done: last.Until - 1}}
	}
	return a
}
