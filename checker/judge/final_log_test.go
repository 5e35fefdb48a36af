package judge_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
)

// allCheckers returns the rules with all log checkers, configured for the given guarantees.
func allCheckers(t contract.Terms) judge.Rules {
	r := logRules(
		delivery.New(), order.New(), replicas.New(replicas.Config{Copies: t.Copies}), linear.New(linear.Config{ReadsUnderLoad: t.LinearReads, Counts: t.Linear}),
		availability.New(availability.Config{Budget: 10 * time.Second}),
	)
	return r(t)
}

// lossyGuarantee returns a guarantee that always allows lost-write, and nothing else.
func lossyGuarantee() contract.Promise {
	return contract.Promise{Groups: 1, Permitted: func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.LostWrite, "losses are allowed", contract.Always())
	}}
}

// finalChunk adds one response of a final read of partition 0, with the high watermark hw.
func (b *historyBuilder) finalChunk(process int, hw int64, values ...int64) {
	b.read(histories.Final, "n2", process, values...)
	b.h[len(b.h)-1].HW = hw
}

// partialReadHistory returns a history with messages 10, 11 and 12 at offsets 0 to 2. A client
// reads all three, and then 11 and 12 are lost. An incomplete final read still sees 11, and the
// complete one returns only 10.
func partialReadHistory() *historyBuilder {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	for i := range int64(3) {
		b.send(histories.OK, 10+i, i)
	}
	b.read(histories.Poll, "n1", 500, 10, 11, 12)
	b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	b.finalChunk(1000, 3, 10, 11)
	b.h[len(b.h)-1].Node = "n1"
	b.finalChunk(1001, 1, 10)
	b.read(histories.Scan, "n1", 1002, 10)
	b.read(histories.Scan, "n2", 1003, 10)
	return b
}

// The same final log contents determine both which messages are lost and which consequences are
// allowed. A message that only an incomplete final read returned is not part of them.
func TestCheckersAndExemptionsUseSameFinalLog(t *testing.T) {
	got := judge.Judge(t.Context(), judge.Input{History: partialReadHistory().h, Promise: lossyGuarantee(), Rules: allCheckers})
	lost, rolledBack := make(map[int64]bool), make(map[int64]bool)
	for _, a := range got.Report.Anomalies() {
		why, permitted, doubtful := got.Exemption(&a)
		require.True(t, permitted && !doubtful, "%s of %v: %s", a.Class, a.Values, a.Explanation)
		require.Contains(t, why.String(), "losses are allowed")
		for _, v := range a.Values {
			lost[v] = lost[v] || a.Class == checker.LostWrite
			rolledBack[v] = rolledBack[v] || a.Class == checker.RolledBackRead
		}
	}
	require.Equal(t, map[int64]bool{11: true, 12: true}, lost)
	require.Equal(t, lost, rolledBack)
	require.Equal(t, judge.ExitPermitted, got.Exit)

	// Without the complete read, the final log is unknown and no anomaly is reported.
	b := partialReadHistory()
	b.h = slices.DeleteFunc(b.h, func(op histories.Op) bool { return op.Process == 1001 || op.F == histories.Scan })
	got = judge.Judge(t.Context(), judge.Input{History: b.renumbered(), Promise: lossyGuarantee(), Rules: allCheckers})
	require.Equal(t, judge.ExitUnknown, got.Exit)
	require.Empty(t, got.Anomalies)
	require.Contains(t, got.Unknown, "no final read of partition 0")
	require.Contains(t, got.Reasons, judge.ReasonMissingEvidence)
}

// A leader without enough followers keeps an old high watermark. The records above it are not lost.
// But the leader's response is stale, unless the guarantee allows that during a fault.
func TestStaleHighWatermarkInFinalRead(t *testing.T) {
	for name, c := range map[string]struct {
		healthy, fresh bool
		final, log     []int64
		want           []checker.Class
	}{
		"nothing is lost":          {final: []int64{10}, log: []int64{10, 11, 12}},
		"fresh reads are required": {fresh: true, final: []int64{10}, log: []int64{10, 11, 12}, want: []checker.Class{checker.Nonlinearizable}},
		"one is lost":              {final: []int64{10}, log: []int64{10, 11}, want: []checker.Class{checker.RolledBackRead}},
		"two are lost":             {final: []int64{10}, log: []int64{10, 13}, want: []checker.Class{checker.LostWrite, checker.RolledBackRead}},
		"the cluster is healthy":   {healthy: true, final: []int64{10}, log: []int64{10, 11, 12}, want: []checker.Class{checker.Unseen, checker.RolledBackRead, checker.Nonlinearizable}},
	} {
		b := &historyBuilder{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
		b.send(histories.OK, 10, 0)
		b.send(histories.OK, 11, 1)
		b.send(histories.Info, 12, histories.Unset)
		b.send(histories.Info, 13, histories.Unset)
		b.nemesis(histories.Inject, "kill", "n2", "")
		b.read(histories.Poll, "n1", 500, 10, 11, 12)
		b.nemesis(histories.Heal, "kill", "n2", "n2 killed")
		healed := b.h[len(b.h)-1].Time
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		if !c.healthy {
			b.setLastError("n2 does not answer")
		}
		b.nemesis(histories.Note, histories.NoteLeader, "n1", "")
		b.read(histories.Final, "n1", 1000, c.final...)
		b.read(histories.Scan, "n1", 1001, c.log...)
		reads := linear.Config{ReadsUnderLoad: true, Counts: func(_ int32, call, _ int64) bool { return c.fresh || call > healed }}
		report := checker.Run(t.Context(), b.h, delivery.New(), replicas.New(replicas.Config{}), linear.New(reads))
		var got []checker.Class
		for _, a := range report.Anomalies() {
			if !slices.Contains(got, a.Class) {
				got = append(got, a.Class)
			}
		}
		require.ElementsMatch(t, c.want, got, name)
		require.Empty(t, report.Reasons(), name)
	}
}

// A retry stores a message twice, and the acknowledged copy is later lost. The other copy was read
// before that loss, when there was no anomaly yet.
func TestAcknowledgedCopyIsLostLater(t *testing.T) {
	for resends, want := range map[bool]int{true: judge.ExitPermitted, false: judge.ExitInvalid} {
		b := &historyBuilder{}
		b.send(histories.OK, 10, 1)
		b.read(histories.Poll, "n1", 500, 10)
		b.nemesis(histories.Inject, "wipe", "n1", "")
		lost := contract.Permit{Class: checker.LostWrite, From: b.h[len(b.h)-1].Time, Until: histories.Never}
		b.nemesis(histories.Heal, "wipe", "n1", "wiped")
		b.read(histories.Final, "n2", 1000, 10)
		p := contract.Promise{Groups: 1, Resends: resends, Permitted: func(contract.Facts) []contract.Permit { return []contract.Permit{lost} }}
		got := ignoringCoverage(judge.Judge(t.Context(), judge.Input{History: b.h, Promise: p, Rules: logRules(delivery.New()), NoScans: true}))
		require.Equal(t, want, got.Exit, "%+v", got.Anomalies)
		require.Equal(t, checker.InconsistentOffsets, got.Anomalies[0].Class)
	}
}

// renumbered returns the history with consecutive indexes, for use after ops were removed.
func (b *historyBuilder) renumbered() histories.History {
	for i := range b.h {
		b.h[i].Index = int64(i)
	}
	return b.h
}
