package testcluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAbortedMessagesAreNotRequired(t *testing.T) {
	runWithBothTxnVersions(t, "retried", func(f *fixture) {
		f.transact(kgo.TryAbort, "b", "a", "dropped")
		f.requireFail(f.Stored, "every transaction was aborted")
		f.transact(kgo.TryCommit, "a", "b")
		f.requirePass(f.StoredOnce, 2)
		f.requireFail(f.Processed, "never processed: 2 of 2")
		values := f.consume(kgo.ReadCommitted(), 2)
		f.requirePass(f.Committed, 2)
		f.Handled(Scope{}, values...)
		f.requirePass(f.ProcessedOnce, 2)
		f.requirePass(f.Ordered, 2)

		f.transact(kgo.TryCommit, "a")
		f.requireFail(f.StoredOnce, `"a" .* stored 2 times`)
		f.Expect("dropped")
		f.requireFail(f.Stored, `"dropped": the test expected it .* was aborted`)
	})
}

func TestProcessingAnAbortedMessageFails(t *testing.T) {
	runWithBothTxnVersions(t, "read_uncommitted", func(f *fixture) {
		f.transact(kgo.TryAbort, "a")
		f.transact(kgo.TryCommit, "b")
		f.consume(kgo.ReadUncommitted(), 2)
		f.requireFail(f.Processed, `"a" .* was aborted .* group "g" read the message with read_uncommitted`)
		f.Handled(Scope{}, "b")
		f.requirePass(f.Processed, 1)
		f.Handled(Scope{}, "a")
		f.requireFail(f.Processed, `"a" .* was aborted .* handled the message`)
		f.transact(kgo.TryCommit, "a")
		f.requireFail(f.Processed, `"a" .* was aborted .* handled the message`)
	})
}

func TestATransactionLeftOpenFails(t *testing.T) {
	runWithBothTxnVersions(t, "ended late", func(f *fixture) {
		f.begin("a")
		f.requireFail(f.Stored, `"a" .* left open; an open transaction stops read_committed consumers at offset 0`)
		f.requireFail(f.Processed, "left open")
		f.end(kgo.TryCommit)
		f.requirePass(f.Stored, 1)
	})
	runWithBothTxnVersions(t, "fenced", func(f *fixture) {
		f.begin("a")
		zombie := f.producer
		f.restartProducer("t")
		f.transact(kgo.TryCommit, "b")
		f.requirePass(f.Stored, 1)
		require.Error(f.t, zombie.EndTransaction(f.t.Context(), kgo.TryCommit))
		f.requireFail(f.Stored, `"a" .* failed to commit; no transaction has committed the message`)
		f.transact(kgo.TryCommit, "a")
		f.requirePass(f.StoredOnce, 2)
	})
	runWithBothTxnVersions(t, "timed out", func(f *fixture) {
		f.begin("a")
		f.restartProducer("other")
		f.transact(kgo.TryCommit, "b")
		f.requireFail(f.Stored, `"b" .* was committed .* an open transaction stops`)
		<-time.After(10 * time.Second)
		f.requireFail(f.Stored, `"a" .* left open; no transaction has committed the message`)
		f.transact(kgo.TryCommit, "a")
		f.requirePass(f.StoredOnce, 2)
	})
}

func TestCommitWithoutResponseIsIndeterminate(t *testing.T) {
	runWithBothTxnVersions(t, "the commit took effect", func(f *fixture) {
		f.begin("a")
		f.commitWithFault(Answer{Drop: true})
		f.requirePass(f.Stored, 1)
		f.requireFail(f.Processed, "never processed: 1 of 1")
		f.restartProducer("t")
		f.transact(kgo.TryCommit, "a")
		f.requireFail(f.StoredOnce, "stored 2 times")
	})
	runWithBothTxnVersions(t, "the commit had no effect", func(f *fixture) {
		f.begin("a", "b")
		f.commitWithFault(Answer{Code: kerr.CoordinatorNotAvailable.Code})
		f.requireFail(f.Stored, "no definite response to its commit; an open transaction")
		f.restartProducer("t")
		f.transact(kgo.TryCommit, "a")
		f.requireFail(f.Stored, `1 of 2 messages\s+"b" .* no definite response to its commit; no transaction has committed`)
		f.transact(kgo.TryCommit, "b")
		f.requirePass(f.StoredOnce, 2)
	})
}

func TestWrongMarkersAreNotTrusted(t *testing.T) {
	tearTransaction := func(f *fixture, commit bool) {
		f.begin("a")
		f.sendLateEndTxn(commit)
		f.send(f.producer, "in", "b")
	}
	runWithTxnVersion(t, "late abort", "1", func(f *fixture) {
		tearTransaction(f, false)
		f.end(kgo.TryCommit)
		f.requireFail(f.Stored, `"a" .* was committed .* treat the message as aborted; the transaction is torn: "b" is visible`)
		f.requireFail(f.Processed, "torn", "out")
	})
	runWithTxnVersion(t, "late abort, commit without a response", "1", func(f *fixture) {
		tearTransaction(f, false)
		f.commitWithFault(Answer{Drop: true})
		f.requireFail(f.Stored, `"a" .* no definite response .* torn`, "out")
	})
	runWithTxnVersion(t, "late commit", "1", func(f *fixture) {
		tearTransaction(f, true)
		f.end(kgo.TryAbort)
		f.requireFail(f.Stored, `"a" .* was aborted .* read_committed consumers get the message; the transaction is torn`)
	})
	runWithTxnVersion(t, "harmless", "1", func(f *fixture) {
		tearTransaction(f, true)
		f.end(kgo.TryCommit)
		f.requirePass(f.Stored, 2)
	})
}

func TestOffsetsCountWhenTheirTransactionCommits(t *testing.T) {
	runWithBothTxnVersions(t, "retried", func(f *fixture) {
		f.readInput()
		f.begin("output")
		f.addOffset()
		f.requireFail(f.Processed, `(?s)never committed past it.*left open; the offset is still pending`, "in")
		f.end(kgo.TryAbort)
		f.requireFail(f.Processed, `never processed: 1 of 1`, "in")
		f.begin("output")
		f.addOffset()
		f.end(kgo.TryCommit)
		f.requirePass(f.Committed, 1, "in")
		_, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).RequestWith(f.t.Context(), f.producer)
		require.NoError(f.t, err)
		f.requirePass(f.StoredOnce, 2)
	})
	for commit, want := range map[bool]string{true: "the offset took effect", false: "the brokers have lost the offset"} {
		runWithTxnVersion(t, want, "1", func(f *fixture) {
			f.readInput()
			f.begin()
			f.addOffset()
			f.sendLateEndTxn(commit)
			f.send(f.producer, "out", "output")
			f.end(kgo.TransactionEndTry(!commit))
			f.requireFail(f.Stored, `the commit of group "g" at in/0 offset 1: .*`+want)
		})
	}
}

func TestIndeterminateTransactionsWithTheSameOffset(t *testing.T) {
	rejected, dropped := Answer{Code: kerr.CoordinatorNotAvailable.Code}, Answer{Drop: true}
	attempt := func(f *fixture, a Answer, values ...string) {
		f.begin(values...)
		f.addOffset()
		f.commitOffsetsWithFault(a)
		f.restartProducer("t")
		_, _, err := f.producer.ProducerID(f.t.Context())
		require.NoError(f.t, err)
	}
	runWithBothTxnVersions(t, "offsets only", func(f *fixture) {
		f.readInput()
		attempt(f, rejected)
		attempt(f, rejected)
		f.requireFail(f.Processed, "never committed past it", "in")
		attempt(f, dropped)
		f.requirePass(f.Committed, 1, "in")
	})
	runWithBothTxnVersions(t, "the later one has aborted records", func(f *fixture) {
		f.readInput()
		attempt(f, dropped)
		attempt(f, rejected, "output")
		f.requirePass(f.Committed, 1)
	})
}

// A marker leaves a gap between messages, like compaction. It must not hide a loss at its offset.
func TestMarkerDoesNotHideLoss(t *testing.T) {
	runWithTxnVersion(t, "acks=1", "2", func(f *fixture) {
		f.begin("a")
		leaderAckClient := f.newClient(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
		leader, err := f.Split(f.t.Context(), "leader:out/0")
		require.NoError(f.t, err)
		f.send(leaderAckClient, "out", "lost")
		_, err = f.Kill(f.t.Context(), leader...)
		require.NoError(f.t, err)
		<-time.After(5 * time.Second)
		f.end(kgo.TryCommit)
		f.requireFail(f.Stored, `1 of 2 messages\s+"lost" at out/0 offset 1: .* have lost it`)
	})
}

func TestAPowerLossLosesACommittedTransaction(t *testing.T) {
	for _, power := range []bool{false, true} {
		cfg := Default()
		cfg.Options["preset"] = "vendor"
		runWithConfig(t, fmt.Sprint("power loss ", power), cfg, func(f *fixture) {
			for i := range 20 {
				f.transact(kgo.TryCommit, fmt.Sprint(i, strings.Repeat(" ", 1000)))
			}
			fault := f.Kill
			if power {
				fault = f.PowerLoss
			}
			_, err := fault(f.t.Context(), "all")
			require.NoError(f.t, err)
			require.NoError(f.t, f.Heal(f.t.Context()))
			<-time.After(10 * time.Second)
			if power {
				f.requireFail(f.Stored, "was committed .* have lost the message")
			} else {
				f.requirePass(f.StoredOnce, 20)
			}
		})
	}
}

// Compaction removes aborted records. That must not hide one that was wrongly aborted.
func TestCompactionDoesNotHideTornTransaction(t *testing.T) {
	for _, torn := range []bool{false, true} {
		runWithTxnVersion(t, fmt.Sprint("torn ", torn), "1", func(f *fixture) {
			topic := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "out"}
			settings := map[string]string{"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}
			for name, value := range settings {
				topic.Configs = append(topic.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
			}
			req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{topic}}
			_, err := req.RequestWith(f.t.Context(), f.producer)
			require.NoError(f.t, err)
			f.transact(kgo.TryAbort, "a")
			f.begin("a")
			f.sendLateEndTxn(!torn)
			f.send(f.producer, "in", "b")
			f.end(kgo.TryCommit)
			for _, value := range []string{"c", "d"} {
				<-time.After(time.Second)
				f.transact(kgo.TryCommit, value)
			}
			require.Eventually(f.t, func() bool {
				snapshot, out := f.readLogs(f.t.Context(), nil), partition{"out", 0}
				return snapshot.isRemoved(position{out, 0}) && snapshot.isRemoved(position{out, 2}) == torn
			}, time.Minute, time.Second)
			if torn {
				f.requireFail(f.Stored, `"a" at out/0 offset 2: .* treat the message as aborted`)
			} else {
				f.requirePass(f.StoredOnce, 4)
			}
		})
	}
}

// With offsets=side, a failover discards pending offsets. They must not stay pending.
func TestPendingOffsetsResolveAfterFailover(t *testing.T) {
	for _, store := range []string{"log", "side"} {
		cfg := Default()
		cfg.Mode, cfg.Options["offsets"] = "dledger", store
		runWithConfig(t, store, cfg, func(f *fixture) {
			f.producer = f.newClient(kgo.TransactionalID("t"))
			f.readInput()
			f.begin("output")
			f.addOffset()
			<-time.After(6 * time.Second) // wait until the offset table is replicated and saved
			_, err := f.Kill(f.t.Context(), "coordinator:g")
			require.NoError(f.t, err)
			<-time.After(5 * time.Second)
			f.end(kgo.TryCommit)
			if store == "side" {
				f.requireFail(f.Processed, "the brokers have lost the offset", "in")
				f.begin("output")
				f.addOffset()
				f.end(kgo.TryCommit)
			}
			f.requirePass(f.Committed, 1, "in")
		})
	}
}
