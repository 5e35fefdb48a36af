package judge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
)

func TestConfirmedCopies(t *testing.T) {
	for name, c := range map[string]struct {
		measured        checker.Acknowledgements
		written, synced int
	}{
		"none measured":   {checker.Acknowledgements{Total: 100}, 0, 0},
		"one in doubt":    {checker.Acknowledgements{Total: 100, Measured: 99, MinWritten: new(2), MinSynced: new(1)}, 2, 1},
		"one unconfirmed": {checker.Acknowledgements{Total: 100, Measured: 99, Unconfirmed: 1, MinWritten: new(2), MinSynced: new(1)}, 0, 0},
		"many in doubt":   {checker.Acknowledgements{Total: 100, Measured: 90, MinWritten: new(2), MinSynced: new(1)}, 0, 0},
		"mapped files":    {checker.Acknowledgements{Total: 100, Measured: 100, MinSynced: new(1)}, 1, 1},
	} {
		written, synced := confirmedCopies(c.measured)
		require.Equal(t, []int{c.written, c.synced}, []int{written, synced}, name)
	}
}
