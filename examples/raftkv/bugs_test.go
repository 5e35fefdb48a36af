package raftkv

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
)

// TestBugs needs no fault: the disks show the first two bugs, and followers always lag a little.
func TestBugs(t *testing.T) {
	for _, c := range []struct {
		bug   string
		class checker.Class
		cause string
	}{
		{"early-ack", checker.EarlyAck, cause.EarlyAck},
		{"no-fsync", checker.EarlyAck, cause.EarlyAck},
		{"stale-read", checker.StaleRead, cause.LaggingReplica},
	} {
		for _, workload := range []string{"log", "register"} {
			t.Run(c.bug+"/"+workload, func(t *testing.T) {
				t.Parallel()
				s := assaytest.Run(t, assaytest.Spec{
					Env: *env, Target: "raftkv.yaml", Workload: workload, Time: 5 * time.Second, Seed: 1,
					Options: map[string]string{"disk": "ext4", "bug": c.bug},
				}, assaytest.With(Catalog), assaytest.ExpectInvalid()).Summary
				var found []string
				for _, incident := range s.Incidents {
					if incident.Class == c.class && incident.Cause.Name == c.cause {
						t.Log(incident.Cause.Text)
						return
					}
					found = append(found, incident.Cause.Text)
				}
				require.Failf(t, "wrong class or cause", "want %s (%s), got %q", c.class, c.cause, found)
			})
		}
	}
}
