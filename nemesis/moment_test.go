package nemesis_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// seen is a cluster whose n2 does what is waited for, a while after somebody waits.
type seen struct {
	*fakecluster.Cluster
	after time.Duration
}

// AwaitOf implements harness.Observer.
func (c seen) AwaitOf(ctx context.Context, _ harness.When) error {
	_, err := c.Await(ctx, "")
	return err
}

// Await implements harness.Observer.
func (c seen) Await(ctx context.Context, m harness.Moment) (harness.NodeID, error) {
	select {
	case <-time.After(c.after):
		return "n2", nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// A fault with a moment strikes the node that does what it waits for, at once or a little later,
// and asks nobody anything in between.
func TestMoment(t *testing.T) {
	for _, fault := range []string{"kill@recorded", "power@cut", "pause@led", "restart@led"} {
		synctest.Test(t, func(t *testing.T) {
			c := seen{started(t, fakecluster.Options{Copies: 2}, 3), 700 * time.Millisecond}
			h, err := stage(t.Context(), t, c, strike(fault, time.Second, 3*time.Second))
			require.NoError(t, err)
			s := strikesOf(h)[0]
			require.Equal(t, []string{"n2"}, s.Nodes)
			require.False(t, s.Missed)
			require.GreaterOrEqual(t, s.From, int64(1700*time.Millisecond))
			late := 30 * time.Millisecond
			if fault == "kill@recorded" { // it may wait for the two nodes after the first one
				late += 600 * time.Millisecond
			}
			require.LessOrEqual(t, s.From, int64(1700*time.Millisecond+late))
			require.Empty(t, s.Held, "to ask takes longer than the moment lasts")
			require.Empty(t, c.Hurt())
		})
	}
}

// A moment that does not come, or whose node is down already, is no strike, and the run goes on.
func TestMomentMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := seen{started(t, fakecluster.Options{Copies: 2}, 3), time.Minute}
		h, err := stage(t.Context(), t, c, strike("kill@recorded", time.Second, time.Second))
		require.NoError(t, err)
		require.Equal(t, "not possible now: no node reached trigger @recorded", h[0].Err)
		require.Equal(t, histories.Inject, h[0].F)
	})
	synctest.Test(t, func(t *testing.T) {
		c := seen{started(t, fakecluster.Options{Copies: 2}, 3), time.Second}
		h, err := stage(t.Context(), t, c, strike("kill:all", time.Second, 3500*time.Millisecond), strike("kill@led", time.Second, time.Second))
		require.NoError(t, err)
		for _, s := range strikesOf(h) {
			require.Equal(t, s.Fault == "kill@led", s.Missed, "a node that is down is no victim")
		}
	})
}

// A strike at a rare step lets some pass, but does not wait long for the first.
func TestRareMoment(t *testing.T) {
	for after, missed := range map[time.Duration]bool{time.Millisecond: false, 4 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			c := seen{started(t, fakecluster.Options{Copies: 2}, 3), after}
			h, err := stage(t.Context(), t, c, strike("full@rare", time.Second, 10*time.Second))
			require.NoError(t, err)
			require.Equal(t, missed, strikesOf(h)[0].Missed)
			require.Empty(t, c.Hurt())
		})
	}
}

// A plan can have a strike begin and end some time after a moment.
func TestLaterThanAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := seen{started(t, fakecluster.Options{Copies: 2}, 3), 100 * time.Millisecond}
		at := strike("pause", time.Second, 3*time.Second)
		at.Nodes = []harness.NodeID{"n1"}
		at.When = &harness.When{Node: "n2", Moment: harness.MomentAlone, Later: 500 * time.Millisecond}
		at.Until = &harness.When{Node: "n3", Moment: harness.MomentLed, Later: 700 * time.Millisecond}
		h, err := stage(context.Background(), t, c, at)
		require.NoError(t, err)
		s := strikesOf(h)[0]
		require.Equal(t, int64(1600*time.Millisecond), s.From)
		require.Equal(t, int64(2400*time.Millisecond), s.To)
	})
}

func TestMomentSpelling(t *testing.T) {
	set := stock(t)
	for text, why := range map[string]string{
		"wipe@led":        "wipe has no triggers",
		"kill:leader@led": "remove the text between the name and @",
		"kill@dawn":       `unknown trigger "dawn" (want recorded, led, cut, begun, asked, alone or rare`,
		"kill@":           `unknown trigger ""`,
	} {
		_, err := set.Parse(text)
		require.ErrorContains(t, err, why, text)
	}
	faults, err := set.Faults("kill@led")
	require.NoError(t, err)
	require.ErrorIs(t, faults[0].Supports(fakecluster.New(fakecluster.Options{}, 3)), harness.ErrUnsupported)
}
