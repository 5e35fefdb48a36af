package dledger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	worlds "github.com/assay-project/assay/broker/replication/internal/world"
	"github.com/assay-project/assay/internal/vfs"
)

// slowLog takes long, once, to write that the node does not lead any more.
type slowLog struct {
	slog.Handler
	late *atomic.Bool
}

func (l slowLog) Enabled(context.Context, slog.Level) bool { return true }

func (l slowLog) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "no longer leads the group") && l.late.CompareAndSwap(true, false) {
		time.Sleep(2 * time.Second)
	}
	return nil
}

// TestLeadershipLostAndFoundAcknowledgesNothing: a node loses the leadership and gets it back
// before it has told its broker of the former. Then it is cut off with a batch that the next leader
// does not have.
func TestLeadershipLostAndFoundAcknowledgesNothing(t *testing.T) {
	var late atomic.Bool
	m := mode()
	open := m.Open
	m.Open = func(cfg replication.Config, given map[string]string) (replication.Broker, error) {
		if cfg.Node == 1 {
			cfg.Logger = slog.New(slowLog{slog.DiscardHandler, &late})
		}
		return open(cfg, given)
	}
	m.Run(t, worlds.Case{Nodes: 3}, 1, func(w *worlds.World) {
		w.Up()
		leads := func(node int32) {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			require.NoError(t, operator(w).Transfer(ctx, node))
			w.Until("it leads", func() bool { return w.Broker(node).(*Broker).server.Leading() })
		}
		leads(1)
		w.Fill(1)
		late.Store(true)
		leads(2)
		leads(1)
		time.Sleep(5 * time.Second)
		require.True(t, w.Broker(1).(*Broker).server.Leading())

		heal := w.Cut(1)
		answer := make(chan error, 1)
		go func() {
			_, err := w.Send(1, worlds.Batch("lost", -1, -1, -1))
			answer <- err
		}()
		w.Until("another one leads", func() bool {
			leader, v := w.Leader()
			return leader > 1 && v.Readable
		})
		w.Fill(20)
		heal()
		w.Well()
		select {
		case err := <-answer:
			if err == nil {
				require.Contains(t, w.Messages(2), "lost", "it was acknowledged")
			}
		default:
		}
	})
}

// TestProducerAsksALeaderThatIsCutOff: it does not tell a producer that batches are missing, which
// the next leader may have.
func TestProducerAsksALeaderThatIsCutOff(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 3}, 1, func(w *worlds.World) {
		w.Up()
		w.Fill(1)
		leader, _ := w.Leader()
		_, err := w.Send(leader, worlds.Batch("x", 9, 0, 0))
		require.NoError(t, err)
		heal := w.Cut(leader)
		_, err = w.Send(leader, worlds.Batch("x", 9, 0, 2))
		require.ErrorIs(t, err, kerr.NotLeaderForPartition)
		heal()
		w.Well()
	})
}

// TestRecoverOfAFollower: an operator who reaches only one node of a group that works is refused by
// that node.
func TestRecoverOfAFollower(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 3}, 1, func(w *worlds.World) {
		w.Up()
		lead, _ := w.Leader()
		follower := lead%3 + 1
		o := operator(w)
		dial := o.Dial
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != w.Members[follower-1].Peer {
				return nil, errors.New("no route to host")
			}
			return dial(ctx, network, addr)
		}
		require.ErrorContains(t, o.Recover(context.Background(), follower), fmt.Sprintf("node %d leads it", lead))
	})
}

// TestRecoverLateOrUnanswered: a node refuses a request from before its latest entry. If the answer
// to one that it carries out is lost, the operator learns that it may have.
func TestRecoverLateOrUnanswered(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 3}, 1, func(w *worlds.World) {
		w.Up()
		w.Well()
		w.Stop(2, 3)
		b := w.Broker(1).(*Broker)
		w.Until("it knows no leader", func() bool { l, _ := b.server.Leader(); return l.Node == 0 && !b.server.Leading() })
		require.ErrorContains(t, b.recover(b.server.Log().End()-1), "no longer at")
		o := operator(w)
		require.ErrorContains(t, o.Recover(w.T.Context(), 2), "node 2 does not respond")
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := w.Admin.Dial(ctx, network, addr)
			return &lostAnswer{Conn: c, meanwhile: func() {}}, err
		}
		require.ErrorIs(t, o.Recover(w.T.Context(), 1), ErrUnclear)
		w.Until("it leads", b.server.Leading)
		for _, id := range w.All()[1:] {
			w.Start(id)
			require.NoError(t, operator(w).Rejoin(w.T.Context(), id))
		}
	})
}

// lostAnswer is an operator's connection. The answer to a removal or recovery is lost on it, after
// something else has happened.
type lostAnswer struct {
	net.Conn
	removes   bool
	meanwhile func()
}

func (c *lostAnswer) Write(p []byte) (int, error) {
	c.removes = c.removes || bytes.Contains(p, []byte(`"op":"remove"`)) || bytes.Contains(p, []byte(`"op":"recover"`))
	return c.Conn.Write(p)
}

func (c *lostAnswer) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.removes {
		c.meanwhile()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// TestRemoveWhoseAnswerIsLost: the leader takes a node out and dies for good before it can say so.
// The other one goes on alone and cannot be removed. That is no proof that it never was.
func TestRemoveWhoseAnswerIsLost(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 2}, 1, func(w *worlds.World) {
		w.Up()
		lead, _ := w.Leader()
		follower := 3 - lead
		o := operator(w)
		dial, died := o.Dial, false
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if died || err != nil {
				return c, err
			}
			return &lostAnswer{Conn: c, meanwhile: func() {
				died = true
				w.Crash(vfs.Empty, lead)
				w.Until("the other one goes on alone", func() bool { return operator(w).Recover(context.Background(), follower) == nil })
			}}, nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		err := o.Remove(ctx, follower)
		require.ErrorContains(w.T, err, "cannot remove the last member of a group")
		require.ErrorIs(w.T, err, ErrUnclear)
		err = operator(w).Remove(ctx, follower)
		require.ErrorContains(w.T, err, "cannot remove the last member of a group")
		require.NotErrorIs(w.T, err, ErrUnclear, "nothing was asked of anybody else")
	})
}

// TestClientsAlwaysFindALeader: while leadership changes hands, by request or by a crash, no answer
// to a client is without a leader. Without a majority there is none.
func TestClientsAlwaysFindALeader(t *testing.T) {
	m := mode()
	for seed := range uint64(10) {
		m.Run(t, worlds.Case{Nodes: 3}, seed, func(w *worlds.World) {
			w.Up()
			w.Fill(1)
			named := func(id int32) int32 { return w.Broker(id).Cluster(context.Background()).Topics[0].Partitions[0].Leader }
			changes := func(among []int32, change func()) {
				done := make(chan struct{})
				go func() {
					defer close(done)
					change()
				}()
				for asked := 0; ; asked++ {
					require.Positive(w.T, named(among[asked%len(among)]), "after %d answers", asked)
					select {
					case <-done:
						return
					case <-time.After(time.Millisecond):
					}
				}
			}
			first, _ := w.Leader()
			second, third := first%3+1, (first+1)%3+1
			changes(w.All(), func() {
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				defer cancel()
				require.NoError(w.T, operator(w).Transfer(ctx, second))
			})
			w.Until("the others know it", func() bool { return named(first) == second && named(third) == second })
			w.Crash(vfs.KeepCache, second)
			changes([]int32{first, third}, func() { time.Sleep(5 * time.Second) })
			w.Crash(vfs.KeepCache, third)
			w.Until("the last one knows no leader", func() bool { return named(first) == -1 })
		})
	}
}

// Nothing can be waited for when nobody has a log and the others are gone; who may come back is.
func TestStrandedWithoutALog(t *testing.T) {
	o := Operator{Members: []replication.Member{{ID: 1}, {ID: 2}, {ID: 3}}, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("connection refused")
	}}
	_, err := o.Stranded(t.Context(), 0, 1, 2, 3)
	require.ErrorIs(t, err, ErrNothingLeft)
	_, err = o.Stranded(t.Context(), 0, 1, 3)
	require.ErrorIs(t, err, ErrNotStranded)
}
