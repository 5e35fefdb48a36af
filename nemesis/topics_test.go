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

// topical is a cluster of three nodes, with one partition that can move and one setting.
type topical struct {
	*fakecluster.Cluster
	deaf    harness.NodeID // it never learns of a setting
	stuck   bool           // moves are accepted, and never finished
	refuses func() bool    // whether requests fail now; nil: never

	mu       sync.Mutex // guards what follows
	replicas []harness.NodeID
	value    string
	asked    []string // the requests that succeeded
}

func (c *topical) accept(what any, do func()) error {
	if c.refuses != nil && c.refuses() {
		return errors.New("no controller")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = append(c.asked, fmt.Sprint(what))
	do()
	return nil
}

func (c *topical) FewestReplicas() int { return 2 }

func (c *topical) Reassign(_ context.Context, to []harness.NodeID) error {
	return c.accept(to, func() {
		if !c.stuck {
			c.replicas = to
		}
	})
}

func (c *topical) Partitions(context.Context) (map[int32]harness.Partition, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return map[int32]harness.Partition{0: {Leader: c.replicas[0], InSync: slices.Clone(c.replicas)}}, nil
}

func (c *topical) Balance(context.Context) (int, int, error) {
	return 0, 1, c.accept("elect", func() {})
}

func (c *topical) Settings() []harness.Setting {
	return []harness.Setting{{Name: "size", Value: "7"}, {Name: "partitions", Value: "2", Grows: true}}
}

func (c *topical) Configure(_ context.Context, s harness.Setting) error {
	return c.accept(s.Name+"="+s.Value, func() { c.value = s.Value })
}

func (c *topical) Configured(_ context.Context, n harness.NodeID, _ string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n == c.deaf {
		return "", nil
	}
	return c.value, nil
}

// run runs strikes in a bubble. The cluster refuses requests from one time to another.
func (c *topical) run(t *testing.T, refuses [2]time.Duration, strikes ...harness.Strike) (h histories.History) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c.Cluster = started(t, fakecluster.Options{}, 3)
		c.replicas = c.Nodes()
		start := time.Now()
		c.refuses = func() bool { return time.Since(start) >= refuses[0] && time.Since(start) < refuses[1] }
		var err error
		h, err = stage(t.Context(), t, c, strikes...)
		require.NoError(t, err)
	})
	return h
}

func TestReassign(t *testing.T) {
	const s, all = time.Second, "[n1 n2 n3]"
	off := strike("reassign:leader", s, 2*s)
	for name, tc := range map[string]struct {
		strikes []harness.Strike
		stuck   bool
		refuses [2]time.Duration
		asked   []string
		effect  string // of the first strike
	}{
		"off": {strikes: []harness.Strike{off}, asked: []string{"[n2 n3]", all, all}, effect: "1 partitions moved off n1"},
		"swap": {
			strikes: []harness.Strike{strike("reassign:leader/swap", s, 2*s)}, asked: []string{"[n2 n3]", "[n1 n2]", all, all},
			effect: "1 partitions moved off n1; 1 partitions moved off n3",
		},
		"one at a time": {
			strikes: []harness.Strike{off, strike("reassign:leader", 2*s, 5*s)}, asked: []string{"[n2 n3]", all, "[n2 n3]", all, all},
			effect: "1 partitions moved off n1",
		},
		"a move that never finishes has no effect": {strikes: []harness.Strike{off}, stuck: true, asked: []string{"[n2 n3]", all, all}},
		"nor has a refused one":                    {strikes: []harness.Strike{off}, refuses: [2]time.Duration{0, 4 * s}, asked: []string{all, all}},
		"a failed heal is repeated in the end": {
			strikes: []harness.Strike{off}, refuses: [2]time.Duration{2 * s, 40 * s}, asked: []string{"[n2 n3]", all},
			effect: "1 partitions moved off n1; the reassignment could not be reverted: no controller",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := &topical{stuck: tc.stuck}
			h := c.run(t, tc.refuses, tc.strikes...)
			require.Equal(t, tc.asked, c.asked)
			require.Equal(t, tc.effect, strikesOf(h)[0].Effect)
			require.Equal(t, histories.HarmMembers, strikesOf(h)[0].Harm)
		})
	}
}

func TestConfigure(t *testing.T) {
	const s = time.Second
	for name, tc := range map[string]struct {
		other   []harness.Strike
		deaf    harness.NodeID
		refuses [2]time.Duration
		effect  string
		lost    string
	}{
		"every node has it":   {effect: "3 nodes applied size=7"},
		"a node lacks it":     {deaf: "n2", effect: "2 nodes applied size=7", lost: `n2: the topic has size="", but the change to "7" was acknowledged`},
		"also after restarts": {deaf: "n2", other: []harness.Strike{strike("restart:all", 2*s, s)}, effect: "2 nodes applied size=7", lost: "n2: "},
		"it may be behind":    {deaf: "n2", other: []harness.Strike{strike("slow:all", 0, 30*s)}, effect: "2 nodes applied size=7"},
		"it may have lost it": {deaf: "n2", other: []harness.Strike{strike("power:all", 2*s, s)}, effect: "2 nodes applied size=7"},
		"it was refused":      {deaf: "n2", refuses: [2]time.Duration{0, 6 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			c := &topical{deaf: tc.deaf}
			h := c.run(t, tc.refuses, append(tc.other, strike("configure", s, 4*s))...)
			all := strikesOf(h)
			require.Equal(t, tc.effect, all[slices.IndexFunc(all, func(s histories.Strike) bool { return s.Name == "configure" })].Effect)
			require.Equal(t, "size=", c.asked[len(c.asked)-1], "the heal removes it")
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

func TestGrowthIsCheckedAndStays(t *testing.T) {
	c := &topical{deaf: "n2"}
	h := c.run(t, [2]time.Duration{}, strike("configure/grow", time.Second, 4*time.Second))
	require.Equal(t, []string{"partitions=2"}, c.asked)
	require.Contains(t, notesOf(h, histories.NoteContradiction)[0].Err, `n2: the topic has partitions=""`)
}

func TestTopicFaultsNeedAbilities(t *testing.T) {
	faults, err := stock(t).Faults("reassign", "configure", "configure/quorum")
	require.NoError(t, err)
	plain := fakecluster.New(fakecluster.Options{}, 3)
	require.ErrorContains(t, faults[0].Supports(plain), "cannot reassign partitions")
	require.ErrorIs(t, faults[1].Supports(plain), harness.ErrUnsupported)
	require.ErrorContains(t, faults[2].Supports(&topical{Cluster: plain}), "cannot change a topic's quorum settings")
	require.ErrorContains(t, faults[0].Supports(&topical{Cluster: fakecluster.New(fakecluster.Options{}, 2)}), "needs 2 replicas")
}

// A refused election is an effect. A request without an answer is none.
func TestElect(t *testing.T) {
	c := &topical{}
	all := strikesOf(c.run(t, [2]time.Duration{0, 2 * time.Second}, strike("elect", time.Second, time.Second), strike("elect", 3*time.Second, time.Second)))
	require.Empty(t, all[0].Effect)
	require.Equal(t, "0 elected, 1 rejected", all[1].Effect)
}
