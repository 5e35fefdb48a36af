package oracle

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
)

// Differential compares a checker with its definitions on generated histories. D is a set of
// definitions, with one bit for each.
type Differential[D ~uint] struct {
	Runs  int // in the integration suite
	Seed  uint64
	Check func(h histories.History) checker.Result
	// Judged finds the anomalies by the definitions alone, without some of them.
	Judged  func(h histories.History, without D) Found
	All     D               // leaving out any one of these has to change some result
	Classes []checker.Class // each has to be found often
}

// Test runs the comparison.
func (d Differential[D]) Test(t *testing.T) {
	d.Runs = trials.Size(d.Runs/6, d.Runs)
	r := rand.New(rand.NewPCG(d.Seed, d.Seed+1))
	found, idle := make(map[checker.Class]int), d.All
	for i := range d.Runs {
		h := Generate(r)
		require.NoError(t, histories.Validate(h))
		res := d.Check(h)
		got := Listed(res)
		if want := d.Judged(h, 0); !maps.Equal(got, want) {
			t.Fatalf("history %d: the checker finds %v, the definitions %v\n%s", i, got, want, Text(h))
		}
		for _, a := range res.Anomalies {
			found[a.Class]++
			require.True(t, slices.IsSorted(a.Witnesses))
		}
		for one := D(1); one <= idle; one <<= 1 {
			if idle&one != 0 && !maps.Equal(got, d.Judged(h, one)) {
				idle &^= one
			}
		}
	}
	if trials.Full() { // some definitions matter only in rare histories
		require.Zero(t, idle, "a definition that makes no difference: %b", idle)
	}
	for _, c := range d.Classes {
		require.Greater(t, found[c], d.Runs/500, "%s is too rare to say anything", c)
	}
}
