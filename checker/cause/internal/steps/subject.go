// This file decides what the timeline of an anomaly is about.

package steps

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// subject is the data that an anomaly affects. Its lists may be empty.
type subject struct {
	name     string
	part     int32   // -1: no single partition
	offsets  []int64 // in part
	values   []int64 // the messages, or the values of a register
	key, txn int64   // 0: none
	writer   string  // the node that acknowledged the anomaly's first message, if that is known
}

// subjectOf prefers a transaction to a key, and a key to an offset. The key of a message counts only if
// the anomaly is about the order of that key.
func (src *Source) subjectOf(a *checker.Anomaly, o *onset.Onset) subject {
	s := subject{part: o.Part, values: slices.Clone(a.Values[:min(len(a.Values), 1)])}
	send := src.SendOf(a)
	if send != nil {
		s.writer = send.Node
	}
	if l := src.onsets.Failovers.QueueLossOf(a); l != nil {
		s.writer = l.Write.Node
	}
	isAboutKey := send == nil || a.Class == checker.NonmonotonicKey
	if isAboutKey && !a.Class.IsLiveness() { // a stall's witnesses have arbitrary keys
		s.key = src.keyOf(a)
	}
	switch {
	case s.part < 0:
	case a.Class == checker.ReplicaDivergence && len(a.Offsets) > 0:
		s.offsets, s.values = []int64{slices.Min(a.Offsets)}, nil // its values may be those of other offsets
	case a.Class == checker.Duplicate && len(a.Offsets) > 1:
		s.offsets = a.Offsets[:2]
	case send != nil && send.Part == s.part && send.Offset != histories.Unset:
		s.offsets = []int64{send.Offset}
		if len(a.Offsets) == 1 {
			s.offsets = records.AppendNew(s.offsets, a.Offsets[0])
		}
	case len(a.Offsets) > 0:
		s.offsets = a.Offsets[:1]
	}
	if len(a.Txns) > 0 {
		s.txn = a.Txns[0]
	}
	s.name = s.describe(o.FirstBad.Node, src.NameOf(s.part))
	return s
}

// keyOf returns the key of an anomaly's first witness that has one, or 0.
func (src *Source) keyOf(a *checker.Anomaly) int64 {
	for op := range evidence.Witnesses(src.Run, a.Witnesses) {
		if op.Key > 0 {
			return op.Key
		}
	}
	return 0
}

func (s *subject) describe(node, partition string) string {
	switch {
	case s.txn > 0:
		return fmt.Sprint("transaction ", s.txn)
	case s.key > 0:
		return fmt.Sprint("key ", s.key)
	case len(s.offsets) > 0:
		var numbers []string
		for _, offset := range s.offsets {
			numbers = append(numbers, fmt.Sprint(offset))
		}
		return fmt.Sprintf("%s %s of partition %d", text.Plural(len(numbers), "offset", "offsets"), text.And(numbers), s.part)
	case len(s.values) > 0:
		return recorded.DescribeValue("message", s.values[0])
	case s.part >= 0:
		return partition
	case node != "":
		return node
	}
	return "the cluster"
}
