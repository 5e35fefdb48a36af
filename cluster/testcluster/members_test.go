package testcluster

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// killAfterRead makes a member of group "g" read from "in", and then disconnects it without a
// LeaveGroup.
func (f *fixture) killAfterRead(options []kgo.Opt) {
	alive, kill := context.WithCancel(f.t.Context())
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if alive.Err() != nil {
			return nil, errors.New("killed")
		}
		conn, err := f.Dial(ctx, network, address)
		if err == nil {
			context.AfterFunc(alive, func() { _ = conn.Close() })
		}
		return conn, err
	}
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(f.Brokers()...), kgo.Dialer(dial))...)
	require.NoError(f.t, err)
	f.t.Cleanup(cl.Close)
	require.NotEmpty(f.t, cl.PollFetches(alive).Records())
	require.NoError(f.t, f.ExpireSessions(alive, false)) // does not remove a connected member
	require.True(f.t, f.Members()[0].Assigned)
	kill()
	synctest.Wait()
}

func TestCheckWaitsForKilledMemberSession(t *testing.T) {
	for protocol, options := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		options = append(options, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit())
		replaceMember := func(f *fixture) {
			f.send(f.newClient(), "in", "a")
			f.killAfterRead(options)
			cl, ctx := f.newClient(options...), f.t.Context()
			go func() { _ = cl.CommitRecords(ctx, cl.PollFetches(ctx).Records()...) }()
		}
		runWithConfig(t, protocol+": the check reports the member and waits for its session to expire", Default(), func(f *fixture) {
			replaceMember(f)
			require.Contains(f.t, f.Committed(f.t.Context(), Scope{}).Text, "disconnected without leaving") // at the hard deadline
			f.cfg.Patience = 5 * time.Second
			require.True(f.t, f.Committed(f.t.Context(), Scope{}).OK)
		})
		runWithConfig(t, protocol+": ExpireSessions avoids the wait", Default(), func(f *fixture) {
			replaceMember(f)
			f.cfg.Patience = 5 * time.Second
			require.NoError(f.t, f.ExpireSessions(f.t.Context(), false))
			require.True(f.t, f.Committed(f.t.Context(), Scope{}).OK)
			require.Less(f.t, time.Since(f.Started()), 20*time.Second)
		})
	}
}

func TestExpireTransactions(t *testing.T) {
	runWithBothTxnVersions(t, "unblocks consumers", func(f *fixture) {
		f.begin("open")
		f.send(f.newClient(), "out", "later")
		visibleAfter := func(all bool) (values []string) {
			require.NoError(f.t, f.ExpireTransactions(f.t.Context(), all))
			time.Sleep(time.Second)
			collect := func(r *kgo.Record) { values = append(values, string(r.Value)) }
			blocked, err := f.ReadCommitted(f.t.Context(), "out", map[int32]int64{}, collect)
			require.NoError(f.t, err)
			require.Equal(f.t, !all, blocked)
			return values
		}
		require.Empty(f.t, visibleAfter(false))
		require.Equal(f.t, []string{"later"}, visibleAfter(true))
	})
}

func TestListFencedBrokers(t *testing.T) {
	runWithConfig(t, "after a kill", Default(), func(f *fixture) {
		_, err := f.Kill(f.t.Context(), "n3")
		require.NoError(f.t, err)
		time.Sleep(10 * time.Second)
		for list, want := range map[bool]int{false: 2, true: 3} {
			f.ListFencedBrokers(list)
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(f.t.Context(), f.newClient())
			require.NoError(f.t, err)
			require.Len(f.t, resp.Brokers, want)
		}
	})
}

func TestDirectConnectionIsResetByAKill(t *testing.T) {
	runWithConfig(t, "read and write", Default(), func(f *fixture) {
		conn, err := f.DialDirect(f.t.Context(), "tcp", f.Brokers()[0])
		require.NoError(f.t, err)
		_, err = f.Kill(f.t.Context(), "n1")
		require.NoError(f.t, err)
		_, err = conn.Read(make([]byte, 1))
		require.ErrorIs(f.t, err, syscall.ECONNRESET)
		_, err = conn.Write([]byte{0})
		require.ErrorIs(f.t, err, syscall.ECONNRESET)
	})
}
