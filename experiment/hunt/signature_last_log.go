// Recognizes a server that hangs, by the last line of its log.

package hunt

import (
	"slices"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// hasLastLog reports whether every unhealthy node logged a text, and nothing later until the final wait for
// recovery ended. It is false if a problem concerns no single node.
func hasLastLog(res *experiment.Result, text string) bool {
	recovery, problems := res.Recorded().Events.Recovery(), res.Recorded().Events.Unwell()
	if recovery == nil || len(problems) == 0 {
		return false
	}
	matching, all := linesWith(res, text), linesWith(res, "")
	return !slices.ContainsFunc(problems, func(note histories.Noted) bool {
		at, isLogged := lastLogged(matching, note.Node(), 0, recovery.Time)
		_, hasContinued := lastLogged(all, note.Node(), at+1, recovery.Time)
		return note.Node() == "" || !isLogged || hasContinued
	})
}
