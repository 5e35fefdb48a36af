package nemesis_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// topicAdminCluster is a three-node cluster that supports topic settings, and the reassignment of
// its one partition.
type topicAdminCluster struct {
	*fakecluster.Cluster
	staleNode harness.NodeID // never applies a setting
	stuck     bool           // reassignments are accepted but never finish
	rejects   func() bool    // whether requests fail now; nil: never
	lateBy    time.Duration  // if set, a failed request takes effect after this long

	mu       sync.Mutex // guards the fields below
	replicas []harness.NodeID
	value    string
	accepted []string // the requests that succeeded
}

func (c *topicAdminCluster) accept(req any, apply func()) error {
	if c.rejects != nil && c.rejects() {
		if c.lateBy > 0 {
			time.AfterFunc(c.lateBy, func() { _ = c.accept(req, apply) })
		}
		return errors.New("no controller")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accepted = append(c.accepted, fmt.Sprint(req))
	apply()
	return nil
}

func (c *topicAdminCluster) FewestReplicas() int { return 2 }

func (c *topicAdminCluster) Reassign(_ context.Context, to []harness.NodeID) error {
	return c.accept(to, func() {
		if !c.stuck {
			c.replicas = to
		}
	})
}

func (c *topicAdminCluster) Partitions(context.Context) (map[int32]harness.Partition, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return map[int32]harness.Partition{0: {Leader: c.replicas[0], InSync: slices.Clone(c.replicas)}}, nil
}

func (c *topicAdminCluster) Balance(context.Context) (int, int, error) {
	return 0, 1, c.accept("elect", func() {})
}

func (c *topicAdminCluster) Settings() []harness.Setting {
	return []harness.Setting{{Name: "size", Value: "7"}, {Name: "partitions", Value: "2", Grows: true}, {Name: "quorum", Value: "3", Quorum: true}}
}

func (c *topicAdminCluster) Configure(_ context.Context, s harness.Setting) error {
	return c.accept(s.Name+"="+s.Value, func() { c.value = s.Value })
}

func (c *topicAdminCluster) Configured(_ context.Context, n harness.NodeID, _ string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n == c.staleNode {
		return "", nil
	}
	return c.value, nil
}

// run runs the injections in virtual time. The cluster rejects requests during rejectWindow.
func (c *topicAdminCluster) run(t *testing.T, rejectWindow [2]time.Duration, injections ...harness.Strike) (h histories.History) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c.Cluster = startCluster(t, fakecluster.Options{}, 3)
		c.replicas = c.Nodes()
		start := time.Now()
		c.rejects = func() bool { return time.Since(start) >= rejectWindow[0] && time.Since(start) < rejectWindow[1] }
		var err error
		h, err = runFaults(t.Context(), t, c, injections...)
		require.NoError(t, err)
	})
	return h
}

func TestReassign(t *testing.T) {
	const s, all = time.Second, "[n1 n2 n3]"
	drainLeader := faultAt("reassign:leader", s, 2*s)
	for name, tc := range map[string]struct {
		injections   []harness.Strike
		stuck        bool
		rejectWindow [2]time.Duration
		accepted     []string
		effect       string // effect of the first injection
	}{
		"off": {injections: []harness.Strike{drainLeader}, accepted: []string{"[n2 n3]", all, all}, effect: "1 partitions moved off n1"},
		"swap": {
			injections: []harness.Strike{faultAt("reassign:leader/swap", s, 2*s)}, accepted: []string{"[n2 n3]", "[n1 n2]", all, all},
			effect: "1 partitions moved off n1; 1 partitions moved off n3",
		},
		"one at a time": {
			injections: []harness.Strike{drainLeader, faultAt("reassign:leader", 2*s, 5*s)}, accepted: []string{"[n2 n3]", all, "[n2 n3]", all, all},
			effect: "1 partitions moved off n1",
		},
		"a move that never finishes has no effect": {injections: []harness.Strike{drainLeader}, stuck: true, accepted: []string{"[n2 n3]", all, all}},
		"a rejected move has no effect":            {injections: []harness.Strike{drainLeader}, rejectWindow: [2]time.Duration{0, 4 * s}, accepted: []string{all, all, all}},
		"a failed heal is retried at the end": {
			injections: []harness.Strike{drainLeader}, rejectWindow: [2]time.Duration{2 * s, 40 * s}, accepted: []string{"[n2 n3]", all},
			effect: "1 partitions moved off n1; the reassignment could not be reverted: no controller",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := &topicAdminCluster{stuck: tc.stuck}
			h := c.run(t, tc.rejectWindow, tc.injections...)
			require.Equal(t, tc.accepted, c.accepted)
			require.Equal(t, tc.effect, injectionsOf(h)[0].Effect)
			require.Equal(t, histories.HarmMembers, injectionsOf(h)[0].Harm)
		})
	}
}

func TestConfigure(t *testing.T) {
	const s = time.Second
	for name, tc := range map[string]struct {
		other        []harness.Strike
		staleNode    harness.NodeID
		rejectWindow [2]time.Duration
		effect       string
		lost         string
	}{
		"applied by every node":  {effect: "3 nodes applied size=7"},
		"lost on one node":       {staleNode: "n2", effect: "2 nodes applied size=7", lost: `n2: the topic has size="", but the change to "7" was acknowledged`},
		"lost after restarts":    {staleNode: "n2", other: []harness.Strike{faultAt("restart:all", 2*s, s)}, effect: "2 nodes applied size=7", lost: "n2: "},
		"lagging node is exempt": {staleNode: "n2", other: []harness.Strike{faultAt("slow:all", 0, 30*s)}, effect: "2 nodes applied size=7"},
		"power loss is exempt":   {staleNode: "n2", other: []harness.Strike{faultAt("power:all", 2*s, s)}, effect: "2 nodes applied size=7"},
		"change is rejected":     {staleNode: "n2", rejectWindow: [2]time.Duration{0, 6 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			c := &topicAdminCluster{staleNode: tc.staleNode}
			h := c.run(t, tc.rejectWindow, append(tc.other, faultAt("configure", s, 4*s))...)
			all := injectionsOf(h)
			require.Equal(t, tc.effect, all[slices.IndexFunc(all, func(s histories.Strike) bool { return s.Name == "configure" })].Effect)
			require.Equal(t, "size=", c.accepted[len(c.accepted)-1], "the heal removes the setting")
			notes := notesOf(h, histories.NoteContradiction)
			if tc.lost == "" {
				require.Empty(t, notes)
				return
			}
			require.Len(t, notes, 1)
			require.Contains(t, notes[0].Err, tc.lost)
		})
	}
}

func TestAddedPartitionsAreVerifiedAndKept(t *testing.T) {
	c := &topicAdminCluster{staleNode: "n2"}
	h := c.run(t, [2]time.Duration{}, faultAt("configure/grow", time.Second, 4*time.Second))
	require.Equal(t, []string{"partitions=2"}, c.accepted)
	require.Contains(t, notesOf(h, histories.NoteContradiction)[0].Err, `n2: the topic has partitions=""`)
}

func TestTopicFaultsNeedCapabilities(t *testing.T) {
	faults, err := builtinSet(t).Faults("reassign", "configure", "configure/flush")
	require.NoError(t, err)
	plain := fakecluster.New(fakecluster.Options{}, 3)
	require.ErrorContains(t, faults[0].Supports(plain), "cannot reassign partitions")
	require.ErrorIs(t, faults[1].Supports(plain), harness.ErrUnsupported)
	require.ErrorContains(t, faults[2].Supports(&topicAdminCluster{Cluster: plain}), "cannot change a topic's flush settings")
	require.ErrorContains(t, faults[0].Supports(&topicAdminCluster{Cluster: fakecluster.New(fakecluster.Options{}, 2)}), "needs 2 replicas")
}

// A rejected election counts as an effect, but a request without a response does not.
func TestRejectedPreferredElectionCountsAsEffect(t *testing.T) {
	c := &topicAdminCluster{}
	all := injectionsOf(c.run(t, [2]time.Duration{0, 2 * time.Second}, faultAt("elect", time.Second, time.Second), faultAt("elect", 3*time.Second, time.Second)))
	require.Empty(t, all[0].Effect)
	require.Equal(t, "0 elected, 1 rejected", all[1].Effect)
}

func TestLateRequestDoesNotOutlastTheHeal(t *testing.T) {
	for fault, request := range map[string]string{"reassign:leader": "[n2 n3]", "configure/quorum": "quorum=3"} {
		c := &topicAdminCluster{lateBy: 7 * time.Second}
		c.run(t, [2]time.Duration{0, 1100 * time.Millisecond}, faultAt(fault, time.Second, 2*time.Second))
		require.Equal(t, request, c.accepted[len(c.accepted)-2], "%v", c.accepted)
		require.Len(t, c.replicas, 3)
		require.Empty(t, c.value)
	}
}
