package txn_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
)

// world is a generated history with an outcome for every transaction. Its methods apply the
// definitions to the raw ops, and share no code with the checker. A history is valid if one of its
// worlds has no violation.
type world struct {
	ok        map[string][]*histories.Op // successful completions, by function
	requests  map[int64]*histories.Op    // invocations of commits, by transaction
	committed map[int64]bool             // transaction 0 stands for plain sends
	broken    map[checker.Class]bool
}

// worlds enumerates the outcomes of the indeterminate transactions.
func worlds(h histories.History) (all []*world) {
	ok, requests := make(map[string][]*histories.Op), make(map[int64]*histories.Op)
	var indeterminate []int64
	for op := range h.Ops() {
		switch {
		case op.Type == histories.OK:
			ok[op.F] = append(ok[op.F], op)
		case op.F == histories.CommitTxn && op.Type == histories.Invoke:
			requests[op.Txn] = op
		case op.F == histories.CommitTxn && op.Type == histories.Info:
			indeterminate = append(indeterminate, op.Txn)
		}
	}
	for choice := range 1 << len(indeterminate) {
		w := &world{ok, requests, map[int64]bool{0: true}, make(map[checker.Class]bool)}
		for _, op := range ok[histories.CommitTxn] {
			w.committed[op.Txn] = true
		}
		for bit, number := range indeterminate {
			w.committed[number] = choice>>bit&1 == 1
		}
		w.records()
		w.offsets()
		w.processing()
		w.fencing()
		w.broken[checker.G1c] = w.cyclic(w.reads)
		all = append(all, w)
	}
	return all
}

func (w *world) forbid(class checker.Class, happened bool) {
	w.broken[class] = w.broken[class] || happened
}

func returns(read, send *histories.Op) bool {
	return slices.ContainsFunc(read.Msgs, func(m histories.Message) bool { return m.Value == send.Value })
}

// records does not distinguish lost from torn transactions: both violate atomicity.
func (w *world) records() {
	for _, read := range slices.Concat(w.ok[histories.Poll], w.ok[histories.Final]) {
		final := read.F == histories.Final
		w.forbid(checker.HangingTransaction, final && read.ReadCommitted && read.LSO < read.HW)
		for _, send := range w.ok[histories.Send] {
			switch {
			case send.Txn == 0, send.Part != read.Part:
			case !returns(read, send):
				w.forbid(checker.TornTransaction, final && w.committed[send.Txn] && send.Offset < read.Next)
			case read.ReadCommitted:
				w.forbid(checker.AbortedRead, !w.committed[send.Txn])
				w.forbid(checker.PrecommittedRead, w.committed[send.Txn] && read.Index < w.requests[send.Txn].Index)
			}
		}
	}
}

// offsets requires each fetch to return the offset of the latest committed transaction.
func (w *world) offsets() {
	for _, fetch := range w.ok[histories.Committed] {
		stored := []int64{0}
		for _, c := range w.ok[histories.Commit] {
			if c.Part == fetch.Part && c.Index < fetch.Index && w.committed[c.Txn] {
				stored = append(stored, c.Offset)
			}
		}
		known := slices.Contains(stored, fetch.Offset)
		w.forbid(checker.AbortedRead, !known)
		w.forbid(checker.TornTransaction, known && fetch.Offset != stored[len(stored)-1])
	}
}

func (w *world) processing() {
	for _, send := range w.ok[histories.Send] {
		times := 0
		for _, p := range w.ok[histories.Process] {
			if w.committed[p.Txn] && returns(p, send) {
				times++
			}
		}
		w.forbid(checker.DuplicateProcessing, times > 1)
		for _, c := range w.ok[histories.Commit] {
			passed := w.committed[c.Txn] && c.Part == send.Part && c.Offset > send.Offset
			w.forbid(checker.SkippedMessage, passed && w.committed[send.Txn] && times == 0)
		}
	}
}

// fencing requires a commit to come from the producer that was initialized last.
func (w *world) fencing() {
	for number, request := range w.requests {
		current := ""
		for _, op := range w.ok[histories.InitTxn] {
			if op.Transactor.ID == request.Transactor.ID && op.Index < request.Index {
				current = op.Transactor.Name
			}
		}
		w.forbid(checker.FencedCommit, w.committed[number] && current != request.Transactor.Name)
	}
}

func (*world) reads(send, op *histories.Op) bool { return op.F == histories.Poll && returns(op, send) }

func (*world) follows(send, op *histories.Op) bool {
	return op.F == histories.Send && op.Part == send.Part && op.Offset > send.Offset
}

// cyclic reports whether the transitive closure of all dependencies has a cycle through one of the
// first kind.
func (w *world) cyclic(kinds ...func(send, op *histories.Op) bool) bool {
	var first, reach [64]uint64
	ops := slices.Concat(w.ok[histories.Send], w.ok[histories.Poll])
	for _, send := range w.ok[histories.Send] {
		for _, op := range ops {
			if send.Txn*op.Txn == 0 || send.Txn == op.Txn || !w.committed[send.Txn] || !w.committed[op.Txn] {
				continue
			}
			if kinds[0](send, op) {
				first[op.Txn] |= 1 << send.Txn
			}
			for _, depends := range kinds {
				if depends(send, op) {
					reach[send.Txn] |= 1 << op.Txn
				}
			}
		}
	}
	for via := range reach {
		for from := range reach {
			if reach[from]>>via&1 == 1 {
				reach[from] |= reach[via]
			}
			if reach[from]&first[from] != 0 {
				return true
			}
		}
	}
	return false
}

func (w *world) valid() bool { return !slices.Contains(slices.Collect(maps.Values(w.broken)), true) }

func byDesign(r checker.Result, class checker.Class) bool {
	return slices.ContainsFunc(r.ByDesign, func(e checker.Examples) bool { return e.First.Class == class })
}

// compareClasses requires a reported class to be violated in some world, and a class that is violated
// in every world to be reported.
func compareClasses(t *testing.T, seed int, all []*world, got checker.Result) {
	t.Helper()
	reported := make(map[checker.Class]bool)
	for _, a := range got.Anomalies {
		reported[a.Class] = true
	}
	reported[checker.TornTransaction] = reported[checker.TornTransaction] || reported[checker.LostTransaction]
	classes := []checker.Class{
		checker.AbortedRead, checker.PrecommittedRead, checker.FencedCommit, checker.HangingTransaction, checker.G1c,
		checker.TornTransaction,
	}
	// Without atomicity, an outcome does not say whether a transaction has output.
	if !reported[checker.TornTransaction] && !reported[checker.AbortedRead] {
		classes = append(classes, checker.DuplicateProcessing, checker.SkippedMessage)
	}
	for _, class := range classes {
		agrees := slices.ContainsFunc(all, func(w *world) bool { return w.broken[class] == reported[class] })
		require.True(t, agrees, "seed %d, %s: %+v", seed, class, got.Anomalies)
	}
}

func TestAgreesWithBruteForce(t *testing.T) {
	seen := make(map[string]int)
	for seed := range trials.Size(1500, 20_000) {
		h := generate(uint64(seed), 10+seed%31, []float64{0.03, 0.1, 0.1, 0.6}[seed%4])
		got, all := txn.New(txn.Config{}).Check(t.Context(), h), worlds(h)
		valid := slices.IndexFunc(all, (*world).valid)
		require.Equal(t, valid < 0, got.Verdict == checker.Invalid, "seed %d: %+v", seed, got)
		compareClasses(t, seed, all, got)
		if valid >= 0 {
			w := all[valid]
			some := slices.ContainsFunc(w.ok[histories.Send], func(op *histories.Op) bool { return op.Txn > 0 && w.committed[op.Txn] })
			require.Equal(t, some, got.Verdict == checker.Valid, "seed %d: %s", seed, got.Reason)
			require.Equal(t, w.cyclic(w.follows), byDesign(got, checker.G0), "seed %d", seed)
			require.Equal(t, w.cyclic(w.reads, w.follows), byDesign(got, checker.G1c), "seed %d", seed)
		}
		seen[got.Verdict.String()]++
		for _, e := range got.ByDesign {
			seen["permitted "+string(e.First.Class)]++
		}
		for _, class := range classesOf(got.Anomalies) {
			seen[string(class)]++
		}
	}
	t.Log(seen)
	for _, name := range []string{
		checker.Valid.String(), checker.Invalid.String(), "aborted-read", "lost-transaction", "torn-transaction",
		"precommitted-read", "duplicate-processing", "skipped-message", "fenced-commit", "hanging-transaction", "G1c",
		"permitted G0", "permitted G1c",
	} {
		require.GreaterOrEqual(t, seen[name], 3, name)
	}
}
