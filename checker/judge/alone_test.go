package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// degraded is a history of two nodes in which n1 loses its disk, and n2, which has the first
// message only, is promoted safely. The others were acknowledged as acks says.
func degraded(acks ...string) *book {
	b := &book{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	b.send(histories.OK, 10, 0)
	for i, how := range acks {
		b.send(histories.OK, 11+int64(i), 1+int64(i))
		b.h[len(b.h)-1].Acks = how
	}
	b.nemesis(histories.Inject, "wipe:leader", "n1", "")
	b.nemesis(histories.Note, histories.NotePromote, "n2", promoteText(histories.Promote{Epoch: 2, Safe: true}))
	b.nemesis(histories.Heal, "wipe:leader", "n1", "wiped")
	b.nemesis(histories.Note, histories.NoteCaughtUp, "n1", "")
	b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	for i, node := range []string{"n2", "n1", "n2"} {
		b.read([]string{histories.Final, histories.Scan, histories.Scan}[i], node, 1000+i, 10)
	}
	return b
}

// Each message is judged by its own acknowledgement.
func TestEachMessageByItsAcknowledgement(t *testing.T) {
	const alone, full = histories.AcksAlone, ""
	for _, c := range []struct {
		what      string
		onTimeout string
		acks      []string
		want      int
	}{
		{"all lost messages were acknowledged alone", promise.Degrade, []string{alone, alone}, judge.ExitPermitted},
		{"one was not", promise.Degrade, []string{alone, full}, judge.ExitInvalid},
		{"none was", promise.Degrade, []string{full}, judge.ExitInvalid},
		{"the configuration permits it to no leader", promise.Weak, []string{alone}, judge.ExitInvalid},
	} {
		cfg := promise.Default(promise.MasterSlave, 2)
		cfg.Replication, cfg.Flush, cfg.OnTimeout = promise.Sync, promise.Sync, c.onTimeout
		b := degraded(c.acks...)
		got := judged(judge.Input{History: b.h, Promise: cfg.Promise()}, delivery.New())
		require.Equal(t, c.want, got.Exit, "%s: %v", c.what, got.Anomalies)
	}
}

// A leader that may be degraded may lose the first attempt of a message, so that the next one is
// stored elsewhere. A message that is there twice in the end was not lost: who leads now has
// forgotten what its producer had sent.
func TestStoredTwiceAfterAPromote(t *testing.T) {
	for _, onTimeout := range []string{promise.Weak, promise.Degrade} {
		for _, retries := range []int{0, 3} {
			b := &book{}
			b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
			b.send(histories.OK, 10, 0)
			b.nemesis(histories.Inject, "kill:leader", "n1", "")
			b.nemesis(histories.Note, histories.NotePromote, "n2", promoteText(histories.Promote{Epoch: 2, Safe: true}))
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
			got := judged(judge.Input{History: b.h, Promise: cfg.Promise()}, delivery.New())
			require.Equal(t, judge.ExitInvalid, got.Exit, "on-timeout=%s retries=%d: %+v", onTimeout, retries, got.Anomalies)
		}
	}
}
