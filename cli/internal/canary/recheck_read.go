// Reads a topic at the offsets that a canary (a long-running check of a cluster) saved before its
// restart, so that a Rechecker can verify those messages.

package canary

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const (
	maxPollBytes  = 32 << 10 // most of a larger response would be discarded
	unknownLogEnd = math.MaxInt64
)

// topicReader is one connection to the canary's topic.
type topicReader struct {
	attached       *target.Attached
	partitions     int
	replaced       bool // the topic has a new id
	retention      contract.Retention
	retentionKnown bool
}

// logContent holds a partition's messages at the requested offsets.
type logContent struct {
	values         map[int64]int64 // by offset
	logStartOffset int64           // set only if it is above a requested offset
	empty          bool            // no message follows logStartOffset
	nextOffset     int64           // all requested offsets below it were read
	endOffset      int64           // the first requested offset past the log end, or unknownLogEnd if none was found

	inSync bool // all replicas respond and are in sync, so none holds back the high watermark
	// endIsFinal means that messages at or after endOffset can no longer appear.
	endIsFinal bool
}

// readAll reads the offsets of some sends, by partition.
func (t *topicReader) readAll(ctx context.Context, acks map[int32][]*ackedSend) map[int32]*logContent {
	view, logs := t.attached.Survey(ctx), make(map[int32]*logContent)
	isDown := func(n harness.NodeID) bool { return !slices.Contains(view.Up, n) }
	parts := slices.Sorted(maps.Keys(acks))
	for _, part := range parts {
		p, listed := view.Partitions[part]
		logs[part] = &logContent{
			values: make(map[int64]int64), endOffset: unknownLogEnd,
			inSync: listed && len(p.Behind) == 0 && !slices.ContainsFunc(p.InSync, isDown),
		}
	}
	var wg sync.WaitGroup
	for first := range min(live.MaxReaders, len(parts)) {
		wg.Go(func() {
			client, err := t.attached.Open(ctx, live.FirstReaderProcess+first)
			if err != nil {
				return // the sends stay pending
			}
			defer client.Close()
			for i := first; i < len(parts); i += live.MaxReaders {
				t.read(ctx, client, acks[parts[i]], logs[parts[i]])
			}
		})
	}
	wg.Wait()
	return logs
}

// findAnySend returns nil if the topic has one of the sends, and ErrReplaced if it has none. A new id
// alone proves no loss: the creation time of an intact NATS stream can change
// (https://github.com/nats-io/nats-server/pull/8471).
func (t *topicReader) findAnySend(ctx context.Context, acks map[int32][]*ackedSend) error {
	err := ErrReplaced
	for part, log := range t.readAll(ctx, acks) {
		for _, a := range acks[part] {
			switch value, read := log.values[a.Offsets[0]]; {
			case read && value == a.Values[0]:
				return nil
			case log.isUndecided(a.Offsets[0]):
				err = fmt.Errorf("%w: the topic has a new id, and is not readable yet", target.ErrUnavailable)
			}
		}
	}
	return err
}

// isUndecided reports whether an offset was not read, although it may be in the log.
func (log *logContent) isUndecided(offset int64) bool {
	return offset >= log.nextOffset && offset < log.endOffset
}

// read fills in the content of one partition, up to its end or the first error.
func (t *topicReader) read(ctx context.Context, client harness.Client, acks []*ackedSend, log *logContent) {
	op := histories.New(histories.Invoke, live.FirstReaderProcess, histories.Poll)
	op.Part, op.Bytes = acks[0].Part, maxPollBytes
	if int(op.Part) >= t.partitions {
		log.endOffset, log.inSync = 0, true
		return
	}
	var wanted []int64
	for _, a := range acks {
		wanted = append(wanted, a.Offsets...)
	}
	slices.Sort(wanted)
	for _, op.From = range wanted {
		if op.From < log.nextOffset {
			continue
		}
		pollCtx, cancel := context.WithTimeout(ctx, live.ReadTimeout)
		resp, err := client.Invoke(pollCtx, op)
		cancel()
		if harness.CodeOf(err) == histories.CodePastEnd || err == nil && resp.HW != histories.Unset && resp.HW <= op.From {
			log.endOffset = op.From
		}
		if err != nil {
			return
		}
		log.add(&resp, wanted)
		if log.nextOffset <= op.From {
			return
		}
	}
}

func (log *logContent) add(poll *histories.Op, wanted []int64) {
	if poll.Start > log.logStartOffset {
		log.logStartOffset, log.empty = poll.Start, poll.Start == poll.HW
	}
	log.nextOffset = max(log.nextOffset, poll.Start, poll.Next)
	for _, m := range poll.Msgs {
		log.nextOffset = max(log.nextOffset, m.Offset+1)
		if _, found := slices.BinarySearch(wanted, m.Offset); found {
			log.values[m.Offset] = m.Value
		}
	}
}
