package delivery_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/histories/histtest"
)

// A deletion that is refused in the end takes nothing from what was acknowledged meanwhile.
func TestLossWhileADeletionIsOpen(t *testing.T) {
	for _, refused := range []bool{true, false} {
		b := histtest.New()
		b.Send(1, 0, 1).OK(0)
		deletion := b.Delete(2, "log-2", 0, 1)
		b.Send(1, 0, 2).OK(1)
		if refused {
			deletion.Fail()
		} else {
			deletion.Info()
		}
		b.Whole(0, 1)
		got := delivery.New().Check(t.Context(), b.History()).Anomalies
		if !refused {
			require.Empty(t, got)
			continue
		}
		require.Len(t, got, 1)
		require.Equal(t, checker.LostWrite, got[0].Class)
		require.Equal(t, []int64{2}, got[0].Values)
	}
}
