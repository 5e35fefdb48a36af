package fleet

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShutdownEffectSaysWhatWasNotSeen(t *testing.T) {
	const unseen = "; assay could not see how a server behind a launch script exited"
	for want, o := range map[string]ShutdownOutcome{
		"n1 exited on SIGTERM after 1s, exit code 0":                          {Took: time.Second},
		"n1 exited on SIGTERM after 1s, exit code 0" + unseen:                 {Took: time.Second, HasUnseenExit: true},
		"n1 was killed 1s after SIGTERM, but not by assay, exit code 137":     {Took: time.Second, Exit: 137},
		"n1 did not exit within 10s of SIGTERM and was killed, exit code 137": {Exit: 137, WasKilled: true, HasUnseenExit: true},
	} {
		o.Node, o.Signal, o.Timeout = "n1", "SIGTERM", 10*time.Second
		require.Equal(t, want, o.Effect().Text)
	}
}
