package invariants_test

import (
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
)

func TestProves(t *testing.T) { stories(t, "proves", run, judgedBy(t, invariants.Proves(2))) }

func TestDoubts(t *testing.T) {
	stories(t, "doubts", run, func(f *forger, _ string) checker.Result {
		return invariants.New(f.events, kept(both, false), invariants.Doubts(true)).Check(t.Context(), f.ops)
	})
}

func TestConfirmed(t *testing.T) {
	stories(t, "confirmed", run, judgedBy(t, invariants.Confirmed(true)))
}
