package assaytest

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/waits"
)

// Probing an environment for a target that cannot be simulated may build the node program.
func TestChoosingAnEnvironmentIsAnnouncedAndCanBeStopped(t *testing.T) {
	var announced []string
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	ctx = waits.WithAnnouncer(ctx, func(line string) { announced = append(announced, line) })

	var probeErrs []error
	catalog := experiment.Standard()
	sim, probed := catalog.Environments[0], catalog.Environments[0]
	sim.New = func(experiment.ClusterConfig) (harness.Cluster, func() error, error) {
		return nil, nil, harness.ErrUnsupported
	}
	probed.Name, probed.Virtual, probed.Options = experiment.EnvLinux, false, nil
	probed.Available = func(ctx context.Context) error {
		waits.Announce(ctx, "building")
		cancel(errSignaled)
		probeErrs = append(probeErrs, ctx.Err())
		return context.Canceled
	}
	catalog.Environments = []experiment.Environment{sim, probed}

	out := execute(ctx, t, &options{catalog: catalog}, experiment.Spec{Nemesis: []string{"none"}, Seed: 1, Store: t.TempDir()})
	require.Equal(t, []string{"building"}, announced)
	require.Equal(t, []error{context.Canceled}, probeErrs)
	require.Equal(t, outcome{stopped: errSignaled}, out)
}
