package invariants_test

import (
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
)

func TestProves(t *testing.T) {
	stories(t, "proves", run, judgedBy(t, kept(both, true), invariants.Proves(2)))
}

func TestDoubts(t *testing.T) {
	stories(t, "doubts", run, func(f *forger, _ string) checker.Result {
		return invariants.New(f.events, kept(both, false), invariants.Doubts(true)).Check(t.Context(), f.ops)
	})
}

func TestConfirmed(t *testing.T) {
	stories(t, "confirmed", run, judgedBy(t, invariants.Confirmed(true)))
}

func TestAnew(t *testing.T) { stories(t, "anew", run, judgedBy(t, invariants.Anew())) }

func TestShows(t *testing.T) {
	names := func(epoch int64, node string) bool { return node == []string{"n1", "n2", "n3"}[epoch%3] }
	stories(t, "shows", run, judgedBy(t, invariants.Shows(), invariants.StillShows(names), invariants.Begins()))
}
