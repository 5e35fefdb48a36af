package sim

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// sendWithSharedProducer has several clients send through one producer until the deadline, each
// with one message in flight. It returns the acknowledged sends.
func (tc testCluster) sendWithSharedProducer(clients int, deadline time.Time) []histories.Op {
	var mu sync.Mutex // guards acked
	var acked []histories.Op
	var wg sync.WaitGroup
	for slot := range clients {
		wg.Go(func() {
			process := slot
			cl, err := tc.Open(tc.Context(), process)
			for i := int64(0); time.Now().Before(deadline) && err == nil; i++ {
				op := histories.New(histories.Invoke, process, histories.Send)
				op.Producer, op.Value = 1, int64(slot+1)*1_000_000+i
				got, sendErr := cl.Invoke(tc.Context(), op)
				if sendErr == nil {
					mu.Lock()
					acked = append(acked, got)
					mu.Unlock()
				} else { // continue as a new process, as after an indeterminate operation
					_ = cl.Close()
					process += clients
					cl, err = tc.Open(tc.Context(), process)
				}
				time.Sleep(time.Millisecond)
			}
			if err == nil {
				_ = cl.Close()
			}
		})
	}
	wg.Wait()
	return acked
}

// A producer with several batches in flight repeatedly loses its leader. Retried batches are stored
// exactly once, and all records are stored in the order in which they were sent.
func TestProducerRetriesAreDeduplicatedAndOrdered(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2", "flush", "sync", "resend", "all"}, func(tc testCluster) {
		deadline := time.Now().Add(20 * time.Second)
		done := make(chan []histories.Op)
		go func() { done <- tc.sendWithSharedProducer(4, deadline) }()
		for i := range 3 {
			time.Sleep(4 * time.Second)
			leader := harness.NodeID([]string{"n1", "n1", "n2"}[i])
			_, err := tc.Kill(tc.Context(), leader)
			require.NoError(tc, err)
			if i == 1 { // a new leader rebuilds the producer state from the log
				_, err = tc.Promote(tc.Context(), 0, "n2", false)
				require.NoError(tc, err)
			}
			time.Sleep(time.Second)
			tc.boot(leader)
		}
		acked := <-done
		slices.SortFunc(acked, func(a, b histories.Op) int { return int(a.Seq - b.Seq) })
		require.Greater(tc, len(acked), 1000)
		for i := 1; i < len(acked); i++ {
			require.Less(tc, acked[i-1].Seq, acked[i].Seq)
			require.Less(tc, acked[i-1].Offset, acked[i].Offset)
		}
		tc.awaitState("n2", "leading", isLeader)
		cl, err := tc.Open(tc.Context(), 1000)
		require.NoError(tc, err)
		op := histories.New(histories.Invoke, 1000, histories.Final)
		op.From = 0
		finalRead, err := cl.Invoke(tc.Context(), op)
		require.NoError(tc, err)
		offsetByValue := make(map[int64]int64)
		for _, m := range finalRead.Msgs {
			require.NotContains(tc, offsetByValue, m.Value, "stored twice")
			offsetByValue[m.Value] = m.Offset
		}
		for _, s := range acked {
			require.Equal(tc, s.Offset, offsetByValue[s.Value])
		}
	})
}
