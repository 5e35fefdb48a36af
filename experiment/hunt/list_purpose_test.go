package hunt

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/fakecluster"
)

func TestEpisodeWithExemptWritesHasNoVerdict(t *testing.T) {
	// The plan of crash-all has a shorter outage than its run, so only the run gets this exemption.
	afterLongOutage := func(f contract.Facts) []contract.Permit {
		isLongOutage := func(s contract.Strike) bool { return len(s.Nodes) == 3 && s.Until-s.From > int64(500*time.Millisecond) }
		if !slices.ContainsFunc(f.Strikes, isLongOutage) {
			return nil
		}
		return contract.Permits(checker.LostWrite, "all nodes were down", contract.Always())
	}
	slowResponses := func(int64) fakecluster.Options { return fakecluster.Options{Latency: 900 * time.Millisecond} }
	o := testOptions(t)
	o.Spec.Clients = 40 // with too few, the result would depend on how busy the machine is
	r := (&fakeSystem{permitted: afterLongOutage, options: slowResponses}).runHunt(t, o, 3*time.Minute)
	require.True(t, r.List.Finished)
	require.Equal(t, statusNoVerdict, statuses(r)["master-slave crash-all"])
	require.Regexp(t, `an exemption covered \d+ of its \d+ acknowledged writes`, readFile(t, o.Out, IndexFile))

	require.Equal(t, statusPassed, statuses(r)["master-slave crash-after-recovery"])
	retry := readRecords(t, r)[2]
	require.Contains(t, retry.Nemesis, "swarm/crash-after-recovery", "its first run had no verdict")
	require.NotContains(t, retry.Nemesis, "swarm/crash-all")
}
