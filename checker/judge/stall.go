package judge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// stall decides whether a stall is permitted. If the cluster did not recover, each group needs an
// excuse, and a member that is away is excused only for its recorded cause.
func (p *permits) stall(a *checker.Anomaly, c contract.Case) (ok bool, why exemption) {
	c.Stall = true
	unwell := p.run.Events.Unwell()
	if len(unwell) == 0 || !slices.Contains(a.Witnesses, p.run.Events.Recovery().Index) {
		return p.covers(checker.Stall, c)
	}
	for i := range unwell {
		c.Group = int(unwell[i].Part)
		if away := downs(unwell, c.Group, histories.NoteAway); len(away) > 0 {
			ok, why = p.excused(c, away) // nodes that lag behind it need no excuse of their own
		} else if ok, why = p.covers(checker.Stall, c); !ok {
			ok, why = p.excused(c, downs(unwell, c.Group, histories.NoteLags))
		}
		if !ok {
			return false, exemption{}
		}
	}
	return ok, why
}

// downs returns the members of a group that have a note of this kind.
func downs(notes []histories.Noted, group int, kind string) (all []contract.Down) {
	for i := range notes {
		if n := &notes[i]; n.Note == kind && int(n.Part) == group {
			all = append(all, contract.Down{Node: n.Node(), Cause: n.Cause, Reason: n.Err, Lags: kind == histories.NoteLags})
		}
	}
	return all
}

// excused reports whether there are such members, and each of them is excused.
func (p *permits) excused(c contract.Case, all []contract.Down) (ok bool, why exemption) {
	for i := range all {
		c.Down = &all[i]
		if ok, why = p.covers(checker.Stall, c); !ok {
			return false, exemption{}
		}
	}
	return ok, why
}
