package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// A cluster that did not recover is exempt only if every member that stays down was damaged and
// reports that damage. The notes use the wording of older histories.
func TestStallIsTiedToTheDamagedNode(t *testing.T) {
	const corrupt = " does not answer (could not start: node 1: open log: commit log is corrupt: file 0.seg; restore it)"
	for note, want := range map[string]bool{
		"not well after 1m0s: group 0: n1" + corrupt: true,
		"not well after 1m0s: group 0: nobody leads; group 0: n1" + corrupt + "; group 0: n2 (follower) is not caught up": true,
		"not well after 1m0s: group 0: n2" + corrupt:                                                          false,
		"not well after 1m0s: group 0: n1" + corrupt + "; group 0: n2" + corrupt:                              false,
		"not well after 1m0s: group 0: n1" + corrupt + "; group 1: nobody leads":                              false,
		"not well after 1m0s: group 0: n1 does not answer (killed)":                                           false,
		"not well after 1m0s: group 0: nobody leads":                                                          true,
		"not well after 1m0s: group 1: n3 (follower) has not caught up (its leader n4 has not heard from it)": false,
		"not well after 1m0s: group 1: nobody leads":                                                          false,
	} {
		b := &historyBuilder{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
		b.nemesis(histories.Note, histories.NoteGroup, "n3,n4", "led by n3 at epoch 1")
		b.h[1].Part = 1
		b.nemesis(histories.Inject, "corrupt:leader", "n1", "")
		b.nemesis(histories.Heal, "corrupt:leader", "n1", "a bit flipped")
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		last := len(b.h) - 1
		b.h[last].Err = note
		cfg := promise.Default(promise.MasterSlave, 2)
		cfg.Groups = 2
		a := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(last)}, Explanation: "x"}
		require.Equal(t, want, isPermitted(b.h, &cfg, a), note)
	}
}

// A follower with a corrupt log may be up but unable to replicate. An intact follower must catch
// up.
func TestDamagedFollowerMayLag(t *testing.T) {
	for _, c := range []struct {
		corrupted, lagging string
		want               bool
	}{{"n2", "n2", true}, {"n3", "n2", false}} {
		b := &historyBuilder{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
		b.nemesis(histories.Inject, "corrupt:follower", c.corrupted, "")
		b.nemesis(histories.Heal, "corrupt:follower", c.corrupted, "a bit flipped")
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		last := len(b.h) - 1
		b.h[last].Err = "not well after 1m0s: group 0: " + c.lagging + " (follower) has not caught up (its leader n1 has not heard from it)"
		cfg := promise.Default(promise.MasterSlave, 3)
		a := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(last)}, Explanation: "x"}
		require.Equal(t, c.want, isPermitted(b.h, &cfg, a), c.corrupted)
	}
}

// A node's error message is used only if the run recorded no cause.
func TestRecordedCauseOverridesErrorText(t *testing.T) {
	for _, c := range []struct {
		cause   histories.Cause
		errText string
		want    bool
	}{
		{histories.CauseCorrupt, "bad checksum", true},
		{histories.CauseOther, "cannot open the directory corrupt-1", false},
		{histories.CauseDisk, "the log is corrupt", false},
		{"", "the log is corrupt", true},
		{"", "bad checksum", false},
	} {
		b := &historyBuilder{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
		b.nemesis(histories.Inject, "corrupt:follower", "n2", "")
		b.nemesis(histories.Heal, "corrupt:follower", "n2", "a bit flipped")
		down := histories.NewNote(histories.NoteAway, "n2")
		down.Err, down.Event = c.errText, &histories.Event{Cause: c.cause}
		b.add(down)
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		last := len(b.h) - 1
		b.h[last].Err = "not well"
		cfg := promise.Default(promise.MasterSlave, 3)
		a := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(last)}, Explanation: "x"}
		require.Equal(t, c.want, isPermitted(b.h, &cfg, a), "%+v", c)
	}
}

// With flush=async, a power loss may destroy a new topic. Only a sample of the flushed offsets shows that it was new.
func TestStallAfterPowerLossNeedsAnUnflushedTopic(t *testing.T) {
	const allowed, unspecified, forbidden = "allowed", "unspecified", "forbidden"
	type offsets = map[int32]int64
	for name, c := range map[string]struct {
		flushed       offsets        // the stall is in partition 0
		before, after histories.Code // the errors of sends before and after the power loss
		topicReturns  bool
		recoveryFails bool
		want          string
	}{
		"the partition was not flushed":             {flushed: offsets{0: 0}, after: histories.CodeUnknownTopicID, want: allowed},
		"the partition was flushed":                 {flushed: offsets{0: 5}, after: histories.CodeUnknownTopicID, want: forbidden},
		"only another one was not flushed":          {flushed: offsets{0: 5, 1: 0}, want: forbidden},
		"only another one was sampled":              {flushed: offsets{1: 0}, want: forbidden},
		"not in the sample, and missing":            {flushed: offsets{1: 0}, after: histories.CodeUnknownTopicID, want: unspecified},
		"no sample, and the topic is missing":       {after: histories.CodeUnknownTopic, want: unspecified},
		"no sample, and another error":              {want: forbidden},
		"no sample, and the topic returned":         {after: histories.CodeUnknownTopic, topicReturns: true, want: forbidden},
		"no sample, and it was missing before":      {before: histories.CodeUnknownTopic, want: forbidden},
		"no recovery, and the topic is missing":     {after: histories.CodeUnknownTopic, recoveryFails: true, want: unspecified},
		"no recovery, and another error":            {recoveryFails: true, want: forbidden},
		"no recovery, and a flushed one is missing": {flushed: offsets{0: 5}, after: histories.CodeUnknownTopic, recoveryFails: true, want: forbidden},
		"no recovery, and another was not flushed":  {flushed: offsets{0: 5, 1: 0}, after: histories.CodeUnknownTopic, recoveryFails: true, want: allowed},
	} {
		b := &historyBuilder{}
		reject := func(value int64, code histories.Code) {
			b.op(histories.Fail, int(value), histories.Send, func(op *histories.Op) { op.Value, op.Err, op.Code = value, "rejected", code })
		}
		powerLoss := &histories.Event{Strike: 1, Harm: histories.HarmUnsynced}
		for part, offset := range c.flushed {
			powerLoss.Held = append(powerLoss.Held, histories.Held{Node: "n1", Part: part, Flushed: offset, Committed: 9, End: 9})
		}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
		reject(1, c.before)
		b.nemesis(histories.Inject, "power:leader", "n1", "")
		b.h[len(b.h)-1].Event = powerLoss
		b.nemesis(histories.Heal, "power:leader", "n1", "n1 lost power")
		reject(2, c.after)
		if c.topicReturns {
			b.send(histories.OK, 3, 0)
		}
		reject(4, histories.CodeOther) // a client that knows that its topic was replaced sends no request
		stall := checker.Anomaly{Class: checker.Stall, Explanation: "x"}
		if c.recoveryFails {
			b.nemesis(histories.Note, histories.NoteRecovery, "", "")
			b.setLastError("not well after 1m0s: group 0: nobody leads")
			stall.Part = -1
		}
		stall.Witnesses = []int64{int64(len(b.h) - 1)}
		b.send(histories.OK, 5, 1) // after the harness has created the topic again

		for _, mode := range []string{promise.DLedger, promise.MasterSlave} {
			cfg := promise.Default(mode, 3)
			cfg.Flush = promise.Async
			in := judge.Input{History: b.h, Promise: cfg.Promise()}
			got := judgeWith(in, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{stall}}).Anomalies[0]
			require.EqualValues(t, c.want, judge.RulingOf(got.Permitted, got.Doubtful), "%s: %s", mode, name)
		}
	}
}
