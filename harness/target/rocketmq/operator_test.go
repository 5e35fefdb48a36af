package rocketmq

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestASlaveHasCaughtUpWhenItShowsEverything(t *testing.T) {
	for name, c := range map[string]struct {
		end, shown        int64
		caughtUp, refused bool
	}{
		"all":                 {100, 5, true, false},
		"a shorter log":       {90, 5, false, false},
		"a longer log":        {110, 5, false, true},
		"stored, but unshown": {100, 4, false, true},
	} {
		f := newFakeNet(100, c.end)
		f.servers["n1"].shown, f.servers["n2"].shown = 5, c.shown
		s, err := f.system(modeMasterSlave)
		require.NoError(t, err)
		p := s.Operator.(promoter)
		require.NoError(t, p.CreateTopic(t.Context(), harness.Topic{Name: "log", Partitions: 2}))
		state, err := p.State(t.Context(), 0, "n2")
		require.NoError(t, err)
		require.True(t, state.Up, name)
		require.Equal(t, c.caughtUp, state.CaughtUp, name)
		require.Equal(t, c.refused, state.Refused != "", name)
	}
}

// A hole in a queue is a divergence, and no stall.
func TestQueuesThatNeverMendAreLeftToScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNet(100, 100)
		f.servers["n1"].shown = 5
		s, err := f.system(modeDLedger)
		require.NoError(t, err)
		c := s.Operator.(*system)
		require.NoError(t, c.CreateTopic(t.Context(), harness.Topic{Name: "log", Partitions: 1}))
		for _, want := range []bool{false, false, true} {
			state, err := c.State(t.Context(), 0, "n2")
			require.NoError(t, err)
			require.Equal(t, want, state.CaughtUp)
			harness.Sleep(t.Context(), showTime*2/3)
		}
	})
}

// A master that restarts within its epoch moves that epoch's start.
func TestASlaveWithoutACommonEpochIsStuck(t *testing.T) {
	const moved = `{"epoch":1,"startOffset":0},{"epoch":2,"startOffset":90}`
	for name, c := range map[string]struct {
		master, slave string
		stuck         bool
	}{
		"the only epoch has moved": {`{"epoch":1,"startOffset":90}`, `{"epoch":1,"startOffset":0}`, true},
		"an older one is common":   {moved, `{"epoch":1,"startOffset":0},{"epoch":2,"startOffset":50}`, false},
		"an empty slave":           {moved, ``, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNet(100, 90)
			for n, list := range map[string]string{"n1": c.master, "n2": c.slave} {
				f.servers[n].config[keyControllerMode] = "true"
				f.servers[n].answers[reqEpochs] = &command{Body: []byte(`{"epochList":[` + list + `]}`)}
			}
			s, err := f.system(modeController)
			require.NoError(t, err)
			for _, want := range []bool{false, false, c.stuck} {
				state, err := s.Operator.(controlled).State(t.Context(), 0, "n2")
				require.NoError(t, err)
				require.True(t, state.Up && !state.CaughtUp, name)
				require.Equal(t, want, state.Stuck, name)
				harness.Sleep(t.Context(), showTime*2/3)
			}
		})
	}
}

func TestPromote(t *testing.T) {
	const n2Leads = "n2 SYNC_MASTER /data/store-0"
	for name, c := range map[string]struct {
		ends         []int64
		down, frozen string
		starts       harness.NodeID
		node         harness.NodeID
		force, safe  bool
		refusal      string
		restarts     []string
	}{
		"the longest slave has all": {ends: []int64{9, 9, 5}, safe: true, restarts: []string{"n1 SLAVE /data/store-0", n2Leads}},
		"a slave that lags":         {ends: []int64{9, 5}, refusal: "not safe"},
		"by force, the others are emptied": {
			ends: []int64{9, 5, 7}, node: "n2", force: true, restarts: []string{"n1 SLAVE /data/store-1", n2Leads, "n3 SLAVE /data/store-1"},
		},
		"a frozen slave, by force":    {ends: []int64{9, 9}, frozen: "n2", node: "n2", force: true, restarts: []string{"n1 SLAVE /data/store-1", n2Leads}},
		"the master is down":          {ends: []int64{9, 9}, down: "n1", refusal: "not safe"},
		"and stays down":              {ends: []int64{9, 9, 5}, down: "n1", force: true, restarts: []string{n2Leads}},
		"the master is frozen":        {ends: []int64{9, 9}, frozen: "n1", force: true, refusal: "n1 may restart in its old role"},
		"the master is starting":      {ends: []int64{9, 9}, down: "n1", starts: "n1", force: true, refusal: "n1 may restart in its old role"},
		"a slave that does not run":   {ends: []int64{9, 9}, down: "n2", node: "n2", force: true, refusal: "n2 is down"},
		"a name server has no log":    {ends: []int64{9, 9}, node: "s1", force: true, refusal: "s1 is not a broker"},
		"the master, against a slave": {ends: []int64{5, 9}, node: "n1", force: true, restarts: []string{"n1 SYNC_MASTER /data/store-0", "n2 SLAVE /data/store-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeNet(c.ends...)
				for name, s := range f.servers {
					s.down, s.frozen = name == c.down, name == c.frozen
				}
				s, err := f.system(modeMasterSlave)
				require.NoError(t, err)
				if c.starts != "" {
					_, err = s.Container(c.starts)
					require.NoError(t, err)
				}
				p := s.Operator.(promoter)
				done, err := p.Promote(t.Context(), 0, c.node, c.force)
				require.Equal(t, c.restarts, f.restarts)
				if c.refusal != "" {
					require.ErrorContains(t, err, c.refusal)
					require.NotEqual(t, roleFenced, p.ask(t.Context(), "n1").role, "a refusal leaves the master as it was")
					return
				}
				require.NoError(t, err)
				require.Equal(t, harness.Promotion{Leader: done.Leader, Epoch: 1, Safe: c.safe, Forced: !c.safe, Named: c.node != ""}, done)
				require.True(t, p.ask(t.Context(), done.Leader).leads())
			})
		})
	}
}
