package cause_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestSkipNeedsAMessageThatWasInTheLog(t *testing.T) {
	skip := func(r *raftRun) {
		r.At(seconds(3)).Poll(2, 0, 0).On("n1").OK(3, histories.Message{Offset: 0, Value: 1}, histories.Message{Offset: 2, Value: 3})
	}
	pending := func(meanwhile func(*raftRun)) func(*raftRun) {
		return func(r *raftRun) {
			send := r.At(seconds(2)).Send(1, 0, 2).On("n1")
			skip(r)
			meanwhile(r)
			r.At(seconds(6))
			send.OK(1)
		}
	}
	kill := func(r *raftRun) { r.inject(4, "kill", raftNodes...)(5) }
	for name, c := range map[string]struct {
		build       func(*raftRun)
		cause, inID string
	}{
		"acknowledged before the read": {func(r *raftRun) {
			r.write(2, "n1", 2)
			skip(r)
			kill(r)
		}, cause.SkippedByReader, cause.SkippedByReader},
		"acknowledged after the read":  {pending(func(*raftRun) {}), cause.SkippedByReader, cause.SkippedByReader},
		"acknowledged after a restart": {pending(kill), cause.NotKnown, cause.SkippedByReader},
		"read before a restart": {pending(func(r *raftRun) {
			r.At(seconds(3.5)).Poll(3, 0, 0).On("n1").OK(3, histtest.Msgs(0, 1, 2, 3)...)
			kill(r)
		}), cause.SkippedByReader, cause.SkippedByReader},
		"sent after the read": {func(r *raftRun) {
			skip(r)
			r.write(6, "n1", 2)
		}, cause.NotKnown, cause.NotKnown},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRaftRun(true)
			r.At(seconds(1.5)).Send(4, 0, 3).On("n1").Info()
			c.build(r)
			r.At(seconds(20)).Recovered("")
			r.Whole(0, 1, 2, 3)
			run := recorded.Of(r.History())
			rules := func(contract.Terms) judge.Rules { return judge.Rules{Checkers: []checker.Checker{order.New()}} }
			j := judge.Judge(t.Context(), judge.Input{History: run, Promise: r.promise, Rules: rules})
			analysis := cause.Analyze(t.Context(), run, &j, cause.System{})
			require.Len(t, analysis.Incidents, 1)
			require.Equal(t, checker.PollSkip, analysis.Incidents[0].Class)
			require.Equal(t, c.cause, analysis.Incidents[0].Cause.Name)
			if analysis.ByEvent != nil {
				analysis = *analysis.ByEvent
			}
			require.Equal(t, c.inID, analysis.Incidents[0].Cause.Name, "group IDs derive from this")
		})
	}
}

// withoutEpochs makes a run's samples name only the leader.
func withoutEpochs(build func(*raftRun)) func(*raftRun) {
	return func(r *raftRun) {
		build(r)
		for _, op := range r.History() {
			if op.Event != nil && len(op.Event.Observations) > 0 {
				op.Event.Observations[0].Epoch = nil
			}
		}
	}
}

func TestStaleReadsOfBackups(t *testing.T) {
	const unknown = "could not be determined"
	acknowledged := func(then func(*raftRun)) func(*raftRun) {
		return withoutEpochs(func(r *raftRun) {
			r.write(2, "n1", 2)
			r.read(2.1, "n2", 1)
			then(r)
		})
	}
	firstSampled := func(leader string) func(*raftRun) {
		return acknowledged(func(r *raftRun) {
			first := slices.IndexFunc(r.History(), func(op histories.Op) bool { return op.Event != nil && op.Event.Observations != nil })
			r.History()[first].Event.Observations[0].Leader = ""
			r.sample(3, leader, 1)
		})
	}
	// n2 is partitioned, and n3 serves a write that then times out.
	timedOut := func(reader string) func(*raftRun) {
		return func(r *raftRun) {
			heal := r.inject(2, "partition", "n2")
			write := r.At(seconds(2.5)).Put
			if r.isLog {
				write = func(process int, _, value int64) *histtest.Pending { return r.Send(process, 0, value) }
			}
			pending := write(1, 1, 2).On("n1")
			r.written = append(r.written, 2)
			r.read(3, "n3", 2)
			r.read(4, reader, 1)
			r.At(seconds(5))
			pending.Info()
			heal(6)
			r.sample(7, "n1", 1)
		}
	}
	const served = "after n2 was partitioned at 2.0 s, n2 served it as a follower at 4.0 s, before it had caught up. " +
		"The read at 4.0 s missed value 2, which a read from n3 had shown at 3.0 s."
	for name, c := range map[string]raftCase{
		"a fixed primary": {acknowledged(func(r *raftRun) { r.sample(3, "n1", 1) }), cause.LaggingReplica, "n2",
			"n2 served it as a follower at 2.1 s, before it had caught up. The read at 2.1 s missed value 2, which n1 had acknowledged"},
		"before the first sample": {firstSampled("n1"), cause.LaggingReplica, "n2", "n2 served it as a follower"},
		"the reader leads first":  {firstSampled("n2"), cause.NotKnown, "n2", unknown},
		"no later sample":         {acknowledged(func(*raftRun) {}), cause.NotKnown, "n2", unknown},
		"another leader next":     {acknowledged(func(r *raftRun) { r.sample(3, "n2", 2) }), cause.NotKnown, "n2", unknown},
		"a primary that may have been deposed": {withoutEpochs(func(r *raftRun) {
			r.write(2, "n1", 2)
			r.inject(2.2, "pause", "n1")(2.8)
			r.read(2.9, "n2", 1)
			r.sample(3, "n1", 1)
		}), cause.NotKnown, "n2", unknown},
		"a restarted primary was not elected": {withoutEpochs(func(r *raftRun) {
			r.write(2, "n1", 2)
			r.inject(3, "kill", "n1")(4)
			r.read(5, "n1", 1)
		}), cause.LaggingReplica, "n1", "before it had caught up. The read"},
		"a write that timed out":                {timedOut("n2"), cause.LaggingReplica, "n2", served},
		"a write that timed out without epochs": {withoutEpochs(timedOut("n2")), cause.LaggingReplica, "n2", served},
		"the primary does not lag":              {withoutEpochs(timedOut("n1")), cause.NotKnown, "n1", unknown},
	} {
		t.Run(name+"/register", func(t *testing.T) { c.check(t, false, checker.StaleRead, 2) })
		t.Run(name+"/log", func(t *testing.T) { c.check(t, true, checker.StaleRead, 2) })
	}
}

func TestUnexplainedLossMentionsTheWritersCrash(t *testing.T) {
	for ackedAt, want := range map[float64]string{
		2:    "at 2.0 s n1 acknowledged message 2 at offset 1 of partition 0; at 3.0 s n1 was killed; at 5.0 s n1 ",
		3.05: "at 3.1 s n1 acknowledged message 2 at offset 1 of partition 0; n1 was killed (the fault began at 3.0 s); at 5.0 s n1 ",
	} {
		r := newRaftRun(true)
		if ackedAt < 3 {
			r.write(ackedAt, "n1", 2)
		}
		heal := r.inject(3, "kill", raftNodes...)
		if ackedAt > 3 {
			r.write(ackedAt, "n1", 2)
		}
		heal(4)
		r.written = r.written[:1]
		r.write(5, "n1", 3)
		c := r.analyze(t, 3).Incidents[0].Cause
		require.Equal(t, cause.NotKnown, c.Name, "a kill destroys no data")
		require.Contains(t, c.Text, want)
	}
}
