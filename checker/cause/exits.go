package cause

import (
	"slices"

	"github.com/assay-project/assay/checker/internal/exits"
)

// earlierFailedStart returns the incident in which the node of a failed start had already failed to
// start, or nil. Every later fault, and the recovery, try again.
func (g *grouping) earlierFailedStart(d *diagnosis) *incident {
	isFailedStart := func(d *diagnosis) bool {
		return roleOf(d) == rolePanic && slices.ContainsFunc(exits.Of(g.run), func(e exits.Exit) bool {
			return slices.Contains(d.Witnesses, e.Index) && e.IsFailedStart()
		})
	}
	if !isFailedStart(d) {
		return nil
	}
	for _, inc := range slices.Backward(g.incidents) {
		if first := inc.members[0]; first.Node == d.Node && mayExplain(first, d) && isFailedStart(first) {
			return inc
		}
	}
	return nil
}
