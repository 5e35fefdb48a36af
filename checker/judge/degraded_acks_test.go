package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// degradedHistory returns a two-node history in which n1 loses its disk, and n2, which has only the
// first message, is promoted safely. acks gives the acknowledgement levels of the other messages.
func degradedHistory(acks ...string) *historyBuilder {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	b.send(histories.OK, 10, 0)
	for i, level := range acks {
		b.send(histories.OK, 11+int64(i), 1+int64(i))
		b.h[len(b.h)-1].Acks = level
	}
	b.nemesis(histories.Inject, "wipe:leader", "n1", "")
	b.nemesis(histories.Note, histories.NotePromote, "n2", promotionText(histories.Promote{Epoch: 2, Safe: true}))
	b.nemesis(histories.Heal, "wipe:leader", "n1", "wiped")
	b.nemesis(histories.Note, histories.NoteCaughtUp, "n1", "")
	b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	for i, node := range []string{"n2", "n1", "n2"} {
		b.read([]string{histories.Final, histories.Scan, histories.Scan}[i], node, 1000+i, 10)
	}
	return b
}

func TestLossRulingDependsOnEachMessagesAck(t *testing.T) {
	const alone, full = histories.AcksAlone, ""
	for _, c := range []struct {
		name      string
		onTimeout string
		acks      []string
		want      int
	}{
		{"all lost messages were acknowledged by the leader alone", promise.Degrade, []string{alone, alone}, judge.ExitPermitted},
		{"one lost message was fully acknowledged", promise.Degrade, []string{alone, full}, judge.ExitInvalid},
		{"every lost message was fully acknowledged", promise.Degrade, []string{full}, judge.ExitInvalid},
		{"the configuration does not allow degraded acknowledgements", promise.Weak, []string{alone}, judge.ExitInvalid},
	} {
		cfg := promise.Default(promise.MasterSlave, 2)
		cfg.Replication, cfg.Flush, cfg.OnTimeout = promise.Sync, promise.Sync, c.onTimeout
		b := degradedHistory(c.acks...)
		got := ignoringCoverage(judgeWith(judge.Input{History: b.h, Promise: cfg.Promise()}, delivery.New()))
		require.Equal(t, c.want, got.Exit, "%s: %v", c.name, got.Anomalies)
	}
}

// A degraded leader may lose a message's first attempt, so that the retry is stored at another
// offset. But if the final log has both copies, nothing was lost: the new leader failed to
// deduplicate the retry.
func TestDuplicateStoredAfterPromotionIsForbidden(t *testing.T) {
	for _, onTimeout := range []string{promise.Weak, promise.Degrade} {
		for _, retries := range []int{0, 3} {
			b := &historyBuilder{}
			b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
			b.send(histories.OK, 10, 0)
			b.nemesis(histories.Inject, "kill:leader", "n1", "")
			b.nemesis(histories.Note, histories.NotePromote, "n2", promotionText(histories.Promote{Epoch: 2, Safe: true}))
			b.send(histories.OK, 11, 2) // its first attempt is at offset 1
			b.nemesis(histories.Heal, "kill:leader", "n1", "killed")
			b.nemesis(histories.Note, histories.NoteCaughtUp, "n1", "")
			b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
			b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
			for i, node := range []string{"n2", "n1", "n2"} {
				b.read([]string{histories.Final, histories.Scan, histories.Scan}[i], node, 1000+i, 10, 11, 11)
			}
			cfg := promise.Default(promise.MasterSlave, 2)
			cfg.Replication, cfg.Flush, cfg.OnTimeout, cfg.Retries, cfg.Resends = promise.Sync, promise.Sync, onTimeout, retries, true
			got := ignoringCoverage(judgeWith(judge.Input{History: b.h, Promise: cfg.Promise()}, delivery.New()))
			require.Equal(t, judge.ExitInvalid, got.Exit, "on-timeout=%s retries=%d: %+v", onTimeout, retries, got.Anomalies)
		}
	}
}
