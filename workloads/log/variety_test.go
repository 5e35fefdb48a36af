package log_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

func TestOutliersExceedOnlyTheDefaultRanges(t *testing.T) {
	for _, c := range []struct {
		options  map[string]string
		outliers bool
	}{
		{map[string]string{"vary": "true"}, true},
		{map[string]string{"vary": "true", "batch": "1"}, false},
		{map[string]string{"vary": "true", "size": "100"}, false},
		{nil, false},
	} {
		cfg, err := log.ParseConfig(c.options)
		require.NoError(t, err)
		h, _ := run(t, cfg, fakecluster.Options{})
		var many, large bool
		for op := range h.Ops() {
			if op.F == histories.Send {
				many, large = many || len(op.Msgs) > 3, large || op.Bytes > 1024
			}
		}
		require.Equal(t, []bool{c.outliers, c.outliers}, []bool{many, large}, c.options)
	}
}
