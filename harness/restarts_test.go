package harness_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// failStop is a supervised cluster that declares its exits.
type failStop struct{ *supervised }

func (failStop) ExitsWhen() []histories.Situation { return []histories.Situation{histories.Isolated} }

// notedFault is a nemesis that only records a fault on n1, from the start of the load until a time.
type notedFault struct {
	traits histories.Traits
	until  time.Duration
}

func (notedFault) Supports(harness.Cluster) error { return nil }

func (notedFault) Now() []string { return nil }

func (f notedFault) Run(ctx context.Context, s harness.Stage) error {
	if _, err := s.Record(histories.NewInject("fault", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: f.traits}, "n1")); err != nil {
		return err
	}
	harness.Sleep(ctx, f.until)
	_, err := s.Record(histories.NewHeal("fault", 1, "n1"))
	return err
}

func TestFailStopNodeIsRestartedDuringTheLoad(t *testing.T) {
	for name, c := range map[string]struct {
		fault      notedFault
		isDeclared bool
		servesAt   time.Duration // again, after its exit at 3 s; the load ends at 20 s
	}{
		"in a partition":              {notedFault{traits: histories.CutsNetwork, until: 10 * time.Second}, true, 3 * time.Second},
		"undeclared":                  {notedFault{traits: histories.CutsNetwork, until: 10 * time.Second}, false, 20 * time.Second},
		"while a fault keeps it down": {notedFault{traits: histories.Crashes, until: 10 * time.Second}, true, 10 * time.Second},
		"the process met no fault":    {notedFault{traits: histories.CutsNetwork, until: time.Second}, true, 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := &supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1), exitAfter: 3 * time.Second}
			var cluster harness.Cluster = node
			if c.isDeclared {
				cluster = failStop{node}
			}
			r := run(t.Context(), t, cluster, "none", func(test *harness.Test) { test.Nemesis = c.fault })
			require.NoError(t, r.err, name)
			exit := slices.IndexFunc(r.file, func(op histories.Op) bool { return op.Fault == histories.NoteExit })
			require.Equal(t, c.isDeclared, len(r.file[exit].Event.Exit.Declared) > 0, name)
			served := slices.IndexFunc(r.file, func(op histories.Op) bool {
				return op.Type == histories.OK && op.Time > r.file[exit].Time+int64(100*time.Millisecond)
			})
			require.InDelta(t, c.servesAt, r.file[served].Time, float64(time.Second), name)
		})
	}
}
