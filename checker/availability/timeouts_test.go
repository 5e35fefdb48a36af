package availability_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/histories/histtest"
)

// A follower's disk fills up at 1 s, and the leader acknowledges nothing until 13 s.
func TestOutageEndsAtLastFailedSend(t *testing.T) {
	tests := []struct {
		name     string
		timeouts []time.Duration // start times of bursts of sends that time out after 3 s
		last     time.Duration   // start time of the acknowledged send
		stalls   int
	}{
		{"clients are blocked elsewhere", []time.Duration{2 * sec}, 13*sec - sec/100, 0},
		{"sends keep timing out", []time.Duration{2 * sec, 5*sec + sec/2, 9 * sec}, 13*sec - sec/100, 1},
		{"sends still time out after a pause", []time.Duration{2 * sec, 9 * sec}, 13*sec - sec/100, 1},
		{"the acknowledged send waited", []time.Duration{2 * sec}, 6 * sec, 1},
	}
	limits := map[string]availability.Config{
		"follower timeout": {Budget: time.Minute, Follower: 8 * sec, Leader: 8 * sec},
		"budget":           {Budget: 8 * sec},
	}
	for _, tt := range tests {
		b := histtest.New()
		b.Send(0, 0, 0).On("n2").OK(0)
		b.At(sec).Inject("full:follower", "n1")
		process := 0
		for _, at := range tt.timeouts {
			b.At(at)
			var burst []*histtest.Pending
			for range 12 {
				process++
				burst = append(burst, b.Send(process, 0, int64(process)).On("n2"))
			}
			b.At(at + 3*sec)
			for _, send := range burst {
				send.Info()
			}
		}
		last := b.At(tt.last).Send(0, 0, 100).On("n2")
		b.At(13 * sec)
		last.OK(1)
		b.Heal("full:follower", "n1")
		for limit, cfg := range limits {
			t.Run(tt.name+"/"+limit, func(t *testing.T) {
				cfg.Exempt = func(int32) []availability.Span { return nil }
				require.Len(t, availability.New(cfg).Check(t.Context(), b.History()).Anomalies, tt.stalls)
			})
		}
	}
}
