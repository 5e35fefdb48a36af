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

const sec = time.Second

// addSends adds one send each 100 ms to partition 0 in [from, to), with the outcome t.
func addSends(b *histtest.Builder, from, to time.Duration, t histories.Type) {
	for at := from; at < to; at += 100 * time.Millisecond {
		p := b.At(at).Send(1, 0, int64(at))
		switch t {
		case histories.OK:
			p.OK(int64(at))
		case histories.Weak:
			p.Weak(int64(at))
		default:
			p.Fail()
		}
	}
}

func TestStall(t *testing.T) {
	onePartitionFails := func(b *histtest.Builder) {
		for at := time.Duration(0); at < 3*sec; at += 100 * time.Millisecond {
			b.At(at).Send(1, 0, int64(at)).OK(int64(at))
			b.Send(2, 1, int64(at)+1).Fail()
		}
	}
	tests := []struct {
		name       string
		healthyFor time.Duration // how long every send is acknowledged before build
		build      func(b *histtest.Builder)
		want       int
	}{
		{"always available", 0, func(b *histtest.Builder) { addSends(b, 0, 30*sec, histories.OK) }, 0},
		{"weak acknowledgements count as available", 0, func(b *histtest.Builder) {
			b.Send(2, 0, 1).OK(0)
			addSends(b, sec, 30*sec, histories.Weak)
		}, 0},
		{"unavailable without any fault", 10 * sec, func(b *histtest.Builder) {
			addSends(b, 10*sec, 16*sec, histories.Fail)
			addSends(b, 16*sec, 20*sec, histories.OK)
		}, 1},
		{"its topic is deleted", 10 * sec, func(b *histtest.Builder) {
			b.Delete(3, "t", 0, 1).Done()
			b.At(10*sec).Send(2, 1, 1).OK(0)
			addSends(b, 11*sec, 13*sec, histories.Fail)
			b.At(40*sec).Send(2, 1, 2).OK(1)
		}, 0},
		{"unavailable for less than the budget", 10 * sec, func(b *histtest.Builder) {
			addSends(b, 10*sec, 14*sec, histories.Fail)
			addSends(b, 14*sec, 20*sec, histories.OK)
		}, 0},
		{"unavailable while a fault is active", 10 * sec, func(b *histtest.Builder) {
			b.Inject("partition:leader", "n1")
			addSends(b, 10*sec, 20*sec, histories.Fail)
			b.Heal("partition:leader", "n1")
			addSends(b, 24*sec, 30*sec, histories.OK)
		}, 0},
		{"not back within the budget after the heal", 10 * sec, func(b *histtest.Builder) {
			b.Inject("kill", "n1")
			addSends(b, 10*sec, 12*sec, histories.Fail)
			b.Heal("kill", "n1")
			addSends(b, 12*sec, 23*sec, histories.Fail)
		}, 1},
		{"never healed", 10 * sec, func(b *histtest.Builder) {
			b.Inject("kill", "n1")
			addSends(b, 10*sec, 30*sec, histories.Fail)
		}, 0},
		{"faults exempt only part of a long outage", 10 * sec, func(b *histtest.Builder) {
			for at := 10 * sec; at < 40*sec; at += 10 * sec { // a one-second fault every 10 s
				b.At(at).Inject("kill", "n1")
				b.At(at+sec).Heal("kill", "n1")
				addSends(b, at+sec+sec/10, at+10*sec, histories.Fail)
			}
		}, 1},
		{"back for a moment between faults", 10 * sec, func(b *histtest.Builder) {
			for at := 10 * sec; at < 40*sec; at += 10 * sec {
				b.At(at).Inject("kill", "n1")
				b.At(at+sec).Heal("kill", "n1")
				addSends(b, at+sec+sec/10, at+9*sec, histories.Fail)
				addSends(b, at+9*sec, at+10*sec, histories.OK)
			}
		}, 0},
		{"a partition that never works, beside one that does", 0, onePartitionFails, 1},
		{"its topic is deleted before the budget is over", 0, func(b *histtest.Builder) {
			onePartitionFails(b)
			b.Delete(3, "t", 1, 2).Done()
		}, 0},
		{"nothing works, and for less than the budget", 0, func(b *histtest.Builder) { addSends(b, 0, 3*sec, histories.Fail) }, 0},
		{"another fault is still active", 10 * sec, func(b *histtest.Builder) {
			b.Inject("slow:follower", "n2")
			b.Inject("kill", "n1")
			b.Heal("kill", "n1")
			addSends(b, 10*sec, 30*sec, histories.Fail)
			b.Heal("slow:follower", "n2")
		}, 0},
		{"a fault that needs no heal", 10 * sec, func(b *histtest.Builder) {
			b.Inject("promote", "n2")
			addSends(b, 10*sec, 21*sec, histories.Fail)
		}, 1},
		{"everything is healed at once", 10 * sec, func(b *histtest.Builder) {
			b.Inject("kill", "n1")
			b.Inject("kill", "n2")
			b.Heal("", "")
			addSends(b, 10*sec, 21*sec, histories.Fail)
		}, 1},
		{"too few attempts", 10 * sec, func(b *histtest.Builder) {
			addSends(b, 15*sec, 15*sec+900*time.Millisecond, histories.Fail)
			addSends(b, 20*sec, 21*sec, histories.OK)
		}, 0},
		{"too few attempts, of several messages each", 10 * sec, func(b *histtest.Builder) {
			for i := range int64(6) {
				b.At(15*sec+time.Duration(i)*sec/2).Batch(2, 0, 3*i+1, 3*i+2, 3*i+3).Fail()
			}
			addSends(b, 20*sec, 21*sec, histories.OK)
		}, 0},
		{"just enough attempts", 10 * sec, func(b *histtest.Builder) {
			addSends(b, 15*sec, 16*sec, histories.Fail)
			addSends(b, 20*sec, 21*sec, histories.OK)
		}, 1},
		{"the send that ends the outage is not a failed attempt", 10 * sec, func(b *histtest.Builder) {
			last := b.At(15*sec).Send(2, 0, 1)
			addSends(b, 15*sec+100*time.Millisecond, 16*sec, histories.Fail)
			b.At(20 * sec)
			last.Weak(1)
			addSends(b, 20*sec, 21*sec, histories.OK)
		}, 0},
		{"one partition unavailable, another available", 0, func(b *histtest.Builder) {
			for i := range int64(300) {
				b.At(time.Duration(i)*100*time.Millisecond).Send(1, 0, i).OK(i)
				p := b.Send(2, 1, 1000+i)
				if i < 100 {
					p.OK(i)
				} else {
					p.Fail()
				}
			}
		}, 1},
		{"sends only during a fault, but recovered", 0, func(b *histtest.Builder) {
			b.Inject("kill", "n1")
			addSends(b, sec, 3*sec, histories.OK)
			b.Heal("kill", "n1")
			b.Recovered("")
		}, 0},
		{"not recovered", 10 * sec, func(b *histtest.Builder) { b.Recovered("n1 is not caught up") }, 1},
		{"recovered", 10 * sec, func(b *histtest.Builder) { b.Recovered("") }, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := histtest.New()
			addSends(b, 0, tt.healthyFor, histories.OK)
			tt.build(b)
			res := availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), b.History())
			require.Len(t, res.Anomalies, tt.want, "%+v", res)
			for _, a := range res.Anomalies {
				require.Equal(t, checker.Stall, a.Class)
				require.NotEmpty(t, a.Witnesses)
			}
			want := checker.Valid
			if tt.want > 0 {
				want = checker.Invalid
			}
			require.Equal(t, want, res.Verdict, res.Reason)
		})
	}
}

// If Config.Exempt is set, only its periods exempt an outage, whichever faults were active.
func TestExemptPeriods(t *testing.T) {
	b := histtest.New()
	addSends(b, 0, 10*sec, histories.OK)
	b.At(10*sec).Inject("kill:follower", "n2")
	addSends(b, 10*sec+sec/10, 25*sec, histories.Fail)
	b.At(25*sec).Heal("kill:follower", "n2")
	addSends(b, 25*sec+sec/10, 30*sec, histories.OK)
	for name, c := range map[string]struct {
		excused func(int32) []availability.Span
		want    int
	}{
		"default exemptions": {nil, 0},
		"nothing":            {func(int32) []availability.Span { return nil }, 1},
		"all but 4 s, in pieces that overlap": {func(int32) []availability.Span {
			return []availability.Span{{From: int64(20 * sec), Until: int64(24 * sec)}, {From: int64(12 * sec), Until: int64(18 * sec)}, {From: int64(14 * sec), Until: int64(21 * sec)}}
		}, 0},
		"another partition": {func(part int32) []availability.Span {
			return []availability.Span{{From: 0, Until: int64(part) * int64(30*sec)}}
		}, 1},
	} {
		res := availability.New(availability.Config{Budget: 5 * sec, Exempt: c.excused}).Check(t.Context(), b.History())
		require.Len(t, res.Anomalies, c.want, name)
	}
}

// The clients run the workload again for the closing crash, but only the probes that follow it are retried.
func TestSendsAroundTheClosingCrashAreNoProbes(t *testing.T) {
	probe := func(b *histtest.Builder) {
		b.Send(9, 0, 77).OK(300)
		b.Poll(9, 0, 300).OK(301, histtest.Msgs(300, 77)...)
	}
	for name, c := range map[string]struct {
		afterLoad func(b *histtest.Builder)
		want      string
	}{
		"a partition that is not probed rejects a send": {afterLoad: func(b *histtest.Builder) {
			b.ClosingCrash("n1")
			b.Send(1, 1, 76).Fail()
			b.Recovered("")
			probe(b)
		}},
		"a topic is deleted during a send": {afterLoad: func(b *histtest.Builder) {
			b.ClosingCrash("n1")
			b.Create(2, "log-2", 1, 1).Done()
			send := b.Send(1, 1, 76)
			b.Delete(2, "log-2", 1, 1).Done()
			send.OK(0)
			b.Recovered("")
			probe(b)
		}},
		"a partition stops after it has restarted": {want: "although 1 message was sent", afterLoad: func(b *histtest.Builder) {
			b.ClosingCrash("n1")
			probe(b)
			b.Recovered("")
			b.Send(9, 0, 78).Fail()
		}},
		"a partition stops between the two rounds of probes": {want: "although 1 message was sent", afterLoad: func(b *histtest.Builder) {
			b.Did(histories.NewLoadNote(histories.Load{}))
			probe(b)
			b.Recovered("")
			b.Send(9, 0, 78).Fail()
		}},
		"the first round fails, and is the only one": {want: "although 1 message was sent", afterLoad: func(b *histtest.Builder) {
			b.Did(histories.NewLoadNote(histories.Load{}))
			b.Send(9, 0, 78).Fail()
			b.Recovered("")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := histtest.New()
			addSends(b, 0, 30*sec, histories.OK)
			c.afterLoad(b)
			found := availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), b.History()).Anomalies
			if c.want == "" {
				require.Empty(t, found)
				return
			}
			require.Len(t, found, 1)
			require.Equal(t, checker.Stall, found[0].Class)
			require.Contains(t, found[0].Explanation, c.want)
		})
	}
}

// A short load may end before a partition is ready. Any later acknowledgement shows that it works.
func TestPartitionThatFirstWorksAfterTheLoad(t *testing.T) {
	for outcome, stalls := range map[histories.Type]int{histories.OK: 0, histories.Fail: 1} {
		b := histtest.New()
		b.Send(2, 1, 1).OK(0)
		addSends(b, sec, 3*sec, histories.Fail)
		b.ClosingCrash("n1")
		addSends(b, 4*sec, 5*sec, outcome)
		b.Recovered("")
		res := availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), b.History())
		require.Len(t, res.Anomalies, stalls, outcome)
	}
}

// A probe that is sent after recovery must be fully acknowledged, and then be read.
func TestProbes(t *testing.T) {
	for _, c := range []struct {
		name     string
		probe    func(b *histtest.Builder)
		want     checker.Class
		wantText string
	}{
		{"acknowledged and read", func(b *histtest.Builder) {
			b.Send(9, 0, 77).OK(300)
			b.Poll(9, 0, 300).OK(301, histtest.Msgs(300, 77)...)
		}, "", ""},
		{"rejected at first", func(b *histtest.Builder) {
			b.Send(9, 0, 76).Fail()
			b.Send(9, 0, 77).OK(300)
			b.Poll(9, 0, 300).OK(301, histtest.Msgs(300, 77)...)
		}, "", ""},
		{"rejected to the end", func(b *histtest.Builder) {
			b.Send(9, 0, 76).Fail()
			b.Send(9, 0, 77).Fail()
		}, checker.Stall, "partition 0 acknowledged no writes, although 2 messages"},
		{"weakly acknowledged only", func(b *histtest.Builder) { b.Send(9, 0, 77).Weak(300) }, checker.Stall, "no writes with the configured guarantee (1 weakly)"},
		{"never read", func(b *histtest.Builder) {
			b.Send(9, 0, 77).OK(300)
			b.Poll(9, 0, 300).Fail()
		}, checker.Unseen, "no poll and no final read returned it"},
		{"returned only by the final read", func(b *histtest.Builder) {
			b.Send(9, 0, 77).OK(300)
			b.Poll(9, 0, 300).OK(301)
			b.At(38*sec).Poll(9, 0, 300).OK(301)
			b.Final(10, 0, 0).OK(1, histtest.Msgs(0, 77)...)
		}, checker.Unseen, "no poll returned it until 38.0"},
		{"read by the second poll", func(b *histtest.Builder) {
			b.Send(9, 0, 77).OK(300)
			b.Poll(9, 0, 300).OK(301)
			b.At(38*sec).Poll(9, 0, 300).OK(301, histtest.Msgs(300, 77)...)
		}, "", ""},
		{"interrupted", func(b *histtest.Builder) {
			b.Send(9, 0, 77).Fail()
			b.Did(histories.NewNote(histories.NoteInterrupted))
		}, "", ""},
	} {
		b := histtest.New()
		addSends(b, 0, 30*sec, histories.OK)
		b.At(31 * sec).Recovered("")
		c.probe(b)
		res := availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), b.History())
		if c.want == "" {
			require.Empty(t, res.Anomalies, c.name)
			continue
		}
		require.Len(t, res.Anomalies, 1, c.name)
		require.Equal(t, c.want, res.Anomalies[0].Class, c.name)
		require.Contains(t, res.Anomalies[0].Explanation, c.wantText, c.name)
		require.NotEmpty(t, res.Anomalies[0].Witnesses)
	}
}

func TestFiguresAndExplanation(t *testing.T) {
	b := histtest.New()
	addSends(b, 0, 10*sec, histories.OK)
	b.At(10*sec).Inject("kill", "n1")
	addSends(b, 10*sec+100*time.Millisecond, 18*sec, histories.Fail)
	b.At(18*sec).Heal("kill", "n1")
	addSends(b, 20*sec, 30*sec, histories.Fail)
	res := availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), b.History())
	require.Len(t, res.Anomalies, 1)
	require.Equal(t, "partition 0 acknowledged no writes from 9.901s to 29.9s, although 69 sends were attempted, and faults explain only 13.0s of the outage", res.Anomalies[0].Explanation)
	require.InDelta(t, 20_000-1, res.Figures["longest_gap_ms"], 2)
	require.InDelta(t, 11_900, res.Figures["longest_quiet_gap_ms"], 2)
}

func TestUnknownWithoutUsableSends(t *testing.T) {
	b := histtest.New()
	res := availability.New(availability.Config{Budget: sec}).Check(t.Context(), b.History())
	require.Equal(t, checker.Unknown, res.Verdict)
	require.Equal(t, "no send was attempted", res.Reason)

	b = histtest.New()
	b.Inject("kill", "n1")
	b.Send(1, 0, 10).Fail()
	res = availability.New(availability.Config{Budget: sec}).Check(t.Context(), b.History())
	require.Equal(t, checker.Unknown, res.Verdict)
	require.Contains(t, res.Reason, "outside faults")
}

// For 30 s, no send to the partition gets a response. That is a stall only if the sends expect one.
func TestAcksZeroSendsAreNotAttempts(t *testing.T) {
	for acks, stalls := range map[string]int{histories.AcksNone: 0, histories.AcksAll: 1} {
		b := histtest.New()
		b.Send(0, 0, 0).OK(0)
		for i := 1; i < 30; i++ {
			b.At(time.Duration(i)*time.Second).Send(i, 0, int64(i)).Info()
			b.History()[len(b.History())-1].Acks = acks
		}
		b.Send(0, 0, 30).OK(1)
		require.Len(t, availability.New(availability.Config{}).Check(t.Context(), b.History()).Anomalies, stalls, acks)
	}
}

// Sends that keep going to an isolated leader do not show that its successor is unavailable.
func TestSendsToStaleLeaderProveNoStall(t *testing.T) {
	for name, c := range map[string]struct {
		from, until                time.Duration // when n2 serves reads
		fault, faultNode, sendNode string
		stalls                     int
	}{
		"the successor serves soon":    {12 * sec, 30 * sec, "partition", "n1", "n1", 0},
		"the successor serves late":    {25 * sec, 30 * sec, "partition", "n1", "n1", 1},
		"the old leader is unknown":    {12 * sec, 30 * sec, "partition", "n2", "", 1},
		"the successor stops serving":  {12 * sec, 15 * sec, "partition", "n1", "n1", 1},
		"followers serve reads too":    {0, 30 * sec, "partition", "n1", "n1", 1},
		"the successor gets the sends": {12 * sec, 30 * sec, "partition", "n1", "n2", 1},
		"the leaders are connected":    {12 * sec, 30 * sec, "partition", "n3", "n1", 1},
		"the old leader is dead":       {12 * sec, 30 * sec, "kill", "n1", "n1", 1},
	} {
		b := histtest.New()
		for at := time.Duration(0); at < 30*sec; at += sec / 10 {
			send := b.At(at).Send(1, 0, int64(at))
			if at < 10*sec && c.sendNode == "" {
				send.OK(int64(at))
			} else if at < 10*sec {
				send.On("n1").OK(int64(at))
			} else {
				send.On(c.sendNode).Fail()
			}
			if at == 10*sec {
				b.Did(histories.NewInject(c.fault, histories.Event{Strike: 1, Harm: histories.HarmNone}, c.faultNode))
			}
			if at >= c.from && at < c.until {
				b.Poll(2, 0, 0).On("n2").OK(0)
			}
		}
		heal := histories.NewHeal(c.fault, 1, c.faultNode)
		heal.Effect, heal.Event.Apart = "seen", &histories.Apart{From: int64(10 * sec), To: int64(30 * sec)}
		b.At(30 * sec).Did(heal)
		cfg := availability.Config{Budget: 5 * sec, Exempt: func(int32) []availability.Span { return nil }}
		require.Len(t, availability.New(cfg).Check(t.Context(), b.History()).Anomalies, c.stalls, name)
	}
}

// With many clients and a light load, every send after a failover may be its client's first.
func TestStaleMetadataProvesNoStall(t *testing.T) {
	for name, c := range map[string]struct {
		clients, stalls int
		code            histories.Code
		nextLeader      string
	}{
		"each client is redirected once": {40, 0, "NOT_LEADER_FOR_PARTITION", "n2"},
		"clients are redirected again":   {10, 1, "NOT_LEADER_FOR_PARTITION", "n2"},
		"the leader did not change":      {40, 1, "NOT_LEADER_FOR_PARTITION", "n1"},
		"no leader follows":              {40, 1, "NOT_LEADER_FOR_PARTITION", ""},
		"another error":                  {40, 1, histories.CodeStorageError, "n2"},
	} {
		b := histtest.New()
		b.Send(0, 0, 100).On("n1").OK(0)
		for i := range 20 {
			b.At(time.Duration(i+1)*sec).Send(i%c.clients, 0, int64(i)).On("n1").Rejected(c.code)
		}
		if c.nextLeader != "" {
			b.Send(0, 0, 101).On(c.nextLeader).OK(1)
		}
		require.Len(t, availability.New(availability.Config{Budget: 5 * sec}).Check(t.Context(), b.History()).Anomalies, c.stalls, name)
	}
}

func TestFewSendsThatWaitAreEvidence(t *testing.T) {
	noExemptions := func(int32) []availability.Span { return nil }
	for name, c := range map[string]struct {
		wait    time.Duration // of each of three sends, which are 5 s apart
		isFault bool
		exempt  func(int32) []availability.Span
		want    checker.Verdict
	}{
		"they wait for longer than the budget":    {wait: 4 * sec, want: checker.Invalid},
		"they fail at once":                       {wait: sec / 10, want: checker.Valid},
		"they wait during an exempt fault":        {wait: 4 * sec, isFault: true, want: checker.Valid},
		"they may wait for the node with a fault": {wait: 4 * sec, isFault: true, exempt: noExemptions, want: checker.Unknown},
	} {
		b := histtest.New()
		addSends(b, 0, 5*sec, histories.OK)
		if c.isFault {
			b.Inject("pause", "n1")
		}
		for at := 5 * sec; at < 20*sec; at += 5 * sec {
			send := b.At(at).Send(int(at/sec), 0, int64(at))
			b.At(at + c.wait)
			send.Info()
		}
		if c.isFault {
			b.Heal("pause", "n1")
		}
		addSends(b, 20*sec, 22*sec, histories.OK)
		r := availability.New(availability.Config{Budget: 10 * sec, Exempt: c.exempt}).Check(t.Context(), b.History())
		require.Equal(t, c.want, r.Verdict, "%s: %s", name, r.Reason)
	}
}

func TestUnsentWritesAreNoAttempts(t *testing.T) {
	for code, stalls := range map[histories.Code]int{histories.CodeOther: 1, histories.CodeNotSent: 0} {
		b := histtest.New()
		addSends(b, 0, 5*sec, histories.OK)
		for at := 5 * sec; at < 20*sec; at += sec {
			b.At(at).Send(1, 0, int64(at)).Rejected(code)
		}
		addSends(b, 20*sec, 22*sec, histories.OK)
		require.Len(t, availability.New(availability.Config{Budget: 10 * sec}).Check(t.Context(), b.History()).Anomalies, stalls, code)
	}
}
