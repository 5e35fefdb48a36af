package masterslave

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// lockedBuffer collects the log output of several nodes.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// startWithMembers starts a node with a member list that differs from the cluster's.
func (cl *testCluster) startWithMembers(id int32, members []replication.Member) {
	cl.T.Helper()
	original := cl.Members
	cl.Members = members
	cl.Start(id)
	cl.Members = original
}

// swappedMembers returns the member list with its second and third nodes swapped.
func (cl *testCluster) swappedMembers() []replication.Member {
	m := slices.Clone(cl.Members)
	m[1], m[2] = m[2], m[1]
	return m
}

// An epoch selects its leader by index in the member list. With different lists, two nodes could be
// promoted in the same epoch, and both acknowledge writes. So a new group with mismatched lists
// does not bootstrap. Each node logs the reason once, not on every poll.
func TestSafetyMemberListMismatchBlocksBootstrap(t *testing.T) {
	for name, list := range map[string]func(cl *testCluster) []replication.Member{
		"order":  (*testCluster).swappedMembers,
		"length": func(cl *testCluster) []replication.Member { return cl.Members[:2] },
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 3, syncOptions(), func(cl *testCluster) {
				logs := &lockedBuffer{}
				cl.logs = logs
				cl.Start(1, 3)
				cl.startWithMembers(2, list(cl))
				time.Sleep(time.Minute)
				for _, id := range cl.NodeIDs() {
					require.Zero(t, cl.status(id).Epoch)
					require.Equal(t, protocol.RoleIdle, cl.status(id).Role)
				}
				require.Contains(t, logs.String(), "node 2 lists the nodes of group 0 as ")
				require.Equal(t, 1, strings.Count(logs.String(), "node=1 peer=2"), "%s", logs.String())
				cl.Crash(vfs.KeepCache, 2)
				cl.Start(2)
				cl.awaitHealthy(0)
			})
		})
	}
}

// A node returns to a running group with an empty disk and a different member list. It cannot join.
// The other nodes also reject an operator that uses this list, before any epoch is recorded.
func TestSafetyMemberListMismatchIsRejected(t *testing.T) {
	runCluster(t, 3, syncOptions(), func(cl *testCluster) {
		cl.startWithTopic()
		sent := cl.produceAcked(1, 3)
		cl.awaitHealthy(0)
		cl.Crash(vfs.Empty, 3)
		other := cl.swappedMembers()
		cl.startWithMembers(3, other)
		time.Sleep(time.Minute)
		require.Zero(t, cl.status(3).Epoch)
		require.Zero(t, cl.status(3).End)

		for _, op := range []string{protocol.OpRecord, protocol.OpLead, protocol.OpMatch, protocol.OpHolds} {
			resp := cl.mustCall(2, protocol.Request{Op: op, Members: []int32{1, 3, 2}, Epoch: 4, Boundaries: []protocol.Boundary{{}}})
			require.Contains(t, resp.Error, "lists the nodes of group 0 as [1 2 3], and the sender as [1 3 2]", op)
			require.Contains(t, cl.mustCall(3, protocol.Request{Op: op, Members: cl.NodeIDs(), Epoch: 4}).Error, "lists the nodes", op)
		}
		for _, node := range []int32{0, 2, 3} {
			_, err := Promote(context.Background(), protocol.PromoteRequest{Node: node, Force: node == 2}, other, cl.Admin.Dial)
			if node == 2 {
				require.ErrorContains(t, err, "node 2 lists the nodes of the group as [1 2 3], and not as [1 3 2]")
			} else {
				require.ErrorIs(t, err, protocol.ErrUnsafe)
			}
			require.EqualValues(t, 3, cl.status(1).Epoch)
			require.EqualValues(t, 3, cl.status(2).Epoch)
		}
		sent = append(sent, cl.produceAcked(1, 3)...)
		res, err := cl.promote(0, false)
		require.NoError(t, err)
		require.True(t, res.Safe, "the two that agree are enough")
		cl.Crash(vfs.Empty, 3)
		cl.Start(3)
		cl.awaitHealthy(0)
		require.Equal(t, sent, cl.messages(3))
	})
}

// A node does not start if the member list or the number of groups differs from the one on its
// disk. Its epochs would map to other leaders, and its partitions to other groups.
func TestSafetyGroupLayoutMustMatchDisk(t *testing.T) {
	runCluster(t, 3, syncOptions(), func(cl *testCluster) {
		cl.startWithTopic()
		cl.Stop(2)
		cfg := cl.config(2)
		cfg.Members = cl.swappedMembers()
		_, err := Open(cfg)
		require.ErrorIs(t, err, ErrMeta)
		require.ErrorContains(t, err, "in a group of nodes [1 2 3], but the configuration lists nodes [1 3 2]")
		cfg.Members = cl.Members[:2]
		_, err = Open(cfg)
		require.ErrorIs(t, err, ErrMeta)
		cfg.Members = append(slices.Clone(cl.Members), replication.Member{ID: 4, Group: 1, Peer: "n4:9093"}, replication.Member{ID: 5, Group: 1, Peer: "n5:9093"})
		cfg.Options.Groups, cfg.Options.Log.Groups = 2, 2
		_, err = Open(cfg)
		require.ErrorIs(t, err, ErrMeta)
		require.ErrorContains(t, err, "groups=1, but the configuration has groups=2")
	})
}

// An isolated leader may have been replaced, and the new leader may have added a topic setting. So
// the old leader must not acknowledge the removal of that setting as a no-op.
func TestSafetyNoOpConfigChangeNeedsReplication(t *testing.T) {
	runCluster(t, 3, syncOptions(), func(cl *testCluster) {
		cl.startWithTopic()
		remove := replication.Settings{Set: map[string]*string{"segment.bytes": nil}}
		require.NoError(t, cl.node(1).ConfigureTopic(context.Background(), "t", remove))
		defer cl.Isolate(1)()
		require.Error(t, cl.node(1).ConfigureTopic(context.Background(), "t", remove))
	})
}

// The test follows broker/OPERATING.md: to change copies, all nodes restart together, and catch up
// before the next promotion.
func TestChangingCopiesKeepsMessages(t *testing.T) {
	for _, change := range [][2]string{{"2", "3"}, {"3", "2"}} {
		runCluster(t, 3, withOptions(syncOptions(), "copies", change[0]), func(cl *testCluster) {
			cl.startWithTopic()
			sent := cl.produceAcked(1, 5)
			cl.Stop(cl.NodeIDs()...)
			cl.options = withOptions(syncOptions(), "copies", change[1])
			cl.Start(cl.NodeIDs()...)
			cl.awaitHealthy(0)
			sent = append(sent, cl.produceAcked(1, 5)...)

			cl.Crash(vfs.Empty, 1)
			res, err := cl.promote(2, false)
			require.NoError(t, err, change)
			require.True(t, res.Safe, change)
			cl.Start(1)
			cl.awaitHealthy(0)
			for _, id := range cl.NodeIDs() {
				require.Equal(t, sent, cl.messages(id), change)
			}
		})
	}
}
