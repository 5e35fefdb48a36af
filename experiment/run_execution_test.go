package experiment

import (
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMachineLoadIsMeasuredOnlyIfItSlowsTheCluster(t *testing.T) {
	for env, want := range map[string]bool{EnvSim: false, EnvLocal: true} {
		spec := Default()
		spec.Env, spec.Nemesis = env, []string{"kill"}
		p, err := Standard().prepare(spec)
		require.NoError(t, err)
		p.plan.Strikes, p.plan.Closing = nil, nil // a nemesis would need a run directory
		test, err := (&Recording{Prepared: *p}).NewTest(nil, io.Discard, slog.Default())
		require.NoError(t, err)
		require.Equal(t, want, test.RunnableThreadsPerCPU != nil, env)
	}
}
