package nemesis_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// What an operator does where leaders are elected: nobody is promoted, and who has another
// disk joins its group anew.
func TestMembers(t *testing.T) {
	for name, c := range map[string]struct {
		strikes []harness.Strike
		calls   []string
		leave   error // the answer to a removal
	}{
		"transfer": {[]harness.Strike{strike("transfer", time.Second, time.Second)}, []string{"start", "transfer 0 n2"}, nil},
		"wipe":     {[]harness.Strike{strike("wipe:leader", time.Second, time.Second)}, []string{"start", "wipe n1", "boot n1", "join 0 n1"}, nil},
		"remove":   {[]harness.Strike{strike("remove:leader", time.Second, time.Second)}, []string{"start", "leave 0 n1", "join 0 n1"}, nil},
		"one is out at a time": {
			[]harness.Strike{strike("remove:leader", time.Second, 3*time.Second), strike("remove:leader", 2*time.Second, 9*time.Second)},
			[]string{"start", "leave 0 n1", "join 0 n1", "leave 0 n2", "join 0 n2"}, nil,
		},
		"add": {[]harness.Strike{strike("add:leader", time.Second, time.Second)}, []string{"start", "leave 0 n1", "wipe n1", "boot n1", "join 0 n1"}, nil},
		"nobody empties a disk that may be needed": {
			[]harness.Strike{strike("add:leader", time.Second, time.Second)},
			[]string{"start", "leave 0 n1", "join 0 n1"}, harness.ErrUnclear,
		},
		"no majority is left": {
			[]harness.Strike{strike("wipe:majority", time.Second, time.Second)},
			[]string{"start", "wipe n1", "wipe n2", "boot n1", "boot n2", "recover 0 n3", "join 0 n1", "join 0 n2", "topic log 1"}, nil,
		},
		"a majority may come back": {
			[]harness.Strike{strike("wipe:leader", time.Second, time.Second), strike("kill:leader", 1500*time.Millisecond, 5*time.Second)},
			[]string{"start", "wipe n1", "kill n2", "boot n1", "boot n2", "join 0 n1"}, nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := fakecluster.NewElected(fakecluster.Options{LeaveErr: c.leave}, 3)
				require.NoError(t, e.Start(t.Context()))
				h, err := stage(t.Context(), t, e, c.strikes...)
				require.NoError(t, err)
				calls := e.Calls()
				require.ElementsMatch(t, c.calls, calls, "%q", ops(h)) // what strikes several nodes does so in any order
				require.Equal(t, c.calls[len(c.calls)-1], calls[len(calls)-1])
				require.Empty(t, e.Hurt())
				if c.leave != nil {
					require.Contains(t, strings.Join(ops(h), "\n"), "n1 may have been removed from group 0")
				}
			})
		})
	}
}

// A node whose disk was emptied and that did not come back joins its group when another strike has
// started it, and so does who was emptied with it.
func TestEmptiedNodeThatIsStartedLater(t *testing.T) {
	for starts, c := range map[string]struct {
		strikes []harness.Strike
		calls   []string
	}{
		"the heal of its disk": {
			[]harness.Strike{strike("fsync:all", 500*time.Millisecond, 4*time.Second), strike("wipe:majority", time.Second, time.Second)},
			[]string{
				"start", "fsync n1 on", "fsync n2 on", "fsync n3 on", "wipe n1", "wipe n2", "boot n1", "boot n2",
				"fsync n1 off", "fsync n2 off", "fsync n3 off", "boot n1", "recover 0 n3", "join 0 n1", "join 0 n2", "topic log 1",
			},
		},
		"the end of a kill": {
			[]harness.Strike{strike("wipe:leader", time.Second, time.Second), strike("kill:all", 3*time.Second, time.Second)},
			[]string{"start", "wipe n1", "boot n1", "kill n1", "kill n2", "kill n3", "boot n1", "boot n2", "boot n3", "join 0 n1"},
		},
		"the end of a kill, as a new member": {
			[]harness.Strike{strike("add:leader", time.Second, time.Second), strike("kill:all", 3*time.Second, time.Second)},
			[]string{"start", "leave 0 n1", "wipe n1", "boot n1", "kill n1", "kill n2", "kill n3", "boot n1", "boot n2", "boot n3", "join 0 n1"},
		},
	} {
		t.Run(starts, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				refused := false
				e := fakecluster.NewElected(fakecluster.Options{BootErr: func(n harness.NodeID) error {
					if n == "n1" && !refused {
						refused = true
						return harness.ErrNodeExited
					}
					return nil
				}, Unwell: func(s harness.NodeState) harness.NodeState {
					if !s.Up {
						s.Role = harness.RoleFailed
					}
					return s
				}}, 3)
				require.NoError(t, e.Start(t.Context()))
				h, err := stage(t.Context(), t, e, c.strikes...)
				require.NoError(t, err)
				calls := e.Calls()
				require.ElementsMatch(t, c.calls, calls, "%q", ops(h)) // what strikes several nodes does so in any order
				require.Equal(t, c.calls[len(c.calls)-1], calls[len(calls)-1])
				calls = slices.DeleteFunc(calls, func(call string) bool { return strings.HasPrefix(call, "topic ") })
				require.True(t, strings.HasPrefix(calls[len(calls)-1], "join 0 "), "%q", calls)
			})
		})
	}
}

// brittle is a cluster whose first node to be started ends again at once.
type brittle struct {
	fakecluster.Elected
	ended bool
}

func (b *brittle) Parts() []any {
	return append([]any{struct{ harness.Killer }{b}}, b.Elected.Parts()...)
}

func (b *brittle) Boot(ctx context.Context, n harness.NodeID) error {
	err := b.Elected.Boot(ctx, n)
	if !b.ended {
		b.ended = true
		_, err = b.Kill(ctx, n)
	}
	return err
}

// An emptied node that gives up its disk before it has joined does so after the disk's heal.
func TestEmptiedNodeThatEndsBeforeItJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &brittle{Elected: fakecluster.NewElected(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if !s.Up {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 3)}
		require.NoError(t, e.Start(t.Context()))
		h, err := stage(t.Context(), t, e, strike("fsync:all", 500*time.Millisecond, 4*time.Second), strike("wipe:leader", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[1].Effect, "could not rejoin")
		require.Contains(t, e.Calls(), "join 0 n1")
	})
}

// Where nobody is left who could lead, a wiped node is not waited for: the repair of the last
// damaged node lets the group begin anew.
func TestNothingIsLeftToJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := fakecluster.NewElected(fakecluster.Options{}, 3)
		require.NoError(t, e.Start(t.Context()))
		stage := harness.Stage{Cluster: e, Logger: slog.New(slog.DiscardHandler)}
		_, err := e.Wipe(t.Context(), "n1")
		require.NoError(t, err)
		start := time.Now()
		said, err := stage.Admit(t.Context(), harness.Admission{Nodes: []harness.NodeID{"n1"}, Within: time.Minute, Gone: func() []harness.NodeID {
			return []harness.NodeID{"n1", "n2", "n3"}
		}})
		require.NoError(t, err)
		require.Contains(t, said, "no log is left")
		require.Zero(t, time.Since(start))
	})
}

// A node that could not be replaced counts as down meanwhile, so that nobody else restarts it when
// its disk has failed: the end of the strike does.
func TestFailedNodeThatIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := fakecluster.NewElected(fakecluster.Options{LeaveErr: harness.ErrUnclear, Unwell: func(s harness.NodeState) harness.NodeState {
			if !s.Up {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 3)
		require.NoError(t, e.Start(t.Context()))
		_, err := e.Kill(t.Context(), "n1")
		require.NoError(t, err)
		add := strike("add", time.Second, time.Second)
		add.Nodes = []harness.NodeID{"n1"}
		h, err := stage(t.Context(), t, e, add)
		require.NoError(t, err)
		require.Equal(t, []string{"start", "kill n1", "leave 0 n1", "boot n1", "join 0 n1"}, e.Calls())
		require.Contains(t, strikesOf(h)[0].Effect, "restarted n1")
		require.Nil(t, strikesOf(h)[0].Apart, "it was never kept from the others")
	})
}

// When one node goes on alone, the other one that kept its disk is added again, too. Otherwise the
// group would be smaller than the judge assumes.
func TestSoundNodesJoinAfterARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.NewElected(fakecluster.Options{}, 5)
		require.NoError(t, c.Start(t.Context()))
		h, err := stage(t.Context(), t, c, strike("wipe:majority", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[0].Effect, "topics recreated", "its log may have older ones")
		require.Equal(t, 4, strings.Count(strings.Join(c.Calls(), " "), "join "), "%q", c.Calls())
	})
}

// A damaged node that is only killed is waited for (dledger, swarm seed 64939).
func TestDamagedNodeThatMayComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := fakecluster.NewElected(fakecluster.Options{}, 3)
		require.NoError(t, e.Start(t.Context()))
		strikes := []harness.Strike{
			strike("corrupt", time.Second, 9*time.Second), strike("kill", 5*time.Second, 4*time.Second), strike("wipe", 6*time.Second, time.Second),
		}
		for i, n := range []harness.NodeID{"n1", "n1", "n2"} {
			strikes[i].Nodes = []harness.NodeID{n}
		}
		_, err := stage(t.Context(), t, e, strikes...)
		require.NoError(t, err)
		require.Contains(t, e.Calls(), "join 0 n2")
		require.NotContains(t, e.Calls(), "recover 0 n3")
	})
}

// halfway is a cluster that no node can join, and whose recoveries fail.
type halfway struct {
	harness.Cluster
	err error
}

func (halfway) Join(context.Context, int, harness.NodeID) error { return harness.ErrNotNow }

func (h halfway) Recover(context.Context, int, []harness.NodeID) (harness.Promotion, error) {
	return harness.Promotion{Leader: "n2", Forced: true}, h.err
}

// A recovery that may have taken effect may lose messages. One that was refused excuses nothing.
func TestUnclearRecoveryIsNoted(t *testing.T) {
	for cause, want := range map[error]int{harness.ErrUnclear: 1, harness.ErrNotStranded: 0, harness.ErrNotApplied: 0} {
		notes := 0
		stage := harness.Stage{
			Cluster: halfway{fakecluster.NewElected(fakecluster.Options{}, 3), cause}, Logger: slog.New(slog.DiscardHandler),
			Record: func(op histories.Op) (histories.Op, error) { notes++; return op, nil },
		}
		_, err := stage.Admit(t.Context(), harness.Admission{Nodes: []harness.NodeID{"n1"}})
		require.NoError(t, err)
		require.Equal(t, want, notes, "%v", cause)
	}
}
