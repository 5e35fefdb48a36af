// Package models checks imported histories (package jepsen) against a model, such as a register, a
// queue, a set or a log. [Help] lists the models.
//
// In every model, as in Knossos, an op that failed did not take effect. An op that ended
// as info, or never completed, is indeterminate: it may take effect at any time after its
// invocation. Only the log model supports transactions.
package models

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// MaxValues is how many values an Anomaly lists.
const MaxValues = 1000

// Options configure a check.
type Options struct {
	Model string // one of Names; if empty, it is inferred from the ops
	// Initial is the initial value of a register or a counter, or the total of a bank. The default
	// is nil or 0 for a register, 0 for a counter, and the first total that was read for a bank.
	Initial jepsen.Value
	// Independent treats each value as a [key value] tuple, even if that cannot be inferred from
	// the ops.
	Independent bool
	// IgnoreNilReads treats a register's read of nil as no observation, as Knossos does.
	IgnoreNilReads bool
	// AllowUnread waives the check of acknowledged writes that no read follows.
	AllowUnread bool
	// Partial means that the ops are a part of a history, so they need not observe anything.
	Partial bool
}

// Anomaly sums up the violations of one class.
type Anomaly struct {
	Class       checker.Class
	Count       int
	Values      []jepsen.Value // the affected values, if any; at most MaxValues
	Explanation string         // explains the first violation
	Witnesses   []*jepsen.Op   // the ops that prove the first violation, in call order
}

// Result is the outcome of checking a history.
type Result struct {
	Model     string
	Keys      int // the number of independently checked keys; 0 without keys
	Anomalies []Anomaly
	Undecided []string // the reasons why parts of the check were inconclusive
	Notes     []string // noteworthy behavior that the model allows; never a skipped check

	ops []*op // all checked ops, in call order
}

// Verdict returns Invalid if there is an anomaly, Unknown if a part of the check was inconclusive,
// and Valid otherwise.
func (r *Result) Verdict() checker.Verdict {
	switch {
	case len(r.Anomalies) > 0:
		return checker.Invalid
	case len(r.Undecided) > 0:
		return checker.Unknown
	}
	return checker.Valid
}

// op is an op of the history. Its F is the model's canonical function name.
type op = jepsen.Op

// model describes a data type that a history can be checked against.
type model struct {
	name     string
	funcSpec string // its functions, separated by spaces; a=b makes a an alias of b
	check    func(cs *checkState, ops []*op) error
	// A linearizable model rejects a history with an unknown function, because such an op could change
	// the state. Other models check the rest, and are inconclusive if such an op has a value.
	linearizable bool
	help         string // its main functions, and the property that it checks
}

func allModels() []model {
	const (
		reads  = "read final-read=read "
		queues = "enqueue dequeue drain"
		sets   = reads + "add broadcast=add"
	)
	return []model{
		{"log", "send poll assign subscribe txn delete", (*checkState).checkLog, false,
			"send, poll, txn, assign, subscribe; no anomaly of jepsen.tests.kafka"},
		{"register", reads + "write", (*checkState).checkRegister, true,
			"read, write; linearizable"},
		{"cas-register", reads + "write cas", (*checkState).checkRegister, true,
			"read, write, cas; linearizable"},
		{"multi-register", "txn read=txn write=txn", (*checkState).checkMultiRegister, true,
			"txn of reads and writes; linearizable"},
		{"kv", "get put append", (*checkState).checkKV, true,
			"get, put, append; linearizable"},
		{"mutex", "acquire release lock=acquire unlock=release", (*checkState).checkMutex, true,
			"acquire, release; linearizable"},
		{"queue", queues, (*checkState).checkQueue, true,
			"enqueue, dequeue, drain; linearizable, first in, first out"},
		{"unordered-queue", queues, (*checkState).checkUnorderedQueue, false,
			"enqueue, dequeue, drain; each dequeue has its own enqueue (Jepsen's queue)"},
		{"total-queue", queues, (*checkState).checkTotalQueue, false,
			"enqueue, dequeue, drain; every acknowledged element is dequeued at least once"},
		{"set", sets, ofSet((*setCheck).checkSet), false,
			"add, read; the last read has every acknowledged element"},
		{"set-full", sets, ofSet((*setCheck).checkSetFull), false,
			"add, read; no element is lost, but reads may be stale"},
		{"linearizable-set", sets, ofSet((*setCheck).checkLinearizableSet), true,
			"add, read; linearizable"},
		{"unique-ids", "generate", (*checkState).checkUniqueIDs, false,
			"generate; no duplicate"},
		{"counter", reads + "add", (*checkState).checkCounter, false,
			"add, read; no read is out-of-bounds"},
		{eventualCounter, reads + "add", (*checkState).checkCounter, false,
			"add, read; no final read is out-of-bounds (Maelstrom's counters)"},
		{"bank", reads + "transfer", (*checkState).checkBank, false,
			"transfer, read; no wrong-total or negative-balance"},
	}
}

// Names returns the names of the models.
func Names() []string {
	var names []string
	for _, m := range allModels() {
		names = append(names, m.name)
	}
	return names
}

// Help returns a line for each model, with its name, its functions and the property that it checks.
func Help() string {
	var lines []string
	for _, m := range allModels() {
		lines = append(lines, m.name+": "+m.help)
	}
	return strings.Join(lines, "\n")
}

// functions maps each function and alias of the model to its canonical name.
func (m *model) functions() map[string]string {
	fs := make(map[string]string)
	for f := range strings.FieldsSeq(m.funcSpec) {
		alias, name, _ := strings.Cut(f, "=")
		fs[alias] = cmp.Or(name, alias)
	}
	return fs
}

// checkState is the state of one check of a history.
type checkState struct {
	ctx      context.Context
	opts     Options
	res      Result
	key      jepsen.Value // the key being checked; empty if the history has no keys
	deferred []func()     // long searches, which run last so that they cannot starve other keys
	counters []noteCounter

	// See assumptions.go.
	assumedInitials []jepsen.Value // initial values of registers that the verdict may depend on
	initialNote     string         // the assumed initial value of a counter or a bank
	excludedInitial jepsen.Value   // an initial value that this check does not assume
	lenient         bool           // ops may have had fields that the file omits
}

// noteCounter is a note whose format contains a count.
type noteCounter struct {
	format string
	n      int
}

// Check checks a history against a model. It returns an error if the history does not fit the
// model. Parts that are unfinished when ctx ends are inconclusive.
func Check(ctx context.Context, h *jepsen.History, opts Options) (*Result, error) {
	m, err := chooseModel(h, opts)
	if err != nil {
		return nil, err
	}
	cs := &checkState{ctx: ctx, opts: opts}
	if err := cs.run(h, &m); err != nil {
		return nil, err
	}
	cs.noteInitialValue(h, &m)
	cs.recheckAbridged(h, &m)
	if m.name == "queue" && len(cs.res.Anomalies) > 0 {
		opts.Model = "unordered-queue"
		if res, err := Check(ctx, h, opts); err == nil && len(res.Anomalies) == 0 {
			cs.res.Notes = append(cs.res.Notes,
				"queue is first in, first out; Jepsen's queue checker corresponds to --as unordered-queue, which finds no anomaly")
		}
	}
	slices.SortStableFunc(cs.res.Anomalies, func(a, b Anomaly) int { return a.Class.Weight() - b.Class.Weight() })
	return &cs.res, nil
}

// run checks each key of a history, and fills in the result.
func (cs *checkState) run(h *jepsen.History, m *model) error {
	cs.res.Model = m.name
	ops, err := cs.selectOps(h, m)
	if err != nil {
		return err
	}
	cs.res.ops = ops
	groups := [][]*op{ops}
	if m.name != "log" {
		if groups, err = groupByKey(ops, cs.opts.Independent); err != nil {
			return err
		}
	}
	for _, group := range groups {
		if len(group) > 0 && group[0].Key != "" && m.name != "log" {
			cs.key, cs.res.Keys = group[0].Key, len(groups)
		}
		if m.linearizable {
			cs.useCompletedValues(group)
		}
		if err := m.check(cs, group); err != nil {
			return err
		}
	}
	for _, search := range cs.deferred {
		search()
	}
	for _, t := range cs.counters {
		cs.res.Notes = append(cs.res.Notes, fmt.Sprintf(t.format, t.n))
	}
	cs.key = ""
	cs.requireEvidence(h, ops)
	return nil
}

// requireEvidence makes the result inconclusive if the history is cut off, or cannot violate any model.
func (cs *checkState) requireEvidence(h *jepsen.History, ops []*op) {
	checksEachWrite := slices.Contains([]string{"log", "total-queue", "set", "set-full", "linearizable-set"}, cs.res.Model)
	switch {
	case cs.opts.Partial || len(cs.res.Undecided) > 0:
	case !slices.ContainsFunc(ops, isOK):
		cs.addInconclusive("no operation of the model succeeded")
	case !slices.ContainsFunc(ops, observesState):
		cs.addInconclusive("no read succeeded, so the writes were not checked")
	case !checksEachWrite && !cs.opts.AllowUnread:
		cs.requireReadsAfterWrites(ops)
	}
	if h.TruncatedLine > 0 {
		cs.addInconclusive("the file ends inside line %d, so the rest of the history is missing. "+
			"To check only the earlier part, remove that line", h.TruncatedLine)
	}
}

// selectOps returns copies of the ops that a model knows.
func (cs *checkState) selectOps(h *jepsen.History, m *model) ([]*op, error) {
	fs, copies := m.functions(), slices.Clone(h.Ops)
	ops := make([]*op, 0, len(copies))
	var unknown *op
	var unchecked []*op // unknown ops that may have changed or observed the state
	for i := range copies {
		o := &copies[i]
		switch f, known := fs[o.F]; {
		case known:
			o.F, ops = f, append(ops, o)
		case m.name == "log" && o.F == "crash":
			ops = append(ops, o)
		case isNoOp(o.F):
		case m.linearizable && o.Type != histories.Fail:
			return nil, opErrorf(o, "the %s model has no function %s%s", m.name, o.F, modelHint(h))
		default:
			unknown = cmp.Or(unknown, o)
			if hasValue := o.In != jepsen.Nil || isOK(o) && o.Out != jepsen.Nil; hasValue && o.Type != histories.Fail {
				unchecked = append(unchecked, o)
				continue
			}
			cs.countNote("operations ignored because the model has no function " + strings.ReplaceAll(o.F, "%", "%%") + ": %d")
		}
	}
	if unknown != nil && (len(ops) == 0 ||
		!slices.Contains(matchingModels(h), strings.TrimPrefix(m.name, "eventual-")) && len(matchingModels(h)) > 0) {
		return nil, opErrorf(unknown, "the %s model has no function %s%s", m.name, unknown.F, modelHint(h))
	}
	if len(unchecked) > 0 {
		cs.addInconclusive("the %s model has no function %s, so %s and %d more were not checked. Remove them if they do not matter",
			m.name, unchecked[0].F, unchecked[0], len(unchecked)-1)
	}
	normalizeValues(ops)
	return ops, nil
}

// normalizeValues rewrites two variant notations. A write whose value appears only in its
// completion gets it as input, and a cas of [key old new] becomes [key [old new]].
func normalizeValues(ops []*op) {
	keyed := true
	for _, o := range ops {
		if o.In == jepsen.Nil && isWrite(o.F) && (o.F != "write" || isOK(o)) {
			o.In = o.Out
		}
		if _, _, pair := o.In.Pair(); o.F == "write" && !pair {
			keyed = false
		}
	}
	for _, o := range ops {
		if !keyed || o.F != "cas" {
			continue
		}
		if v := slices.Collect(o.In.Items()); len(v) == 3 {
			o.In = "[" + v[0] + " [" + v[1] + " " + v[2] + "]]"
		}
	}
}

// useCompletedValues gives each ok write the value of its completion, as Knossos does for its
// linearizable models (knossos.history/complete). A completion without a value changes nothing, and
// neither does that of a cas without [old new]. The puts of kv follow Porcupine, which uses the input.
func (cs *checkState) useCompletedValues(ops []*op) {
	for _, o := range ops {
		_, _, isPair := o.Out.Pair()
		storesOut := o.F == "write" || o.F == "enqueue" || o.F == "add" || o.F == "cas" && isPair
		if storesOut && isOK(o) && o.Out != jepsen.Nil && o.Out != o.In {
			o.In = o.Out
			cs.countNote("writes that completed with another value than they were invoked with, which counts as stored, as in Knossos: %d")
		}
	}
}

// opErrorf returns an error, with a line number, for an op that does not fit the model.
func opErrorf(o *op, format string, args ...any) error {
	return &histories.LineError{Line: int64(o.Last().Line), Err: fmt.Errorf(format, args...)}
}

func isOK(o *op) bool { return o.Type == histories.OK }

// report counts a violation. Only the first one of each class keeps its explanation and witnesses.
// value may be empty, and witnesses may be nil or repeated.
func (cs *checkState) report(class checker.Class, value jepsen.Value, witnesses []*op, format string, args ...any) {
	i := slices.IndexFunc(cs.res.Anomalies, func(a Anomaly) bool { return a.Class == class })
	if i < 0 {
		var distinct []*op
		for _, o := range witnesses {
			if o != nil && !slices.Contains(distinct, o) {
				distinct = append(distinct, o)
			}
		}
		slices.SortStableFunc(distinct, func(a, b *op) int { return cmp.Compare(a.Call, b.Call) })
		i = len(cs.res.Anomalies)
		cs.res.Anomalies = append(cs.res.Anomalies, Anomaly{
			Class: class, Explanation: cs.formatExplanation(format, args), Witnesses: distinct,
		})
	}
	a := &cs.res.Anomalies[i]
	a.Count++
	if value != "" && len(a.Values) < MaxValues {
		if cs.key != "" {
			value = "[" + cs.key + " " + value + "]"
		}
		a.Values = append(a.Values, value)
	}
}

// formatExplanation formats a message, prefixed with the current key. It prints an op as its index.
func (cs *checkState) formatExplanation(format string, args []any) string {
	for i, arg := range args {
		switch arg := arg.(type) {
		case *op:
			args[i] = fmt.Sprintf("op %d", arg.Last().Index)
		case jepsen.Value:
			args[i] = arg.Short()
		}
	}
	if cs.key == "" {
		return fmt.Sprintf(format, args...)
	}
	return "key " + cs.key.Short() + ": " + fmt.Sprintf(format, args...)
}

// addInconclusive records why a part of the check was inconclusive.
func (cs *checkState) addInconclusive(format string, args ...any) {
	const maxListed = 10
	if len(cs.res.Undecided) < maxListed {
		cs.res.Undecided = append(cs.res.Undecided, cs.formatExplanation(format, args))
	} else {
		cs.countNote("other inconclusive checks: %d")
	}
}

// countNote increments the count in a note. Counts are summed over all keys.
func (cs *checkState) countNote(format string) {
	if i := slices.IndexFunc(cs.counters, func(t noteCounter) bool { return t.format == format }); i >= 0 {
		cs.counters[i].n++
	} else {
		cs.counters = append(cs.counters, noteCounter{format, 1})
	}
}

// reportIfUnwritten reports a phantom or an aborted read, and returns true, if no op can have
// written the value that reader returned. source is the op that tried to write it, or nil.
func (cs *checkState) reportIfUnwritten(v jepsen.Value, reader, source *op) bool {
	switch {
	case source == nil:
		cs.report(checker.Phantom, v, []*op{reader}, "%s returned %s, which was never written", reader, v)
	case source.Type == histories.Fail:
		cs.report(checker.AbortedRead, v, []*op{reader, source}, "%s returned %s, but its %s failed (%s)",
			reader, v, source.F, source)
	case reader.Return < source.Call:
		cs.report(checker.Phantom, v, []*op{reader, source}, "%s returned %s before its %s began (%s)",
			reader, v, source.F, source)
	default:
		return false
	}
	return true
}

// firstSource chooses, between two ops that write the same value, the one to which reads of it are
// attributed: first, unless it is nil or failed. first was called before next.
func firstSource(first, next *op) *op {
	if first == nil || first.Type == histories.Fail {
		return next
	}
	return first
}

// rankedOp is an op with a sort key, its rank, that any linearization must respect. An example is
// the offset of a send. The rank is known to lie in [lo, hi].
type rankedOp struct {
	call, ret int
	lo, hi    int
	op        *op
}

// findInversion finds an op that returned before another was called, though it has to come after
// it.
func findInversion(spans []rankedOp) (first, second *op) {
	byReturn := slices.Clone(spans)
	slices.SortFunc(byReturn, func(a, b rankedOp) int { return cmp.Compare(a.ret, b.ret) })
	slices.SortFunc(spans, func(a, b rankedOp) int { return cmp.Compare(a.call, b.call) })
	var highest *rankedOp
	for _, s := range spans {
		for ; len(byReturn) > 0 && byReturn[0].ret < s.call; byReturn = byReturn[1:] {
			if highest == nil || byReturn[0].lo > highest.lo {
				highest = &byReturn[0]
			}
		}
		if highest != nil && s.hi < highest.lo {
			return highest.op, s.op
		}
	}
	return nil, nil
}
