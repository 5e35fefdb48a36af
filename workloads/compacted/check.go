package compacted

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// metricCompacted counts the acknowledged records that compaction removed from the final reads.
const metricCompacted = "compacted"

// compactionChecker checks that each key's last value survives, that deleted keys stay deleted, and that
// replicas agree on every key: https://kafka.apache.org/documentation/#design_compactionguarantees
type compactionChecker struct{}

// Name implements checker.Checker.
func (compactionChecker) Name() string { return "compaction" }

// FollowsLoss returns the anomaly classes that can be mere consequences of data loss. It implements
// checker.Follower, which is unrelated to follower replicas.
func (compactionChecker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.ReplicaDivergence}
}

// ReportsLosses tells package judge to allow those anomalies only for a loss that Check reports.
func (compactionChecker) ReportsLosses() {}

// write is a put or a tombstone.
type write struct {
	*histories.Op               // the invocation
	done          *histories.Op // nil: it never completed
}

func (w *write) completedAs(t histories.Type) bool { return w.done != nil && w.done.Type == t }

// record is a write that a read returned. The zero value means that the key is absent.
type record struct {
	*write
	offset int64
}

// describe returns the state of a key whose last record is r.
func (r record) describe() string {
	if !r.hasValue() {
		return "no value"
	}
	return fmt.Sprintf("value %d at offset %d", r.Value, r.offset)
}

func (r record) hasValue() bool { return r.write != nil && r.F == histories.Put }

// partition holds the ops of one partition.
type partition struct {
	res     *checker.Result
	byValue map[int64]*write
	byKey   map[int64][]*write
	final   *histories.Op            // the final read; nil: none succeeded after the last acknowledgement
	scans   map[string]*histories.Op // the final read of each replica, by node; nil: none succeeded
	log     *recorded.Run            // see asExpiredLog; nil unless an offset was acknowledged twice
}

// Check implements checker.Checker.
func (compactionChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	// Index and validate the history.
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return checker.Result{Reason: err.Error()}
	}
	res := checker.Result{Figures: map[string]float64{metricCompacted: 0}}
	parts := make(map[int32]*partition)
	for inv, done := range run.Pairs() {
		if parts[inv.Part] == nil {
			parts[inv.Part] = &partition{
				res: &res, byValue: map[int64]*write{}, byKey: map[int64][]*write{}, scans: map[string]*histories.Op{},
			}
		}
		if err := parts[inv.Part].add(inv, done); err != nil {
			return checker.Result{Reason: err.Error()}
		}
	}
	log := sync.OnceValue(func() *recorded.Run { return asExpiredLog(run) })
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		if parts[id].hasReusedOffset() {
			parts[id].log = log()
		}
		parts[id].check(id)
	}
	res.Anomalies = append(res.Anomalies, interimDivergences(ctx, run, parts)...)
	if res.Reason == "" && res.Figures[metricCompacted] == 0 {
		res.Reason = "no record was compacted during the run (try a longer --time)"
	}
	if len(res.Anomalies) > 0 {
		res.Verdict = checker.Invalid
	} else if res.Reason == "" {
		res.Verdict = checker.Valid
	}
	return res
}

func (p *partition) add(inv, done *histories.Op) error {
	var ok *histories.Op
	if done != nil && done.Type == histories.OK {
		ok = done
	}
	switch inv.F {
	case histories.Put, histories.Tombstone:
		if p.byValue[inv.Value] != nil {
			return fmt.Errorf("op %d writes value %d again: values must be unique", inv.Index, inv.Value)
		}
		w := &write{inv, done}
		p.byValue[w.Value], p.byKey[w.Key] = w, append(p.byKey[w.Key], w)
		if ok != nil {
			p.final = nil
		}
	case histories.Final:
		p.final = ok
	case histories.Scan:
		if !inv.IsInterimScan() {
			p.scans[inv.Node] = ok
		}
	case histories.Retry: // it writes nothing new
	default:
		return fmt.Errorf("op %d is a %s, which the compacted workload does not support", inv.Index, inv.F)
	}
	return nil
}

func (p *partition) check(id int32) {
	if p.final == nil {
		p.res.Reason = fmt.Sprintf("no final read of partition %d", id)
		for _, w := range p.byValue {
			p.res.Messages.Count(w.outcome(), checker.Undetermined)
		}
		return
	}
	last, keys := p.lastRecords(p.final), slices.Sorted(maps.Keys(p.byKey))
	byOffset := make(map[int64]int64)
	for _, m := range p.final.Msgs {
		byOffset[m.Offset] = m.Value
	}
	for _, key := range keys {
		p.checkKey(key, last[key], byOffset)
	}
	p.countFates(last, byOffset)
	for _, node := range slices.Sorted(maps.Keys(p.scans)) {
		scan := p.scans[node]
		if scan == nil {
			p.res.Reason = fmt.Sprintf("no complete scan of partition %d on %s", id, node)
			continue
		}
		replica := p.lastRecords(scan)
		for _, key := range keys {
			// An indeterminate write may be committed after the final read.
			got, want := replica[key], last[key]
			if late := got.write != nil && got.offset >= p.final.HW && !got.completedAs(histories.OK); !late && got.describe() != want.describe() {
				text := fmt.Sprintf("key %d has %s on %s, but %s in the final read", key, got.describe(), node, want.describe())
				p.report(checker.ReplicaDivergence, text, want.write, p.final, scan)
			}
		}
	}
}

// lastRecords returns each key's last record in a read, and reports records that must not be there.
func (p *partition) lastRecords(read *histories.Op) map[int64]record {
	last := make(map[int64]record)
	for i, m := range read.Msgs {
		w := p.byValue[m.Value]
		report := func(class checker.Class, problem string) {
			found := fmt.Sprint("record ", m.Value)
			if histories.IsCorrupt(m.Value) {
				found = read.DescribeCorrupt(m.Offset)
			}
			text := fmt.Sprintf("%s returned %s at offset %d, %s", recorded.OrSystem(read.Node), found, m.Offset, problem)
			p.report(class, text, w, read)
		}
		switch {
		case w == nil:
			report(checker.Phantom, "but it was never written to this partition")
			continue
		case w.completedAs(histories.Fail):
			report(checker.AbortedRead, "although its write was rejected")
		case w.completedAs(histories.OK) && w.done.Offset != m.Offset:
			report(checker.Duplicate, fmt.Sprintf("but it was acknowledged at offset %d", w.done.Offset))
		case i > 0 && m.Offset <= read.Msgs[i-1].Offset:
			report(checker.NonmonotonicPoll, fmt.Sprintf("after offset %d", read.Msgs[i-1].Offset))
		}
		last[w.Key] = record{w, m.Offset}
	}
	return last
}

// checkKey reports the acknowledged writes of a key whose absence compaction does not explain.
func (p *partition) checkKey(key int64, last record, byOffset map[int64]int64) {
	for _, w := range p.byKey[key] {
		if !w.completedAs(histories.OK) {
			continue
		}
		offset := w.done.Offset
		if value, occupied := byOffset[offset]; occupied && value == w.Value {
			continue
		}
		problem := p.unexplainedAbsence(w, last, byOffset)
		if problem == "" {
			p.checkCompacted(w)
			continue
		}
		p.report(checker.LostWrite, fmt.Sprintf("%s %d of key %d was acknowledged at offset %d at %s, but %s in the final read",
			w.F, w.Value, key, offset, histories.Seconds(w.done.Time), problem), w, p.final)
	}
}

// unexplainedAbsence says why compaction cannot have removed a write from the offset that it was
// acknowledged at. It returns "" if compaction can have.
func (p *partition) unexplainedAbsence(w *write, last record, byOffset map[int64]int64) string {
	offset := w.done.Offset
	switch value, occupied := byOffset[offset]; {
	case occupied:
		return "that offset has " + recorded.DescribeValue("record", value)
	case offset >= p.final.HW:
		return fmt.Sprintf("the partition ends at offset %d", p.final.HW)
	case last.offset > offset, !last.hasValue() && p.mayBeDeleted(w.Key, offset):
		return ""
	}
	return "the key has " + last.describe()
}

// checkCompacted checks a write that compaction may have removed. That explains its absence, but not
// another write at its offset.
func (p *partition) checkCompacted(w *write) {
	other := p.replacementOf(w)
	if other == nil {
		p.res.Figures[metricCompacted]++
		return
	}
	text := fmt.Sprintf("%s %d of key %d was acknowledged at offset %d at %s, but %s %d took that offset before it was compacted",
		w.F, w.Value, w.Key, w.done.Offset, histories.Seconds(w.done.Time), other.F, other.Value)
	p.report(checker.LostWrite, text, w, other.Op, other.done, p.final)
}

// mayBeDeleted reports whether a key may have had a tombstone at or after an offset. Tombstones
// expire, so a read need not return it.
func (p *partition) mayBeDeleted(key, offset int64) bool {
	return slices.ContainsFunc(p.byKey[key], func(w *write) bool {
		return w.F == histories.Tombstone && !w.completedAs(histories.Fail) &&
			(!w.completedAs(histories.OK) || w.done.Offset >= offset)
	})
}

// report adds an anomaly. w may be nil.
func (p *partition) report(class checker.Class, text string, w *write, witnesses ...*histories.Op) {
	a := checker.Anomaly{Class: class, Part: p.final.Part, Explanation: text}
	if class == checker.NonmonotonicPoll {
		a.Kind = checker.WithinResponse
	}
	if w != nil {
		a.Values, witnesses = []int64{w.Value}, append(witnesses, w.Op, w.done)
		if w.completedAs(histories.OK) && class != checker.ReplicaDivergence {
			a.Offsets = []int64{w.done.Offset}
		}
	}
	for _, op := range witnesses {
		if op != nil {
			a.Witnesses = append(a.Witnesses, op.Index)
		}
	}
	slices.Sort(a.Witnesses)
	p.res.Anomalies = append(p.res.Anomalies, a)
}
