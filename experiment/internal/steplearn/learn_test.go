package steplearn

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

type shown struct {
	at         int64
	node, step string
}

// runWith returns a run whose faults begin at the times 100, 200 and so on, each on n1.
func runWith(t *testing.T, faults []histories.Event, steps ...shown) *recorded.Run {
	var h histories.History
	for i, e := range faults {
		e.Strike, e.Episode, e.Traits, e.Outcome = i+1, 1, histories.Crashes, histories.OutcomeEffective
		op := histories.NewInject("kill", e, "n1")
		op.Index, op.Time = int64(i), int64(100*(i+1))
		h = append(h, op)
	}
	run, trace := recorded.Of(h), &disktrace.Trace{}
	run.LoadFrom, run.LoadTo = 10, 1000
	for _, s := range steps {
		kind, err := disktrace.ParseStep(s.step)
		require.NoError(t, err)
		trace.Disks = append(trace.Disks, &disktrace.Disk{Node: s.node, Steps: []disktrace.Occurrence{{Kind: kind, At: s.at}}})
	}
	disktrace.Attach(run, trace)
	return run
}

func learn(l *Learner, run *recorded.Run) (names []string) {
	for _, e := range l.Learn(run) {
		names = append(names, e.Name())
	}
	return names
}

func TestEachKindGetsTheSimplestEpisodeRarestFirst(t *testing.T) {
	var l Learner
	survey := runWith(t, []histories.Event{{Scenario: "crash@load"}},
		shown{5, "n1", "create=lock"}, // before the load
		shown{20, "n1", "sync=log-N"}, shown{30, "n1", "sync=log-N"}, shown{40, "n1", "write=snap"},
		shown{110, "n1", "sync=log-N"}, shown{120, "n1", "truncate=meta"})
	require.Equal(t, []string{"crash@write=snap", "crash@restart@truncate=meta", "crash@sync=log-N"}, learn(&l, survey))
	require.Equal(t, []string{"crash@first-start@create=lock"}, learn(&l, survey))
	require.Empty(t, learn(&l, survey))

	torn := runWith(t, []histories.Event{{Scenario: "crash@tear=log-N", DiskStop: &histories.DiskStop{}}},
		shown{110, "n1", "delete=log-N"}, shown{120, "n1", "truncate=meta"})
	require.Equal(t, []string{"crash@tear=log-N@delete=log-N"}, learn(&l, torn))

	lag := runWith(t, []histories.Event{{Scenario: "crash@lag"}},
		shown{110, "n2", "rename=other"}, shown{120, "n1", "write=snap"}, shown{130, "n1", "delete=log-N"}, shown{140, "n1", "create=lock"})
	require.Equal(t, []string{"crash@lag@create=lock", "crash@lag@delete=log-N"}, learn(&l, lag))

	rejoin := runWith(t, []histories.Event{{Scenario: "crash@rejoin"}}, shown{120, "n1", "write=snap"}, shown{140, "n1", "create=lock"})
	require.Equal(t, []string{"crash@rejoin@create=lock"}, learn(&l, rejoin))
}
