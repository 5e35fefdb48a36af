package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
)

// Each replication mode is tested with a different rebalance protocol.
func TestConsumerGroupSurvivesCoordinatorFailure(t *testing.T) {
	for _, flags := range []string{
		"--mode master-slave --set replication=sync --set protocol=cooperative --set static=some --nemesis pause:coordinator",
		"--mode dledger --set protocol=eager --nemesis power:coordinator",
		"--mode isr --set min.insync.replicas=2 --set protocol=consumer --set static=some --nemesis kill:coordinator",
		// Members fetch offsets that retention has already deleted on the followers.
		"--mode isr --set read-from=follower --set replica.selector.class=RackAwareReplicaSelector --set retention.bytes=4096 --set segment.bytes=4096 " +
			"--set partitions=1 --rate 100 --nemesis kill:coordinator",
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			r := runCLI(t, strings.Fields("run --workload group --set churn=3s --time 12s --interval 5s --rate 20 --seed 1 --keep always --store "+t.TempDir()+" "+flags)...)
			require.Zero(t, r.code, r.stdout+r.stderr)
			require.Regexp(t, `\d s +\w+:coordinator`, runCLI(t, "show", savedRunOf(t, r.stdout)).stdout)
		})
	}
}

// A consumer that commits before it processes skips messages. The failing run can be shown,
// replayed and shrunk.
func TestEarlyOffsetCommitsSkipMessages(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	t.Chdir(t.TempDir())
	flags := strings.Fields("--workload group --nodes 2 --set churn=2s --nemesis kill:follower --time 8s --interval 3s --rate 40 --seed 1")
	require.Zero(t, runJSON(t, flags...).Exit, "the control run without early commits must pass")
	s := runJSON(t, append(flags, "--set", "commit=before")...)
	require.Equal(t, 3, s.Exit, "%+v", s)
	require.Equal(t, checker.SkippedMessage, s.Anomalies[0].Class)

	r := runCLI(t, "show", s.Run, "--anomaly", "1")
	require.Regexp(t, `was skipped: n1 committed \d+ for m\d+ at`, strings.Join(strings.Fields(r.stdout), " "), r.stderr)
	require.Regexp(t, `m\d+ commit offset \d+ of partition \d, generation \d+ at n1:\s+ok`, r.stdout)

	trials.ExactReplay(t, sim.Repeatable().Why)
	r = runCLI(t, "replay", s.Run)
	require.Zero(t, r.code, r.stdout+r.stderr)
	require.Contains(t, r.stdout, "byte-identical")

	r = runCLI(t, "shrink", s.Run, "--json", "--within", "10m")
	require.Equal(t, 3, r.code, r.stderr)
	var shrunk shrinkResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &shrunk))
	require.Equal(t, checker.SkippedMessage, shrunk.Anomalies[0].Class)
	require.Less(t, shrunk.After.Sends, shrunk.Before.Sends)
}
