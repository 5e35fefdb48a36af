package ownclient

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
	"github.com/assay-project/assay/internal/records/payload/payloadtest"
)

var errBroken = errors.New("broken")

// fakeNode responds to a request. dial is the function that assay gave to its connection.
type fakeNode func(ctx context.Context, dial target.DialFunc, addr string) error

// respond returns a node that gets one byte, and then responds with err.
func respond(err error) fakeNode {
	return func(ctx context.Context, dial target.DialFunc, addr string) error {
		conn, dialErr := dial(ctx, "tcp", addr)
		if dialErr != nil {
			return dialErr
		}
		_, writeErr := conn.Write([]byte{0})
		return errors.Join(err, writeErr)
	}
}

// discard accepts every connection except those to port 1, and never responds.
func discard(_ context.Context, _, address string) (net.Conn, error) {
	if strings.HasSuffix(address, ":1") {
		return nil, errors.New("connection refused")
	}
	client, server := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, server) }()
	return client, nil
}

func newCluster(p Protocol) *cluster {
	addr := func(n harness.NodeID, _ string) string { return string(n) + ":7000" }
	return &cluster{Protocol: p, nodes: target.NodeNames(3), place: target.Place{Addr: addr, Dial: discard}, calls: newUserCalls()}
}

// openRegister returns a client of three nodes, which begins with n2, and the nodes that it has asked.
func openRegister(t *testing.T, nodes map[string]fakeNode) (harness.Client, *[]string) {
	asked := new([]string)
	connect := func(_ context.Context, addr string, dial target.DialFunc) (Register, any, error) {
		name, _, _ := strings.Cut(addr, ":")
		call := func(ctx context.Context) error {
			*asked = append(*asked, name)
			return nodes[name](ctx, dial, addr)
		}
		return Register{
			Get:           func(ctx context.Context, _ string) (string, error) { return string(payload.Encode(7, 0)), call(ctx) },
			Put:           func(ctx context.Context, _, _ string) error { return call(ctx) },
			CompareAndSet: func(ctx context.Context, _, _, _ string) (bool, error) { return false, call(ctx) },
		}, nil, nil
	}
	c, err := newCluster(Protocol{Register: connect}).open(t.Context(), 0, discard)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c, asked
}

func newOp(f string) histories.Op { return histories.New(histories.Invoke, 0, f) }

func TestWriteFailsOnlyIfItCanHaveNoEffect(t *testing.T) {
	unreachable := func(ctx context.Context, dial target.DialFunc, addr string) error {
		return respond(nil)(ctx, dial, strings.Replace(addr, "7000", "1", 1))
	}
	for name, c := range map[string]struct {
		node      fakeNode
		isFail    bool
		errorText string
	}{
		"a refusal":     {respond(harness.ErrNotApplied), true, "not applied"},
		"no connection": {unreachable, true, "connection refused"},
		"another error": {respond(errBroken), false, "broken"},
		"a library that reconnects after it has sent the request": {func(ctx context.Context, dial target.DialFunc, addr string) error {
			return errors.Join(respond(nil)(ctx, dial, addr), unreachable(ctx, dial, addr))
		}, false, "connection refused"},
		"a redirect": {func(ctx context.Context, dial target.DialFunc, addr string) error {
			return errors.Join(respond(nil)(ctx, dial, addr), respond(nil)(ctx, dial, "elsewhere:7000"))
		}, false, "may not dial elsewhere:7000"},
		"an error without dial":  {func(context.Context, target.DialFunc, string) error { return errBroken }, false, "broken"},
		"a success without dial": {func(context.Context, target.DialFunc, string) error { return nil }, false, "sent nothing through the dial function"},
		"no response, and no deadline": {func(ctx context.Context, dial target.DialFunc, addr string) error {
			conn, _ := dial(ctx, "tcp", addr)
			_, _ = conn.Write([]byte{0})
			_, err := conn.Read(make([]byte, 1))
			return err
		}, false, "no response"},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, asked := openRegister(t, map[string]fakeNode{"n1": c.node, "n2": c.node, "n3": c.node})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := client.Invoke(ctx, newOp(histories.Put))
			require.ErrorContains(t, err, c.errorText, name)
			require.Equal(t, c.isFail, errors.Is(err, harness.ErrNotApplied), name)
			require.Equal(t, c.isFail, len(*asked) == 3, "%s: an indeterminate write must not be sent again", name)
		})
	}
}

type closerFunc func()

func (f closerFunc) Close() error {
	f()
	return nil
}

func TestCallsThatBlockOrPanic(t *testing.T) {
	for _, name := range []string{"connect", "Append", "Close"} {
		synctest.Test(t, func(t *testing.T) {
			release, closes := make(chan struct{}), make(chan bool, 1)
			misbehave := func(dial target.DialFunc, addr string) {
				<-release
				assert.ErrorIs(t, respond(nil)(t.Context(), dial, addr), net.ErrClosed, "an abandoned call sends nothing")
			}
			c := newCluster(Protocol{Log: func(_ context.Context, addr string, dial target.DialFunc) (Log, any, error) {
				enter := func(call string) {
					if call == name {
						misbehave(dial, addr)
					}
				}
				enter("connect")
				log := Log{Append: func(context.Context, int, string) (int64, error) {
					enter("Append")
					return 7, errBroken
				}}
				return log, closerFunc(func() {
					enter("Close")
					closes <- true
				}), nil
			}})
			client, _ := c.open(t.Context(), 0, discard)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := client.Invoke(ctx, newOp(histories.Send))
			require.Regexp(t, map[string]string{"connect": "^connect: ", "Append": "^Append: no response", "Close": "^Append: broken"}[name], err)
			require.Equal(t, name == "connect", errors.Is(err, harness.ErrNotApplied))
			require.Empty(t, closes, "Close must not overlap another call")
			require.Empty(t, c.calls.HungCalls(), "it may still return")
			time.Sleep(time.Minute)
			require.Equal(t, map[string][]string{"connect": {name}, "Append": {name}}[name], c.calls.HungCalls())
			close(release)
			<-closes
			require.Empty(t, c.calls.HungCalls())
			require.NoError(t, c.calls.Panicked().Err())

			misbehave = func(target.DialFunc, string) { panic("boom") }
			_, err = client.Invoke(t.Context(), newOp(histories.Send))
			require.Error(t, err)
			require.ErrorContains(t, context.Cause(c.calls.Panicked()), "the client's "+name+" panicked: boom")
		})
	}
}

func TestNodeSelection(t *testing.T) {
	nodes := map[string]fakeNode{"n1": respond(nil), "n2": respond(harness.ErrNotApplied), "n3": respond(harness.ErrNotApplied)}
	client, asked := openRegister(t, nodes)
	requireAsks := func(op histories.Op, want ...string) error {
		t.Helper()
		*asked = nil
		done, err := client.Invoke(t.Context(), op)
		require.Equal(t, want, *asked)
		require.Equal(t, want[len(want)-1], done.Node)
		return err
	}
	require.NoError(t, requireAsks(newOp(histories.Put), "n2", "n3", "n1"))
	require.ErrorIs(t, requireAsks(newOp(histories.CAS), "n1"), harness.ErrNotApplied, "a mismatch is no refusal")

	chosen := newOp(histories.Put)
	chosen.Node = "n3"
	require.ErrorIs(t, requireAsks(chosen, "n3"), harness.ErrNotApplied)

	nodes["n2"] = respond(nil)
	require.NoError(t, requireAsks(newOp(histories.Get), "n2"), "a follower that serves reads gets them")
	final := newOp(histories.Get)
	final.From = 0
	require.NoError(t, requireAsks(final, "n1"))
	nodes["n1"] = respond(errBroken)
	require.Error(t, requireAsks(final, "n1"))
	require.Error(t, requireAsks(final, "n1"), "another node may lag")
	nodes["n1"] = respond(harness.ErrNotApplied)
	require.NoError(t, requireAsks(final, "n1", "n2"))
}

func clusterWithStatus(t *testing.T, statuses map[string]Status) admin {
	return admin{newCluster(Protocol{Status: func(_ context.Context, addr string, dial target.DialFunc) (StatusFunc, any, error) {
		return func(ctx context.Context) (Status, error) {
			s, ok := statuses[strings.TrimSuffix(addr, ":7000")]
			if !ok {
				return s, errBroken
			}
			return s, respond(nil)(t.Context(), dial, addr)
		}, nil, nil
	}})}
}

func TestHealthFollowsFromStatus(t *testing.T) {
	leader, follower := Status{Leader: true, Term: 2, Applied: 10}, Status{Term: 2, Applied: 10}
	for want, statuses := range map[string]map[string]Status{
		"": {"n1": leader, "n2": follower, "n3": follower},
		"n3 has not caught up: its Status has Applied 9, and its leader's 10": {"n1": leader, "n2": follower, "n3": {Term: 2, Applied: 9}},
		"n3 has not caught up: no node leads in its term 1":                   {"n1": leader, "n2": follower, "n3": {Term: 1, Applied: 10}},
		"n3: Status: broken":                                  {"n1": leader, "n2": follower},
		"the Status of no node has Leader set":                {"n1": follower, "n2": follower, "n3": follower},
		"the Status of several nodes has Leader set: [n1 n2]": {"n1": leader, "n2": leader, "n3": follower},
	} {
		if err := clusterWithStatus(t, statuses).checkHealthy(t.Context()); want == "" {
			require.NoError(t, err)
		} else {
			require.EqualError(t, err, want)
		}
	}
}

func TestFollowerThatKeepsUpUnderLoadHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		lags := map[string]time.Duration{"n1:7000": 0, "n2:7000": 50 * time.Millisecond, "n3:7000": time.Second}
		a := admin{newCluster(Protocol{Status: func(_ context.Context, addr string, dial target.DialFunc) (StatusFunc, any, error) {
			return func(ctx context.Context) (Status, error) {
				s := Status{Leader: lags[addr] == 0, Applied: (time.Since(start) + time.Minute - lags[addr]).Milliseconds()}
				return s, respond(nil)(ctx, dial, addr)
			}, nil, nil
		}})}
		defer a.close()
		states, err := harness.States(t.Context(), a, 0, a.nodes)
		require.NoError(t, err)
		require.True(t, states[1].CaughtUp)
		require.False(t, states[2].CaughtUp)
	})
}

func TestDamagedPayloadsAreDetected(t *testing.T) {
	for _, r := range payloadtest.Responses() {
		get, poll := newOp(histories.Get), newOp(histories.Poll)
		require.NoError(t, invokeRegister(t.Context(), Register{
			Get: func(context.Context, string) (string, error) { return string(r.Body), nil },
		}, &get))
		require.NoError(t, invokeLog(t.Context(), Log{
			Read: func(context.Context, int, int64) ([]Entry, int64, error) { return []Entry{{5, string(r.Body)}}, 6, nil },
		}, &poll))
		require.Equal(t, r.Want, get.Value, r.Name)
		require.Equal(t, []histories.Message{{Offset: 5, Value: r.Want}}, poll.Msgs, r.Name)
		if histories.IsCorrupt(r.Want) {
			require.Contains(t, get.DescribeCorrupt(histories.Unset), histories.Quote(r.Body))
			require.Contains(t, poll.DescribeCorrupt(5), histories.Quote(r.Body))
		}
	}
}

func TestOnlyRejectionsOfAnAcknowledgedWriteAreRecorded(t *testing.T) {
	refuse := respond(harness.ErrNotApplied)
	for want, last := range map[int]fakeNode{2: respond(nil), 0: refuse} {
		c, _ := openRegister(t, map[string]fakeNode{"n2": refuse, "n3": refuse, "n1": last})
		_, _ = c.Invoke(t.Context(), newOp(histories.Put))
		rejections := c.(*client).calls.Rejections()
		require.Len(t, rejections, want)
		require.NotContains(t, rejections, harness.NodeID("n1"))
	}
}
