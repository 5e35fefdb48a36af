// Package nodelogs compares the responses in a history with the logs that the responding nodes held
// at the time. It needs complete event logs, and knows no fault, exemption or grace period.
//
// It answers two questions. Check says whether one response is right for its node's log. Fork says
// whether some lost entries are why two such responses disagree.
//
// After a loss, the versions of a partition's log form a tree of batches. A node's log at one time
// is the path from the root to one batch, and is represented by that batch.
package nodelogs

import (
	"cmp"
	"slices"
	"sync"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// Logs has every version of every node's log. It is safe for concurrent use.
type Logs struct {
	// Err is set if the contents of some batch are malformed. That batch counts as undescribed.
	Err error

	run        *recorded.Run
	topics     replay.Topics
	replicas   map[nodeLog]*replica // the LogID is zero if all partitions of the node share a log
	tips       map[nodeLog]series[*batch]
	knownUntil int64 // the history of a run that ended early may be longer than its event log

	logsOfPart          map[int32][]replay.LogID // one for each ID that the partition's topic had
	offsetLogs, txnLogs []replay.LogID
	lastWrite           map[uint64]int64   // by topic ID: the time of its newest batch
	deleted             map[uint64]bool    // by topic ID: some log has its deletion
	resets              map[string][]int64 // by node; see log_start.go
	served              map[nodePart][]servedOffset
	byValue             copies
	byProducer          map[int64][]*batch  // its records, markers and pending offsets
	byTxnID             map[string][]*batch // the coordinator's records
	bases               sync.Map            // see basisOf

	hasContents bool               // otherwise they are inferred: see inferred.go
	commits     map[int32][]commit // by partition; only without contents
}

// nodeLog is one node's copy of a log.
type nodeLog struct {
	node string
	id   replay.LogID
}

// replica has the facts about a physical log, which may hold several partitions.
type replica struct {
	opened, lastEvent int64
	replacedAt        int64         // when the node opened a newer topic of the same name, or histories.Never
	committed         series[int64] // the byte position that it has committed while it leads, or 0
	unknown           series[bool]  // it continues a log that no event describes
}

// cacheKey identifies an event log, because the copies of a run share their derived values.
type cacheKey struct{ log *recorded.NodeLog }

// Of returns the logs of a run, or nil without complete event logs.
func Of(run *recorded.Run) *Logs {
	log := run.CompleteNodeLog()
	if log.Len() == 0 {
		return nil
	}
	return run.Derived(cacheKey{log}, func() any { return build(run) }).(*Logs)
}

// builder has the state that only the replay needs.
type builder struct {
	*Logs
	batches       map[*replay.Entry]*batch
	found         map[uint64]string         // by chain hash: the contents of the batches that restarts found
	firstPart     map[uint64]map[int32]bool // by topic ID: the history's number of its first partition
	transactional map[int64]bool            // by producer ID
	maxEndOffset  map[replay.LogID]int64
	gaps          map[gapKey]*batch
}

func build(run *recorded.Run) *Logs {
	b := builder{
		Logs: &Logs{
			run: run, replicas: make(map[nodeLog]*replica), tips: make(map[nodeLog]series[*batch]),
			logsOfPart: make(map[int32][]replay.LogID), lastWrite: make(map[uint64]int64),
			deleted: make(map[uint64]bool), resets: make(map[string][]int64), byValue: copies{later: make(map[int64][]*batch)},
			byProducer: make(map[int64][]*batch), byTxnID: make(map[string][]*batch),
		},
		batches: make(map[*replay.Entry]*batch), found: make(map[uint64]string), firstPart: make(map[uint64]map[int32]bool),
		transactional: transactionalProducers(run), maxEndOffset: make(map[replay.LogID]int64), gaps: make(map[gapKey]*batch),
	}
	state := replay.New(replay.Contents)
	for _, e := range run.NodeLog().All() {
		b.knownUntil = e.Time
		switch e.Kind {
		case histories.NodeFound:
			b.found[e.Chain] = e.Contents
		case histories.NodeOpened, histories.NodeCut, histories.NodeBegun:
			b.resets[e.Node] = append(b.resets[e.Node], e.Time)
		}
		if e.Deletes != 0 {
			b.deleted[e.Deletes] = true
		}
		if r := state.Apply(e); r != nil && r.Complete {
			b.trackReplica(r, e)
			b.trackTips(r, e)
			b.trackGap(e)
		}
	}
	if ranToEnd := run.LoadOver != histories.Never && !run.Events.Interrupted(); ranToEnd {
		b.knownUntil = histories.Never
	}
	b.topics = state.Topics
	b.indexLogs()
	b.indexServedOffsets()
	b.markReplacedLogs()
	if !b.hasContents {
		b.inferContents()
	}
	return b.Logs
}

func (b *builder) trackReplica(r *replay.Replica, e *histories.NodeEvent) {
	key := nodeLog{node: r.Node}
	if r.Group.ID.Topic != 0 {
		key.id = r.Group.ID
	}
	facts := b.replicas[key]
	if facts == nil {
		facts = &replica{opened: e.Time, replacedAt: histories.Never}
		b.replicas[key] = facts
	}
	facts.lastEvent = e.Time
	committed := int64(0)
	if leads := r.Term != nil && r.Term.Until == histories.Never; leads {
		committed = r.HighWatermark
	}
	facts.committed = facts.committed.with(e.Time, committed)
	if e.Kind == histories.NodeOpened || e.Kind == histories.NodeBegun {
		isWhole := len(r.Log) > 0 && r.Log[0].From == 0 && r.Log.Last().Chain == e.Chain
		facts.unknown = facts.unknown.with(e.Time, e.End > 0 && !isWhole)
	}
}

// trackTips records the last batch of each partition that an event changed.
func (b *builder) trackTips(r *replay.Replica, e *histories.NodeEvent) {
	if r.Log.Last() == r.Prev.Log.Last() {
		return
	}
	kept, tips := len(r.Log.CommonPrefix(r.Prev.Log)), make(map[replay.LogID]*batch)
	for _, x := range slices.Backward(r.Prev.Log[kept:]) {
		if x.IsBatch() {
			tips[x.Partition()] = b.batches[x].prev
		}
	}
	for _, x := range r.Log[kept:] {
		if !x.IsBatch() {
			continue
		}
		if b.batches[x] == nil {
			prev, changed := tips[x.Partition()]
			if !changed {
				prev = b.tips[nodeLog{r.Node, x.Partition()}].last()
			}
			b.addBatch(x, prev, cmp.Or(e.Contents, b.found[x.Chain]))
		}
		tips[x.Partition()] = b.batches[x]
	}
	for id, tip := range tips {
		b.tips[nodeLog{r.Node, id}] = b.tips[nodeLog{r.Node, id}].with(e.Time, tip)
	}
}

func (b *builder) addBatch(entry *replay.Entry, prev *batch, text string) {
	x := newBatch(entry, prev)
	b.batches[entry], b.lastWrite[x.Topic] = x, x.Time
	b.maxEndOffset[x.Partition()] = max(b.maxEndOffset[x.Partition()], x.endOffset())
	contents := histories.BatchContents{Transactional: text == "" && b.transactional[x.Producer]}
	if text != "" {
		var err error
		contents, err = histories.ParseBatchContents(text)
		b.hasContents, b.Err = true, cmp.Or(b.Err, err)
	}
	x.apply(&contents)
	if x.txn != nil || x.IsMarker() {
		b.byProducer[x.Producer] = append(b.byProducer[x.Producer], x)
	}
	b.indexState(x, contents.State)
	for _, value := range x.values {
		b.byValue.add(value, x)
		if i := b.run.SendOf(value); i >= 0 {
			b.linkSend(x, &b.run.Sends[i])
		}
	}
}

// linkSend records what the send of one of a batch's messages says about the batch.
func (b *builder) linkSend(x *batch, s *recorded.Send) {
	x.stamp, x.maxStamp = max(x.stamp, s.Stamp), max(x.maxStamp, s.Stamp)
	if b.firstPart[x.Topic] == nil {
		b.firstPart[x.Topic] = make(map[int32]bool)
	}
	b.firstPart[x.Topic][s.Part-x.Part] = true
}

// indexLogs finds the logs of each partition of the history, and those of the coordinators.
func (b *builder) indexLogs() {
	partitions := replay.PartitionsOf(b.run, b.topics)
	for part := range b.run.Topics {
		index := partitions.Index(part)
		for _, t := range b.topics {
			id := replay.LogID{Topic: t.ID, Part: index}
			isOtherIncarnation := b.firstPart[t.ID] != nil && !b.firstPart[t.ID][part-index]
			// An interrupted history may lack a topic's first partition. Only contents reveal the wrong index.
			isCertain := b.hasContents || !b.run.Events.Interrupted()
			if partitions.Matches(part, id) && !isOtherIncarnation && isCertain {
				b.logsOfPart[part] = append(b.logsOfPart[part], id)
			}
		}
	}
	var ids []replay.LogID
	for log := range b.tips {
		ids = append(ids, log.id)
	}
	slices.SortFunc(ids, func(a, b replay.LogID) int { return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Part, b.Part)) })
	for _, id := range slices.Compact(ids) {
		switch t := b.topics.ByID(id.Topic); {
		case t.HoldsOffsets():
			b.offsetLogs = append(b.offsetLogs, id)
		case t.HoldsTransactions():
			b.txnLogs = append(b.txnLogs, id)
		}
	}
}

// markReplacedLogs ends a partition's own log when its node opens a successor. No event reports that
// such a log was deleted or wiped.
func (b *builder) markReplacedLogs() {
	type slot struct {
		node, topic string
		index       int32
	}
	slots := make(map[slot][]*replica)
	for log, r := range b.replicas {
		s := slot{log.node, b.topics.ByID(log.id.Topic).Name, log.id.Part}
		slots[s] = append(slots[s], r)
	}
	for _, replicas := range slots {
		for _, old := range replicas {
			for _, r := range replicas {
				if r.opened > old.lastEvent {
					old.replacedAt = min(old.replacedAt, r.opened)
				}
			}
		}
	}
}
