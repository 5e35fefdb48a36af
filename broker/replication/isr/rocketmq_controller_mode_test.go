package isr

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
	"github.com/assay-project/assay/internal/testing/trials"
)

// failoverMode describes master-slave mode with failover=controller for the conformance suite.
func failoverMode(options map[string]string) conformance.Mode {
	m := isrMode()
	m.Open = func(cfg replication.Config, given map[string]string) (replication.Broker, error) {
		f, err := ParseFailover(conformance.OnVendorPreset(given))
		if err != nil {
			return nil, err
		}
		opts, err := f.For(cfg.Members)
		if err != nil {
			return nil, err
		}
		b, err := Open(Config{Config: cfg, Options: opts})
		if err != nil {
			return nil, err
		}
		return b, nil
	}
	m.Options = map[string]string{"failover": "controller"}
	maps.Copy(m.Options, options)
	// No disks are wiped: if the only ISR member lost its disk, an operator would have to elect a
	// leader.
	m.Cases = []conformance.Case{{Name: "flushed", Nodes: 3, Options: m.Options, PowerLoss: true}}
	return m
}

func TestFailoverConformance(t *testing.T) {
	trials.Integration(t, "long sweep")
	conformance.Test(t, failoverMode(map[string]string{"all-ack": "true", "min-in-sync": "2", "flush": "sync"}))
}

// A batch that does not reach the whole ISR in time gets a weak acknowledgment: an error together
// with its offset. With all-ack=false, the leader does not wait for followers.
func TestReplicationTimeoutGivesWeakAck(t *testing.T) {
	for allAck, want := range map[string]*kerr.Error{"true": kerr.NotEnoughReplicasAfterAppend, "false": nil} {
		m := failoverMode(map[string]string{"all-ack": allAck, "replication.timeout.ms": "200"})
		m.Run(t, conformance.Case{Nodes: 3, Options: m.Options}, 1, func(w *conformance.World) {
			w.Bootstrap()
			w.Produce(3)
			w.AwaitConverged()
			leader, _ := w.Leader()
			defer w.Isolate(leader)()
			start := time.Now()
			offset, err := w.Send(leader, conformance.Batch("cut off", -1, -1, -1))
			require.Equal(t, int64(3), offset)
			if want == nil {
				require.NoError(t, err)
				require.Less(t, time.Since(start), 100*time.Millisecond)
				return
			}
			require.ErrorIs(t, err, want)
		})
	}
}

func TestFailoverOptions(t *testing.T) {
	for _, c := range []struct {
		set  map[string]string
		want string // substring of the expected error; empty for success
	}{
		{map[string]string{"all-ack": "true", "min-in-sync": "3", "unclean": "true", "flush": "sync", "partitions": "5"}, ""},
		{map[string]string{"groups": "2"}, "want 1 with failover=controller"},
		{map[string]string{"all-ack": "false"}, ""},
		{map[string]string{"all-ack": "false", "min-in-sync": "2"}, "needs all-ack=true"},
		{map[string]string{"copies": "2"}, "unknown option \"copies\""},
		{map[string]string{"all-ack": "yes"}, "want true or false"},
	} {
		c.set["failover"] = "controller"
		enabled, _, err := Fails(c.set)
		require.NoError(t, err)
		require.True(t, enabled)
		f, err := ParseFailover(c.set)
		if c.want != "" {
			require.ErrorContains(t, err, c.want)
			continue
		}
		require.NoError(t, err)
		reparsed, err := ParseFailover(f.Values)
		require.NoError(t, err)
		require.Equal(t, f, reparsed)
	}
	enabled, rest, err := Fails(map[string]string{"failover": "none", "all-ack": "false", "copies": "2"})
	require.NoError(t, err)
	require.False(t, enabled)
	require.Equal(t, map[string]string{"copies": "2"}, rest)
	_, _, err = Fails(map[string]string{"all-ack": "true"})
	require.ErrorContains(t, err, "needs failover=controller")
	_, _, err = Fails(map[string]string{"failover": "zookeeper"})
	require.ErrorContains(t, err, "want none or controller")
}

// A new leader starts as the only ISR member, and so cannot advance the high watermark. Followers
// must therefore receive it without delay.
func TestFailoverPropagatesHighWatermarkImmediately(t *testing.T) {
	m := failoverMode(map[string]string{"all-ack": "true", "min-in-sync": "2"})
	m.Run(t, conformance.Case{Nodes: 3, Options: m.Options}, 1, func(w *conformance.World) {
		w.Bootstrap()
		w.Produce(10)
		w.AwaitConverged()
		require.NoError(t, produceOne(w))
		requireHighWatermarkAfter(w, maxResponseLatency, 11)
	})
}
