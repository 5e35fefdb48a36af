package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// cutPowerAt calls during, in which the disk of n1 must stop at a step. It then cuts the power.
func (tc testCluster) cutPowerAt(step string, during func()) {
	resume, err := tc.StopDiskAt(tc.Context(), "n1", step)
	require.NoError(tc, err)
	defer resume(tc.Context())
	during()
	require.True(tc, tc.machines[0].hasDiskStopped(), step)
	_, err = tc.CutPower(tc.Context(), "n1")
	require.NoError(tc, err)
}

func TestPowerLossAtDiskStepKeepsOnlyDurableData(t *testing.T) {
	for step, messages := range map[string]int{"sync=N.seg": 1, "write=N.seg": 0, "tear=N.seg": 0} {
		withCluster(t, 1, []string{"flush", "sync"}, func(tc testCluster) {
			tc.cutPowerAt(step, func() {
				cl, _ := tc.newKafkaClient("c1", kgo.ProducerBatchCompression(kgo.NoCompression()))
				defer cl.Close()
				cl.Produce(tc.Context(), kgo.StringRecord(strings.Repeat("x", 2000)), nil)
				time.Sleep(time.Second) // virtual time
			})
			segment := tc.machines[0].currentDisk().Stat()[0]
			require.Equal(tc, step == "tear=N.seg", segment.Size == 1024, "%s left %v", step, segment)
			tc.cutPowerAt("sync=N.seg", func() {
				tc.boot("n1")
				tc.awaitState("n1", "blocked in its recovery", isDown)
			})
			tc.boot("n1")
			require.Len(tc, tc.readAll(), messages, step)
		})
	}
}
