// This file reports records of aborted or still open transactions that read_committed consumers
// received.

package txn

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func (k *checkState) checkIsolation() {
	for _, t := range k.txns {
		if t.Outcome == histories.Fail {
			k.checkAbortedReads(t)
		} else if s, r := k.readBeforeCommit(t); r != nil {
			k.set.Addf(k.recordsAnomaly(checker.PrecommittedRead, t, []int32{s}, r),
				"%s returned %s while %s was still open: its commit was requested at %s",
				describeRead(r), k.describeRecord(s), t, histories.Seconds(t.Commit.Call))
		}
	}
}

// checkAbortedReads reports each partition in which a record of an aborted transaction was read.
func (k *checkState) checkAbortedReads(t *transaction) {
	if !t.observed() {
		return
	}
	part := func(s int32) int32 { return k.run.Sends[s].Part }
	read := slices.DeleteFunc(slices.Clone(t.Sends), func(s int32) bool { return k.firstRead(s) == nil })
	slices.SortStableFunc(read, func(a, b int32) int { return cmp.Compare(part(a), part(b)) })
	for len(read) > 0 {
		n := sort.Search(len(read), func(i int) bool { return part(read[i]) > part(read[0]) })
		r := k.firstRead(read[0])
		k.set.Addf(k.recordsAnomaly(checker.AbortedRead, t, read[:n], r), "%s %s, but %s returned its %s%s",
			t, t.describeOutcome(), describeRead(r), k.describeRecord(read[0]), andMore(n-1))
		read = read[n:]
	}
}

// readBeforeCommit returns a record that was read before the commit was requested, with that read.
func (k *checkState) readBeforeCommit(t *transaction) (int32, *recorded.Read) {
	for _, s := range t.Sends {
		if r := k.firstRead(s); r != nil && r.Done < t.Commit.Invoke {
			return s, r
		}
	}
	return 0, nil
}

// recordsAnomaly returns an anomaly about records of one partition, of which r returned the first.
func (k *checkState) recordsAnomaly(class checker.Class, t *transaction, sends []int32, r *recorded.Read) checker.Anomaly {
	first := &k.run.Sends[sends[0]]
	a := t.anomaly(class, first.Part, first.Invoke, first.Done, r.Invoke, r.Done)
	for _, s := range sends {
		a.Values, a.Offsets = append(a.Values, k.run.Sends[s].Value), append(a.Offsets, k.records[s].offset)
	}
	return a
}

func (k *checkState) describeRecord(s int32) string {
	return fmt.Sprintf("message %d at offset %d of partition %d", k.run.Sends[s].Value, k.records[s].offset, k.run.Sends[s].Part)
}

func describeRead(r *recorded.Read) string {
	if r.F == histories.Final {
		return "the final read_committed read"
	}
	return "a read_committed poll at " + histories.Seconds(r.Return)
}

func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", n)
}
