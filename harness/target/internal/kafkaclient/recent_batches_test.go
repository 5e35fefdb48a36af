package kafkaclient

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/kafka/kafkafake"
	"github.com/assay-project/assay/harness/internal/extraops"
	"github.com/assay-project/assay/histories"
)

// The fake broker has no producer state, like a replica that failed to rebuild it.
func TestRetryExposesLostProducerState(t *testing.T) {
	runWithCluster(t, 1, func(t *testing.T, env *testEnv) {
		var batches [][]byte
		env.cluster.SetFaults(kafkafake.Faults{BeforeAppend: func(_ int32, _ string, _ int32, batch []byte) error {
			batches = append(batches, slices.Clone(batch))
			return nil
		}})
		c := env.newClient(idempotentOptions())
		c.cfg.Recent = &RecentBatches{}
		for _, value := range []int64{7, 8} {
			_, err := c.testSend(t, 0, value)
			require.NoError(t, err)
		}
		require.EqualValues(t, 2, env.cluster.End("t", 0))
		ctx, history := recordExtraOps(t)
		require.Equal(t, "retries: 0 deduplicated, 0 rejected, 1 at another offset, 0 skipped or timed out",
			c.RetryRecent(ctx, "n1").Text)
		require.Equal(t, []string{"ok poll at n1 from 1: value -1, offset -1", "ok retry at n1 from 1: value 8, offset 2"}, history())
		require.Equal(t, batches[1], batches[2], "a retry is byte-identical")
		read, err := c.testRead(t, histories.Final, "", 0, 0)
		require.NoError(t, err)
		require.Equal(t, []histories.Message{{Offset: 0, Value: 7}, {Offset: 1, Value: 8}, {Offset: 2, Value: 8}}, read.Msgs)
	})
}

func TestNoRetryThatACorrectBrokerCouldAppend(t *testing.T) {
	for name, c := range map[string]struct {
		options Options
		change  func(*Client)
	}{
		"no idempotence":  {Options{Acks: -1}, func(*Client) {}},
		"too old":         {idempotentOptions(), func(*Client) { time.Sleep(maxRetryAge) }},
		"not in the log":  {idempotentOptions(), func(c *Client) { c.cfg.Recent.batches[0].firstValue++ }},
		"a bumped epoch":  {idempotentOptions(), func(c *Client) { c.ownProducer.current = c.ownProducer.current.bumped() }},
		"five later ones": {idempotentOptions(), func(c *Client) { c.ownProducer.queues[0].sent += duplicateWindow }},
	} {
		runWithCluster(t, 1, func(t *testing.T, env *testEnv) {
			client := env.newClient(c.options)
			client.cfg.Recent = &RecentBatches{}
			_, err := client.testSend(t, 0, 7)
			require.NoError(t, err)
			c.change(client)
			require.Zero(t, client.RetryRecent(t.Context(), "n1").Count, name)
			require.EqualValues(t, 1, env.cluster.End("t", 0), name)
		})
	}
}

func TestDuplicatesAreRecorded(t *testing.T) {
	runWithCluster(t, 1, func(t *testing.T, env *testEnv) {
		options := idempotentOptions()
		options.Variety.On = true
		c := env.newClient(options)
		create := histories.New(histories.Invoke, 0, histories.Create)
		create.Topic, create.Part, create.Value = "u", 1, 1
		_, err := c.Invoke(t.Context(), create)
		require.NoError(t, err)
		ctx, history := recordExtraOps(t)
		for value, part := range []int32{1, 0, 0, 1} {
			op := histories.New(histories.Invoke, 0, histories.Send)
			op.Part, op.Value = part, int64(value)
			_, err := c.Invoke(ctx, op)
			require.NoError(t, err)
			time.Sleep(time.Second) // virtual time, in which the duplicate gets its response
		}
		require.Equal(t, []string{
			"ok retry at n1 from 0: value 1, offset 2",
			"ok retry at n1 from 0: value 1, offset 3", // part of the last send's request
			"ok retry at n1 from 0: value 0, offset 2",
		}, history())
	})
}

// recordExtraOps returns a context with a recorder, and a function that describes its operations.
func recordExtraOps(t *testing.T) (context.Context, func() []string) {
	history := histories.NewRecorder(io.Discard, func() time.Duration { return 0 }).Keep()
	ctx, recorder := extraops.New(t.Context(), history, 100)
	return ctx, func() (all []string) {
		require.NoError(t, recorder.Close())
		for _, op := range histories.Pairs(history.History()) {
			all = append(all, fmt.Sprintf("%s %s at %s from %d: value %d, offset %d", op.Type, op.F, op.Node, op.From, op.Value, op.Offset))
		}
		return all
	}
}
