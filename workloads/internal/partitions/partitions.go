// Package partitions is shared by the workloads that produce to topic partitions. It creates
// topics, performs the final read of every partition and replica, and selects the checkers.
package partitions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/waits"
)

// Waits of Create.
const (
	createRetry = 200 * time.Millisecond
	createTries = 100
)

// Create creates a topic. It tries for a while, because a cluster that has just started may need a
// moment.
func Create(ctx context.Context, maker harness.TopicMaker, t harness.Topic) error {
	var err error
	for range createTries {
		if err = maker.CreateTopic(ctx, t); err == nil {
			return nil
		}
		waits.Explain(ctx, fmt.Sprintf("creating topic %s: %v", t.Name, err))
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(createRetry):
		}
	}
	return fmt.Errorf("create topic %s: %w", t.Name, err)
}

// Numbers returns the numbers of a topic's partitions.
func Numbers(t harness.Topic) []int32 {
	all := make([]int32, t.Partitions)
	for i := range all {
		all[i] = t.First + int32(i)
	}
	return all
}

// Finals returns one final read of each partition. With scans, there is also one scan per partition
// and node of its group. The ops have the names of the topics.
func Finals(c harness.Cluster, topics []harness.Topic, scans bool) [][]harness.FinalRead {
	var read, scanned []harness.FinalRead
	groups := harness.GroupsOf(c)
	for _, t := range topics {
		for _, p := range Numbers(t) {
			read = append(read, whole(histories.Final, t.Name, p, ""))
			if !scans {
				continue
			}
			for _, n := range groups[histories.GroupOf(p, len(groups))] {
				scanned = append(scanned, whole(histories.Scan, t.Name, p, n))
			}
		}
	}
	return [][]harness.FinalRead{read, scanned}
}

func whole(f, topic string, part int32, node harness.NodeID) harness.FinalRead {
	op := histories.New(histories.Invoke, 0, f)
	op.Topic, op.Part, op.Node, op.From = topic, part, string(node), 0
	return harness.FinalRead{Op: op, Next: readOn}
}

// readOn asks from where the answer ended, until the end that the answer stated.
func readOn(asked, answer histories.Op) (next histories.Op, done bool) {
	if n := len(answer.Msgs); n > 0 {
		asked.From = max(asked.From, answer.Msgs[n-1].Offset+1)
	}
	asked.From = max(asked.From, answer.Next)
	if asked.ReadCommitted && answer.LSO != histories.Unset {
		return asked, Position(&answer) >= answer.LSO
	}
	return asked, asked.From >= answer.HW
}

// Position returns the offset at which a consumer continues after a successful read.
func Position(read *histories.Op) int64 {
	return max(read.From, read.Start, read.Next, LastOffset(read)+1)
}

// Probe returns a send as a probe. It is polled from its own offset until a poll returns it.
func Probe(send histories.Op) harness.FinalRead { return harness.FinalRead{Op: send, Next: readBack} }

func readBack(asked, answer histories.Op) (next histories.Op, done bool) {
	if asked.F != histories.Send {
		return asked, len(answer.Msgs) > 0
	}
	next = histories.New(histories.Invoke, 0, histories.Poll)
	next.Part, next.Topic, next.From = asked.Part, asked.Topic, LastOffset(&answer)
	return next, false
}

// LastOffset returns the greatest offset of an acknowledged send.
func LastOffset(op *histories.Op) int64 {
	last := op.Offset
	for _, m := range op.Msgs {
		last = max(last, m.Offset)
	}
	return last
}

// FirstValue returns where the values of a run start. Most pairs of seeds have values apart, so
// that what an earlier run left behind is noticed.
func FirstValue(seed uint64) int64 { return int64(1+seed%1000) * 1_000_000 }
