package availability_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// addSendsAndPolls adds a send and a poll of partition 0 every 500 ms in [from, to). n1
// acknowledges the sends, and the polls go to node.
func addSendsAndPolls(b *histtest.Builder, from, to time.Duration, node string, pollsSucceed bool) {
	for at := from; at < to; at += 500 * time.Millisecond {
		b.At(at).Send(1, 0, int64(at)).On("n1").OK(int64(at))
		p := b.Poll(2, 0, 0).On(node)
		if pollsSucceed {
			p.OK(0)
		} else {
			p.Fail()
		}
	}
}

// A node that acknowledges messages must also serve them.
func TestFailedPollsAreAStall(t *testing.T) {
	unreadable := func(node string, afterHeal time.Duration) func(*histtest.Builder) {
		return func(b *histtest.Builder) {
			addSendsAndPolls(b, 0, 10*sec, "n1", true)
			b.Inject("unreadable", node)
			addSendsAndPolls(b, 10*sec, 20*sec, "n1", false)
			b.Heal("unreadable", node)
			addSendsAndPolls(b, 20*sec, 20*sec+afterHeal, "n1", false)
		}
	}
	for _, c := range []struct {
		name  string
		build func(b *histtest.Builder)
		want  int
	}{
		{"served", func(b *histtest.Builder) { addSendsAndPolls(b, 0, 30*sec, "n1", true) }, 0},
		{"rejected to the end", func(b *histtest.Builder) {
			addSendsAndPolls(b, 0, 10*sec, "n1", true)
			addSendsAndPolls(b, 10*sec, 30*sec, "n1", false)
		}, 1},
		{"rejected for longer than the budget", func(b *histtest.Builder) {
			addSendsAndPolls(b, 0, 10*sec, "n1", true)
			addSendsAndPolls(b, 10*sec, 17*sec, "n1", false)
			addSendsAndPolls(b, 17*sec, 20*sec, "n1", true)
		}, 1},
		{"rejected within the budget", func(b *histtest.Builder) {
			addSendsAndPolls(b, 0, 10*sec, "n1", true)
			addSendsAndPolls(b, 10*sec, 15*sec, "n1", false)
			addSendsAndPolls(b, 15*sec, 20*sec, "n1", true)
		}, 0},
		{"served once in between", func(b *histtest.Builder) {
			addSendsAndPolls(b, 0, 5*sec, "n1", false)
			addSendsAndPolls(b, 5*sec, 6*sec, "n1", true)
			addSendsAndPolls(b, 6*sec, 11*sec, "n1", false)
		}, 0},
		{"its disk cannot be read", unreadable("n1", 0), 0},
		{"another disk cannot be read", unreadable("n2", 0), 1},
		{"polls fail long after the disk is healed", unreadable("n1", 8*sec), 1},
		{"never served anywhere", func(b *histtest.Builder) { addSendsAndPolls(b, 0, 30*sec, "n1", false) }, 0},
		{"rejected by another node than the one that acknowledges", func(b *histtest.Builder) { addSendsAndPolls(b, 0, 30*sec, "n2", false) }, 0},
		{"rejected while nothing is acknowledged", func(b *histtest.Builder) {
			addSendsAndPolls(b, 0, 10*sec, "n1", true)
			for at := 10 * sec; at < 30*sec; at += sec {
				b.At(at).Poll(2, 0, 0).On("n1").Fail()
			}
			addSendsAndPolls(b, 30*sec, 31*sec, "n1", true)
		}, 0},
	} {
		b := histtest.New()
		c.build(b)
		cfg := availability.Config{Budget: 5 * sec, Exempt: func(int32) []availability.Span { return []availability.Span{{Until: histories.Never}} }}
		require.Empty(t, availability.New(cfg).Check(t.Context(), b.History()).Anomalies, c.name)
		cfg.Serves = true
		got := availability.New(cfg).Check(t.Context(), b.History()).Anomalies
		require.Len(t, got, c.want, c.name)
		for _, a := range got {
			require.Equal(t, checker.Stall, a.Class)
			require.Contains(t, a.Explanation, "n1 served none of")
			require.Len(t, a.Witnesses, 4)
		}
	}
}

// A recovered node must not delay its scan indefinitely.
func TestDelayedScansAreAStall(t *testing.T) {
	for _, c := range []struct {
		name, recoveryErr, scanErr string
		until                      time.Duration
		want                       int
	}{
		{"to the end", "", "OFFSET_NOT_AVAILABLE", 20 * sec, 1},
		{"within the budget", "", "OFFSET_NOT_AVAILABLE", 15 * sec, 0},
		{"the replica does not serve reads", "", "NOT_LEADER_OR_FOLLOWER", 20 * sec, 0},
		{"only the failed recovery is reported", "n2 lags", "OFFSET_NOT_AVAILABLE", 20 * sec, 1},
	} {
		b := histtest.New()
		addSendsAndPolls(b, 0, 10*sec, "n1", true)
		b.Recovered(c.recoveryErr)
		for at := 10 * sec; at < c.until; at += sec {
			b.At(at).Scan(3, "n2", 0, 0).Fail()
		}
		h := b.History()
		for i := range h {
			if h[i].Type == histories.Fail {
				h[i].Err = c.scanErr
			}
		}
		got := availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), h).Anomalies
		require.Len(t, got, c.want, c.name)
		if c.want > 0 && c.recoveryErr == "" {
			require.Contains(t, got[0].Explanation, "n2 was healthy after the faults, but did not serve any scan")
		}
	}
}

func TestDropFaultExemptsFailedPollsOnlyWhileActive(t *testing.T) {
	for afterHeal, want := range map[time.Duration]int{0: 0, 8 * sec: 1} {
		b := histtest.New()
		addSendsAndPolls(b, 0, 10*sec, "n1", true)
		b.Inject("drop/Fetch", "n1")
		addSendsAndPolls(b, 10*sec, 20*sec, "n1", false)
		b.Heal("drop/Fetch", "n1")
		addSendsAndPolls(b, 20*sec, 20*sec+afterHeal, "n1", false)
		h := b.History()
		for i := range h {
			if h[i].F == histories.Inject {
				h[i].Event = &histories.Event{Traits: histories.SelectsClients | histories.DropsPackets}
			}
		}
		require.Len(t, availability.New(availability.Config{Budget: 5 * sec, Serves: true}).Check(t.Context(), h).Anomalies, want)
	}
}
