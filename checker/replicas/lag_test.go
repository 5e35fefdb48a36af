package replicas_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories/histtest"
)

func TestLaggingScanIsNoDivergence(t *testing.T) {
	for name, c := range map[string]struct {
		leader, follower []int64
		want             checker.Verdict
	}{
		"same":              {[]int64{10, 11}, []int64{10, 11}, checker.Valid},
		"the follower lags": {[]int64{10, 11}, []int64{10}, checker.Unknown},
		"the leader lags":   {[]int64{10}, []int64{10, 11}, checker.Unknown},
		"skipped a message": {[]int64{10, 11}, []int64{11}, checker.Invalid},
		"applied one twice": {[]int64{10, 11}, []int64{10, 11, 11}, checker.Invalid},
	} {
		b := histtest.New()
		b.Send(1, 0, 10).OK(0)
		b.Send(1, 0, 11).OK(1)
		b.Recovered("")
		b.Leader(0, "n1")
		b.Whole(0, 10, 11)
		b.Replica("n1", 0, c.leader...)
		b.Replica("n2", 0, c.follower...)
		require.Equal(t, c.want, replicas.New(replicas.Config{Copies: 2, LaggingScans: true}).Check(t.Context(), b.History()).Verdict, name)
	}
}
