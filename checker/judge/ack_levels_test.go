package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// When producers use different acks settings, each message has the guarantee of its own setting.
func TestEachAckLevelHasItsOwnGuarantee(t *testing.T) {
	cfg, err := promise.Parse(promise.MasterSlave, 2, map[string]string{"replication": "sync", "flush": "sync", "acks": "ladder"})
	require.NoError(t, err)
	for _, c := range []struct {
		name string
		acks []string
		want int
	}{
		{"acks=1 may be lost with the leader", []string{histories.AcksLeader}, judge.ExitPermitted},
		{"acks=all must not be lost", []string{histories.AcksAll}, judge.ExitInvalid},
		{"acks=1 followed by acks=all must not be lost", []string{histories.AcksLeader, histories.AcksAll}, judge.ExitInvalid},
	} {
		got := ignoringCoverage(judgeWith(judge.Input{History: degradedHistory(c.acks...).h, Promise: cfg.Promise()}, delivery.New()))
		require.Equal(t, c.want, got.Exit, "%s: %v", c.name, got.Anomalies)
	}
}

func TestStatsByAckLevel(t *testing.T) {
	b := degradedHistory(histories.AcksLeader, histories.AcksAlone, histories.AcksNone, histories.AcksAll)
	for i := range b.h { // a send with acks=0 is never acknowledged
		if op := &b.h[i]; op.Acks == histories.AcksNone {
			op.Type, op.Offset = histories.Info, histories.Unset
		}
	}
	got := judgeWith(judge.Input{History: b.h}, delivery.New())
	require.Equal(t, []judge.AckLevel{
		{Acks: "all", Sent: 2, Acknowledged: 2, Lost: 1, P50US: 1000, P99US: 1000},
		{Acks: "alone", Sent: 1, Acknowledged: 1, Lost: 1, P50US: 1000, P99US: 1000},
		{Acks: "1", Sent: 1, Acknowledged: 1, Lost: 1, P50US: 1000, P99US: 1000},
		{Acks: "0", Sent: 1, Gone: 1},
	}, got.AckLevels)
	require.Nil(t, judgeWith(judge.Input{History: validHistory().h}, delivery.New()).AckLevels, "all producers use the same acks setting")
}

func TestStatsByAckLevelCountTheLossesOfTheClosingCrash(t *testing.T) {
	b := histtest.New()
	b.Did(histories.NewLoadNote(histories.Load{}))
	b.Send(1, 0, 10).OK(0)
	b.ClosingCrash("n1")
	b.Recovered("")
	b.Whole(0)
	h := b.History()
	h[1].Acks, h[2].Acks = histories.AcksLeader, histories.AcksLeader
	got := judgeWith(judge.Input{History: h}, delivery.New())
	require.Equal(t, []judge.AckLevel{{Acks: "1", Sent: 1, Acknowledged: 1, Lost: 1}}, got.AckLevels)
}
