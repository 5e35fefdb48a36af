package nodelogs

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/replay"
)

// series is a value that changes over time. It is zero before its first change.
type series[T comparable] []change[T]

type change[T comparable] struct {
	time  int64
	value T
}

func (s series[T]) last() (value T) {
	if len(s) == 0 {
		return value
	}
	return s[len(s)-1].value
}

// with appends a change, unless the value stays the same.
func (s series[T]) with(time int64, value T) series[T] {
	if value == s.last() {
		return s
	}
	return append(s, change[T]{time, value})
}

// during iterates over the values from just before one time until another. There is at least one.
func (s series[T]) during(from, to int64) iter.Seq[T] {
	return func(yield func(T) bool) {
		i := sort.Search(len(s), func(i int) bool { return s[i].time >= from })
		for yield(s[:i].last()) && i < len(s) && s[i].time <= to {
			i++
		}
	}
}

// view is a node's log while it handled a request: it grew from first to last. A truncation during
// the request begins another view.
type view struct {
	first, last *batch
	committed   int64 // the offset below which the node had committed everything throughout, as leader
	truncated   bool  // the view began with a truncation
}

// versions iterates over the non-empty versions of the log, newest first.
func (v view) versions(yield func(*batch) bool) {
	for x := v.last; x != nil && yield(x) && x != v.first; {
		x = x.prev
	}
}

// appended iterates over the batches by which the log grew, newest first.
func (v view) appended(yield func(*batch) bool) {
	for x := v.last; x != v.first && yield(x); {
		x = x.prev
	}
}

// viewsOf returns a node's views of some logs in a period. known is false if one of them is missing
// from the event log.
func (l *Logs) viewsOf(node string, ids []replay.LogID, from, to int64) (views []view, known bool) {
	for _, id := range ids {
		r := cmp.Or(l.replicas[nodeLog{node: node}], l.replicas[nodeLog{node, id}])
		if r == nil || r.opened > to || r.replacedAt < from {
			continue
		}
		if slices.Contains(slices.Collect(r.unknown.during(from, to)), true) {
			return nil, false
		}
		position, start := slices.Min(slices.Collect(r.committed.during(from, to))), len(views)
		for tip := range l.tips[nodeLog{node, id}].during(from, to) {
			if n := len(views); n > start && tip.has(views[n-1].last) {
				views[n-1].last = tip
				continue
			}
			committed := tip.prefix(func(x *batch) bool { return x.End <= position })
			views = append(views, view{tip, tip, committed.endOffset(), len(views) > start})
		}
	}
	// A node has only one of a topic's incarnations. The others just look like empty logs.
	if slices.ContainsFunc(views, func(v view) bool { return v.first != nil }) && l.hasContents {
		views = slices.DeleteFunc(views, func(v view) bool { return v.last == nil && !v.truncated })
	}
	return views, len(ids) > 0
}
