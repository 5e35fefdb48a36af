package invariants_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

func TestRules(t *testing.T) {
	stories(t, "rules", run, checkedWith(t, masterSlave(both, false), rules()...))
}

func TestEmptyEventLog(t *testing.T) {
	r := invariants.New(nil, invariants.Config{}, rules()...).Check(context.Background(), histories.History{})
	require.Equal(t, checker.Unknown, r.Verdict)
}

// A create that is refused because the old topic is in its way lets the operator delete that. A
// refused delete asks for nothing.
func TestDeletedAfterARefusal(t *testing.T) {
	for do, want := range map[string]int{histories.Create: 0, histories.Delete: 1} {
		f := run()
		f.topic(8, 0, "n1")
		f.now++
		f.asksTo(do, true)
		f.ops[len(f.ops)-1].Type = histories.Fail
		f.topic(0, 8, "n1")
		require.Len(t, f.check(t, invariants.TopicDeletionRequested()).Anomalies, want, do)
	}
}
