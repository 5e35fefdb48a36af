package externaltest

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestKeepsDisksFlagDeterminesVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		keepsDisks, losesData, wantProtected bool
		copies, wantNote                     string
		exit                                 int
	}{
		"restart":                               {wantNote: "run with --keeps-disks"},
		"restart with --keeps-disks":            {keepsDisks: true, wantProtected: true},
		"loss":                                  {losesData: true, exit: judge.ExitUnknown, wantNote: "run with --keeps-disks"},
		"loss with --keeps-disks":               {keepsDisks: true, losesData: true, wantProtected: true, exit: judge.ExitInvalid, wantNote: "as --keeps-disks states"},
		"loss in a failover with --keeps-disks": {keepsDisks: true, losesData: true, copies: "leader", exit: judge.ExitPermitted},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t, 3)
			s := f.spec()
			f.copies, s.Remote.KeepsDisks = c.copies, c.keepsDisks
			res := f.runWithAction(s, func() {
				f.setMarkerAndAwait("down.n1", true, "n1 does not respond")
				f.setMarkerAndAwait("down.n2", true, "n2 does not respond")
				if c.losesData {
					f.truncateLogs()
				}
				f.setMarkerAndAwait("down.n2", false, "n2 is in sync")
				f.setMarkerAndAwait("down.n1", false, "n1 is in sync")
				f.awaitAcks(30)
			})
			require.Equal(t, c.exit, res.Summary.Exit, "%s: %s", name, res.Why())
			require.Equal(t, c.wantProtected, res.Summary.Strength.Protected == res.Summary.Strength.Acknowledged, name)
			notes := strings.Join(res.Warnings, "\n")
			require.Contains(t, notes, c.wantNote, name)
			require.Equal(t, c.wantNote != "", strings.Contains(notes, "--keeps-disks"), name)
		})
	}
}
