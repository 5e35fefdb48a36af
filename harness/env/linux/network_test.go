//go:build linux

package linux

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

func nodeEndpoint(n harness.NodeID) harness.Endpoint { return harness.Endpoint{Node: n} }

func TestNetworkPartitionSurvivesPowerLoss(t *testing.T) {
	tc := startTestCluster(t, 3)
	heal := tc.requireInjected(tc.Shape(t.Context(), []harness.Rule{{From: nodeEndpoint("n1"), To: nodeEndpoint("n2"), Drop: true}}))
	require.Contains(t, tc.call("n1", "dial n2:7000"), "timeout")
	require.Empty(t, tc.call("n3", "dial n2:7000"))
	tc.powerCycle("n2")
	require.Contains(t, tc.call("n1", "dial n2:7000"), "timeout")
	require.Equal(t, "2 packets dropped", heal(), "packets dropped before the power loss are counted too")
	require.Empty(t, tc.call("n1", "dial n2:7000"))
}

// Packets from the node to a client are dropped. The client's request arrives, but the response
// arrives only after the heal.
func TestOneWayPartitionAffectsOnlySelectedClients(t *testing.T) {
	tc := startTestCluster(t, 1)
	partitioned, other := tc.connect(1, "n1"), tc.connect(2, "n1")
	rules := []harness.Rule{{From: nodeEndpoint("n1"), To: harness.Endpoint{Process: 1}, Drop: true}}
	for p := 3; p < 8000; p++ { // as many rules as a run with 1,000 clients has
		rules = append(rules, harness.Rule{From: harness.Endpoint{Process: p}, To: nodeEndpoint("n1"), Drop: true})
	}
	heal := tc.requireInjected(tc.Shape(t.Context(), rules))
	_, err := roundTrip(partitioned, noResponseTimeout, "write f arrived never")
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.Eventually(t, func() bool { got, _ := roundTrip(other, testTimeout, "read f"); return got == "arrived" }, testTimeout, time.Millisecond)
	shortCtx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
	defer cancel()
	_, err = tc.clientDialer(7999)(shortCtx, "tcp", tc.place.Addr("n1", "main"))
	require.ErrorContains(t, err, "timeout")
	require.Contains(t, heal(), "packets dropped")
	_, err = roundTrip(partitioned, testTimeout, "ping")
	require.NoError(t, err)
}

func TestRuleForEveryClientSparesTheAdminClient(t *testing.T) {
	tc := startTestCluster(t, 1)
	first, last := tc.connect(0, "n1"), tc.connect(31999, "n1")
	rule := harness.Rule{From: harness.Endpoint{Process: harness.EveryClient}, To: nodeEndpoint("n1"), Drop: true}
	heal := tc.requireInjected(tc.Shape(t.Context(), []harness.Rule{rule}))
	_, err := roundTrip(first, noResponseTimeout, "ping")
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	_, err = roundTrip(last, noResponseTimeout, "ping")
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	admin, err := tc.dial(t.Context(), "tcp", tc.place.Addr("n1", "main"))
	require.NoError(t, err)
	require.NoError(t, admin.Close())
	require.Contains(t, heal(), "packets dropped")
}

func TestInboundAndOutboundDelaysAddUp(t *testing.T) {
	tc := startTestCluster(t, 1)
	const delay = 100 * time.Millisecond
	conn, client := tc.connect(1, "n1"), harness.Endpoint{Process: 1}
	healInbound := tc.requireInjected(tc.Shape(t.Context(), []harness.Rule{{From: client, To: nodeEndpoint("n1"), DelayMin: delay, DelayMax: delay}}))
	healOutbound := tc.requireInjected(tc.Shape(t.Context(), []harness.Rule{{From: nodeEndpoint("n1"), To: client, DelayMin: delay, DelayMax: delay}}))
	begin := time.Now()
	_, err := roundTrip(conn, testTimeout, "ping")
	require.NoError(t, err)
	require.GreaterOrEqual(t, time.Since(begin), 2*delay)
	require.Contains(t, healInbound(), "packets delayed")
	require.Contains(t, healOutbound(), "packets delayed")
}

// Each of 60 connections loses all packets with probability 1/2. The chance that all or none of
// them are affected is 2 in 2^60.
func TestPacketLossAffectsFractionOfConnections(t *testing.T) {
	tc := startTestCluster(t, 2)
	faults, err := nemesis.NewSet(nemesis.Builtin()...)
	require.NoError(t, err)
	fault, err := faults.Faults("loss/connections")
	require.NoError(t, err)
	require.NoError(t, fault[0].Supports(tc))
	const conns = 60
	responded := make(chan bool)
	var pings []func()
	for range conns {
		conn := tc.connect(1, "n1")
		pings = append(pings, func() { _, err := roundTrip(conn, 5*noResponseTimeout, "ping"); responded <- err == nil })
	}
	heal := tc.requireInjected(tc.Shape(t.Context(), []harness.Rule{{From: harness.Endpoint{Process: 1}, To: nodeEndpoint("n1"), Loss: 1, Conns: 0.5}}))
	for _, ping := range pings {
		go ping()
	}
	seen := make(map[bool]int)
	for range conns {
		seen[<-responded]++
	}
	require.Len(t, seen, 2)
	require.Contains(t, heal(), "packets dropped")
}

// A node that loses power sends neither FIN nor RST. After its restart, it resets the old
// connections.
func TestPowerLossDoesNotNotifyPeers(t *testing.T) {
	tc := startTestCluster(t, 2)
	conn := tc.connect(1, "n1")
	tc.requireEffect(tc.CutPower(t.Context(), "n1"))
	_, err := roundTrip(conn, noResponseTimeout, "ping")
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.Contains(t, tc.call("n2", "dial n1:7000"), "timeout")
	_, err = tc.place.Dial(t.Context(), "tcp", tc.place.Addr("n1", "main"))
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "the admin dialer fails fast for a node that is down")
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	_, err = roundTrip(conn, testTimeout, "ping")
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.Empty(t, tc.call("n2", "dial n1:7000"))
}

// A dial that waits for a slow supervisor returns when its context expires, and does not delay
// later dials.
func TestTimedOutDialsDoNotBlockLaterDials(t *testing.T) {
	tc := startTestCluster(t, 1)
	supervisor := supervisorPID(tc.cfg.Dir)
	require.NotZero(t, supervisor)
	require.NoError(t, syscall.Kill(supervisor, syscall.SIGSTOP))
	defer syscall.Kill(supervisor, syscall.SIGCONT)
	require.Eventually(t, func() bool { // SIGSTOP takes effect asynchronously
		shortCtx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
		defer cancel()
		conn, err := tc.clientDialer(1)(shortCtx, "tcp", tc.place.Addr("n1", "main"))
		if err == nil {
			conn.Close()
		}
		return errors.Is(err, context.DeadlineExceeded)
	}, testTimeout, time.Millisecond)
	require.NoError(t, syscall.Kill(supervisor, syscall.SIGCONT))
	for process := range 3 {
		_, err := roundTrip(tc.connect(process, "n1"), testTimeout, "ping")
		require.NoError(t, err)
	}
}
