package judge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
)

func TestConfirmedCopies(t *testing.T) {
	for name, c := range map[string]struct {
		measured checker.Acknowledgements
		written  int
	}{
		"none measured":   {checker.Acknowledgements{Total: 100}, 0},
		"one in doubt":    {checker.Acknowledgements{Total: 100, Measured: 99, MinWritten: new(2), MinSynced: new(1)}, 2},
		"one unconfirmed": {checker.Acknowledgements{Total: 100, Measured: 99, Unconfirmed: 1, MinWritten: new(2), MinSynced: new(1)}, 0},
		"many in doubt":   {checker.Acknowledgements{Total: 100, Measured: 90, MinWritten: new(2), MinSynced: new(1)}, 0},
		"mapped files":    {checker.Acknowledgements{Total: 100, Measured: 100, MinSynced: new(1)}, 1},
	} {
		require.Equal(t, c.written, confirmedCopies(c.measured), name)
	}
}
