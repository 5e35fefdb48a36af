package experiment

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/nemesis"
)

// The mutants' recorded seeds depend on these schedules.
func TestReferenceSeedsKeepTheirSchedules(t *testing.T) {
	for mode, want := range map[string]string{
		"master-slave": "fcba890ce44317d8",
		"dledger":      "305367dd3f8feb1e",
		"isr":          "9d4f866b442b3efe",
	} {
		hash := sha256.New()
		for seed := range uint64(40) {
			s := Default()
			s.Mode, s.Seed, s.Nemesis = mode, seed, []string{nemesis.Swarm}
			p, err := Standard().prepare(s)
			require.NoError(t, err)
			for _, injection := range p.plan.Strikes {
				fmt.Fprintln(hash, injection.Fault, injection.At.Milliseconds(), injection.For.Milliseconds(), injection.Pick)
			}
		}
		require.Equal(t, want, fmt.Sprintf("%.8x", hash.Sum(nil)), mode)
	}
}

func TestPlanScalesToTargetTimeouts(t *testing.T) {
	const name = "leader-paused-for-an-election"
	file := filepath.Join(t.TempDir(), "plan.yaml")
	content := "name: " + name + "\nneeds: elections\nstrikes: [{fault: pause, at: 3s, for: 1.3 election}]"
	require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
	for _, path := range []string{file, name} {
		read, err := Standard().ReadPlan(path)
		require.NoError(t, err)
		stored, err := json.Marshal(read) // as for a replay
		require.NoError(t, err)
		s := Default()
		require.NoError(t, json.Unmarshal(stored, &s.Plan))

		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, 1300*time.Millisecond, p.plan.Strikes[0].For)
		require.Len(t, p.warnings, 2, "master-slave mode has neither elections nor their timeout")

		s.Mode, s.Options = "isr", map[string]string{"broker.session.timeout.ms": "6000"}
		p, err = Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, 3*time.Second, p.plan.Strikes[0].At)
		require.Equal(t, 7800*time.Millisecond, p.plan.Strikes[0].For)
		require.Equal(t, name, p.plan.Strikes[0].Scenario)
		require.Empty(t, p.warnings)

		s.Time = 10 * time.Second
		require.ErrorContains(t, Standard().Validate(s), "want at least --time")
	}
}
