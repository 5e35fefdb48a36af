package steplearn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestProbeFileAtStartupIsNoCompaction(t *testing.T) {
	const second = int64(time.Second)
	for at, want := range map[int64]bool{5: false, 3 * second: true, 5*second + 1: false, 6*second + 1: false, 8 * second: true, 11 * second: false} {
		run := runWith(t, []histories.Event{{}}, shown{at, "n1", "delete=probe"})
		run.LoadTo = 10 * second
		kill := &run.Events.Strikes[0]
		kill.From, kill.To = 5*second, 6*second
		require.Equal(t, want, showsCompaction(run), time.Duration(at))
	}
}
