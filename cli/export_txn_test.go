package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories/histtest"
)

func TestCSVExportOfAnAbortedTransaction(t *testing.T) {
	b := histtest.New()
	committed, aborted := b.Txn(0, 1), b.Txn(1, 2)
	committed.Send(0, 11).OK(0)
	aborted.Send(0, 12).OK(1)
	committed.Commit().Done()
	aborted.Abort().Done()
	b.Final(2, 0, 0).Next(4).OK(4, histtest.Msgs(0, 11, 12)...)
	b.Final(3, 0, 0).Stable(4).OK(4, histtest.Msgs(0, 11)...)
	var out strings.Builder
	require.NoError(t, writeCSV(&out, recorded.Of(b.History()), time.Time{}, false))
	var rows []string
	for _, line := range strings.Fields(out.String())[1:] {
		_, row, _ := strings.Cut(line, ",")
		rows = append(rows, row)
	}
	require.Equal(t, []string{"sent,11,ok,,0,0,,process-0,,", "sent,12,fail,,0,,,process-1,,", "read,11,,,0,0,,,process-3,final"}, rows)
}
