package nodelogs

// A power loss can leave a log that ends before its checkpointed log start offset. The node then
// continues at that offset, as Kafka does. The missing offsets were deleted by retention, and are
// represented by a batch without records: a gap.

import (
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

type gapKey struct {
	id   replay.LogID
	prev *batch
	end  int64
}

// trackGap updates the gap at the end of a node's log. It ignores a claim to continue at an offset
// that no log has reached, so that the responses which rely on it are wrong.
func (b *builder) trackGap(e *histories.NodeEvent) {
	isRestart := e.Kind == histories.NodeOpened || e.Kind == histories.NodeBegun
	if !isRestart && e.Kind != histories.NodeEmptied {
		return
	}
	log := nodeLog{e.Node, replay.LogID{Topic: e.Topic, Part: e.Part}}
	tip := b.tips[log].last()
	switch {
	case isRestart && tip != nil && tip.isGap: // a NodeEmptied event follows if it still applies
		b.tips[log] = b.tips[log].with(e.Time, tip.prev)
	case !isRestart && tip.endOffset() < e.Offset && e.Offset <= b.maxEndOffset[log.id]:
		b.tips[log] = b.tips[log].with(e.Time, b.gap(gapKey{log.id, tip, e.Offset}, e.Time))
	}
}

// gap returns the same batch for all replicas with the same gap. It closes the open transactions,
// whose markers may be among the missing offsets.
func (b *builder) gap(key gapKey, time int64) *batch {
	if b.gaps[key] == nil {
		entry := &replay.Entry{
			Time: time, Offset: key.prev.endOffset(), Last: key.end - 1,
			Origin: &replay.Origin{Topic: key.id.Topic, Part: key.id.Part},
		}
		if key.prev != nil {
			entry.From, entry.End = key.prev.End, key.prev.End
		}
		x := newBatch(entry, key.prev)
		x.isGap, x.open = true, nil
		b.gaps[key] = x
	}
	return b.gaps[key]
}
