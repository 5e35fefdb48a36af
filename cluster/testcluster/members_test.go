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

// killAfterRead has a member of group "g" read from "in", and then cuts it off without a LeaveGroup.
func (s *shop) killAfterRead(options []kgo.Opt) {
	alive, kill := context.WithCancel(s.t.Context())
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if alive.Err() != nil {
			return nil, errors.New("killed")
		}
		conn, err := s.Dial(ctx, network, address)
		if err == nil {
			context.AfterFunc(alive, func() { _ = conn.Close() })
		}
		return conn, err
	}
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Brokers()...), kgo.Dialer(dial))...)
	require.NoError(s.t, err)
	s.t.Cleanup(cl.Close)
	require.NotEmpty(s.t, cl.PollFetches(alive).Records())
	require.NoError(s.t, s.ExpireSessions(alive, false)) // spares a connected member
	require.True(s.t, s.Members()[0].Assigned)
	kill()
	synctest.Wait()
}

func TestKilledMember(t *testing.T) {
	for protocol, options := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		options = append(options, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit())
		replace := func(s *shop) {
			s.send(s.client(), "in", "a")
			s.killAfterRead(options)
			cl, ctx := s.client(options...), s.t.Context()
			go func() { _ = cl.CommitRecords(ctx, cl.PollFetches(ctx).Records()...) }()
		}
		inShopWith(t, protocol+": a check names it, and waits for its session", Default(), func(s *shop) {
			replace(s)
			require.Contains(s.t, s.Processed(s.t.Context(), Scope{}).Text, "disconnected without leaving") // after 30 times the patience
			s.cfg.Patience = 5 * time.Second
			require.True(s.t, s.Processed(s.t.Context(), Scope{}).OK)
		})
		inShopWith(t, protocol+": its session is expired", Default(), func(s *shop) {
			replace(s)
			s.cfg.Patience = 5 * time.Second
			require.NoError(s.t, s.ExpireSessions(s.t.Context(), false))
			require.True(s.t, s.Processed(s.t.Context(), Scope{}).OK)
			require.Less(s.t, time.Since(s.Started()), 20*time.Second)
		})
	}
}

func TestExpireTransactions(t *testing.T) {
	inBothVersions(t, "unblocks consumers", func(s *shop) {
		s.begin("open")
		s.send(s.client(), "out", "later")
		visibleAfter := func(all bool) (values []string) {
			require.NoError(s.t, s.ExpireTransactions(s.t.Context(), all))
			time.Sleep(time.Second)
			collect := func(r *kgo.Record) { values = append(values, string(r.Value)) }
			blocked, err := s.ReadCommitted(s.t.Context(), "out", map[int32]int64{}, collect)
			require.NoError(s.t, err)
			require.Equal(s.t, !all, blocked)
			return values
		}
		require.Empty(s.t, visibleAfter(false))
		require.Equal(s.t, []string{"later"}, visibleAfter(true))
	})
}

func TestListFencedBrokers(t *testing.T) {
	inShopWith(t, "after a kill", Default(), func(s *shop) {
		_, err := s.Kill(s.t.Context(), "n3")
		require.NoError(s.t, err)
		time.Sleep(10 * time.Second)
		for list, want := range map[bool]int{false: 2, true: 3} {
			s.ListFencedBrokers(list)
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(s.t.Context(), s.client())
			require.NoError(s.t, err)
			require.Len(s.t, resp.Brokers, want)
		}
	})
}

func TestDirectConnectionIsResetByAKill(t *testing.T) {
	inShopWith(t, "read and write", Default(), func(s *shop) {
		conn, err := s.DialDirect(s.t.Context(), "tcp", s.Brokers()[0])
		require.NoError(s.t, err)
		_, err = s.Kill(s.t.Context(), "n1")
		require.NoError(s.t, err)
		_, err = conn.Read(make([]byte, 1))
		require.ErrorIs(s.t, err, syscall.ECONNRESET)
		_, err = conn.Write([]byte{0})
		require.ErrorIs(s.t, err, syscall.ECONNRESET)
	})
}
