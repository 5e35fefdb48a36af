package models

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// unobservedState stands for every state that no op observes. Such states need not be
// distinguished.
const unobservedState = "\x00"

func formatValue(state string) string {
	if state == unobservedState {
		return "a value that was never read"
	}
	return state
}

// checkRegister checks reads, writes and compare-and-sets. nil is a value like any other.
func (cs *checkState) checkRegister(all []*op) error {
	initials := slices.DeleteFunc([]jepsen.Value{"0", jepsen.Nil}, func(v jepsen.Value) bool { return v == cs.excludedInitial })
	if cs.opts.Initial != "" {
		initials = []jepsen.Value{cs.opts.Initial}
	}
	var ops []*op
	sources := make(map[jepsen.Value]*op)
	unique, firstWriteReturn := true, jepsen.Never
	for _, o := range all {
		if o.Mismatch {
			ops, unique = append(ops, o), false
			continue
		}
		if o.F != "read" {
			_, v, ok := writeValues(o)
			if !ok {
				return opErrorf(o, "a cas of %s (want [old new])", o.In.Short())
			}
			first := sources[v]
			unique = unique && (o.Type == histories.Fail || o.F == "write" && firstSource(first, o) == o)
			sources[v] = firstSource(first, o)
		}
		switch {
		case o.Type == histories.Fail, o.F == "read" && !isOK(o):
			continue
		case o.F != "read":
			firstWriteReturn = min(firstWriteReturn, o.Return)
		case o.Out == jepsen.Nil && cs.opts.IgnoreNilReads:
			continue
		}
		ops = append(ops, o)
	}
	valid := true
	for _, o := range ops {
		v := expectedValue(o)
		maySeeInitial := o.Call < firstWriteReturn && slices.Contains(initials, v)
		if isEmptyRead := o.F == "read" && v == jepsen.Nil; maySeeInitial && !isEmptyRead {
			cs.assumeInitial(v)
		}
		if o.F == "read" && !slices.Contains(initials, o.Out) && cs.reportIfUnwritten(o.Out, o, sources[o.Out]) {
			valid = false
		}
		if w := sources[v]; o.F == "read" && maySeeInitial && w != nil && w.Type != histories.Fail {
			unique = false // it may have read either the write or the initial value
		}
	}
	switch {
	case !valid:
	case unique:
		cs.checkZones(ops)
	default:
		cs.linearize(registerMachine(ops, initials))
	}
	return nil
}

// writeValues returns the expected and the new value of a write or a cas. from is empty for a
// write.
func writeValues(o *op) (from, to jepsen.Value, ok bool) {
	if o.F == "cas" {
		return o.In.Pair()
	}
	return "", o.In, true
}

// expectedValue returns the value that an op needs the register to hold. It is empty for a write.
func expectedValue(o *op) jepsen.Value {
	if o.F == "read" {
		return o.Out
	}
	from, _, _ := writeValues(o)
	return from
}

func registerMachine(ops []*op, initials []jepsen.Value) *machine {
	m := &machine{format: formatValue, steps: make([]step, 0, len(ops))}
	observed := make(map[jepsen.Value]bool)
	for _, v := range initials {
		m.initialStates = append(m.initialStates, string(v))
	}
	for _, o := range ops {
		observed[expectedValue(o)] = true
	}
	const fewOps = 1000 // in shorter histories, explanations name the unobserved values too
	for _, o := range ops {
		from, to, _ := writeValues(o)
		if o.Mismatch {
			m.steps = append(m.steps, step{op: o, effect: "not " + string(from), readOnly: true, apply: func(state string) (string, bool) {
				return state, state != string(from)
			}})
			continue
		}
		if o.F == "read" {
			from, to = o.Out, o.Out
		} else if !observed[to] && (!isOK(o) || len(ops) > fewOps) {
			to = unobservedState
		}
		if from != to || isOK(o) {
			m.steps = append(m.steps, transition(o, string(from), string(to)))
		}
	}
	delete(observed, "")
	if len(observed) < minWidth {
		m.states = []string{unobservedState}
		for _, v := range slices.Sorted(maps.Keys(observed)) {
			m.states = append(m.states, string(v))
		}
	}
	return m
}

// transition is a step from one state to another. An empty from is any state.
func transition(o *op, from, to string) step {
	return step{op: o, effect: from + "\n" + to, readOnly: from == to, apply: func(state string) (string, bool) {
		return to, from == "" || state == from
	}}
}

// zone bounds the period in which the register held a value that was written once. Among the
// value's write and reads, first returned earliest, and last was called latest. The register held
// the value at some time before first returned, and at some time after last was called.
type zone struct {
	value       jepsen.Value
	first, last *op // first is nil for the initial value
}

func (z *zone) firstReturn() int {
	if z.first == nil {
		return math.MinInt
	}
	return z.first.Return
}

// checkZones checks a register whose writes are unique, in O(n log n): Gibbons and Korach, "Testing
// shared memories", 1997. A zone is forward if first returned before last was called. The register
// then held its value for the whole time in between, so no other zone fits inside.
func (cs *checkState) checkZones(ops []*op) {
	var zones []zone
	index := make(map[jepsen.Value]int)
	for _, o := range ops {
		if o.F == "write" {
			index[o.In], zones = len(zones), append(zones, zone{o.In, o, o})
		}
	}
	writes := slices.Clone(zones)
	for _, o := range ops {
		if o.F != "read" {
			continue
		}
		i, ok := index[o.Out]
		if !ok {
			i, index[o.Out], zones = len(zones), len(zones), append(zones, zone{o.Out, nil, o})
		} else if i < len(writes) && cs.reportIfUnwritten(o.Out, o, writes[i].first) {
			return // the initial value, read after it was overwritten and before it was written again
		}
		z := &zones[i]
		if o.Return < z.firstReturn() {
			z.first = o
		}
		if o.Call > z.last.Call {
			z.last = o
		}
	}
	forward := slices.DeleteFunc(slices.Clone(zones), func(z zone) bool { return z.last.Call < z.firstReturn() })
	slices.SortFunc(forward, func(a, b zone) int { return cmp.Compare(a.firstReturn(), b.firstReturn()) })
	for i := 1; i < len(forward); i++ {
		if forward[i].firstReturn() < forward[i-1].last.Call {
			cs.reportZoneConflict(&forward[i-1], &forward[i])
			return
		}
	}
	for i := range zones {
		z := &zones[i]
		before := sort.Search(len(forward), func(k int) bool { return forward[k].firstReturn() > z.last.Call }) - 1
		if z.last.Call < z.firstReturn() && before >= 0 && z.firstReturn() < forward[before].last.Call {
			cs.reportZoneConflict(&forward[before], z)
			return
		}
	}
}

// reportZoneConflict reports that the register held b's value while it had to hold a's.
func (cs *checkState) reportZoneConflict(a, b *zone) {
	witnesses := []*op{a.first, a.last, b.first, b.last}
	if b.first == nil {
		cs.report(checker.Nonlinearizable, b.value, witnesses, "%s read %s and %s read %s, but neither value was written",
			a.last, a.value, b.last, b.value)
		return
	}
	if a.first == nil {
		cs.report(checker.Nonlinearizable, a.value, witnesses, "%s read the initial %s, but the register held %s before it began (%s)",
			a.last, a.value, b.value, b.first)
		return
	}
	cs.report(checker.Nonlinearizable, a.value, witnesses,
		"%s is written once, but the register held it both before %s (%s ended before %s began) and after (%s ended before %s began)",
		a.value, b.value, a.first, b.last, b.first, a.last)
}

// checkMutex checks a lock that is initially free. As in Knossos, any process may release it.
func (cs *checkState) checkMutex(ops []*op) error {
	const free, held = "the lock free", "the lock held"
	m := &machine{initialStates: []string{free}, states: []string{free, held}, format: formatValue}
	for _, o := range ops {
		switch {
		case o.Type == histories.Fail:
		case o.F == "acquire":
			m.steps = append(m.steps, transition(o, free, held))
		default:
			m.steps = append(m.steps, transition(o, held, free))
		}
	}
	cs.linearize(m)
	return nil
}

// checkKV checks one key of the key-value store in Porcupine's tests. Its value is an initially
// empty string.
func (cs *checkState) checkKV(ops []*op) error {
	text := func(v jepsen.Value) string {
		if v == jepsen.Nil {
			return ""
		}
		return v.Text()
	}
	var read []string
	for _, o := range ops {
		if o.F == "get" && isOK(o) {
			read = append(read, text(o.Out))
		}
	}
	slices.Sort(read)
	// Each order of concurrent appends gives a different string. Only prefixes of a get's result
	// matter.
	canonicalize := func(state string) (string, bool) {
		if i, _ := slices.BinarySearch(read, state); i < len(read) && strings.HasPrefix(read[i], state) {
			return read[i][:len(state)], true
		}
		return unobservedState, true
	}
	m := &machine{initialStates: []string{""}, format: func(state string) string {
		const maxSuffix = 40 // in bytes; the strings differ at the end
		if state == unobservedState {
			return formatValue(state)
		} else if len(state) > maxSuffix {
			state = "..." + strings.ToValidUTF8(state[len(state)-maxSuffix:], "")
		}
		return `"` + state + `"`
	}}
	for _, o := range ops {
		v := text(displayValue(o))
		st := step{op: o, effect: o.F + " " + v, readOnly: o.F == "get"}
		switch {
		case o.Type == histories.Fail, st.readOnly && !isOK(o):
			continue
		case st.readOnly:
			st.apply = func(state string) (string, bool) { return state, state == v }
		case o.F == "put":
			st.apply = func(string) (string, bool) { return canonicalize(v) }
		default:
			st.apply = func(state string) (string, bool) { return canonicalize(state + v) }
		}
		m.steps = append(m.steps, st)
	}
	cs.linearize(m)
	return nil
}

// nilOrZero is the state of a multi-register's register until a read shows which of the two it began as.
const nilOrZero = "nil or 0"

// access is a micro-op of a multi-register.
type access struct {
	isWrite  bool
	register int
	value    string
}

// resolves reports whether a read shows the initial value of a register that holds the given state.
func (a access) resolves(held string) bool {
	return held == nilOrZero && (a.value == "0" || a.value == string(jepsen.Nil))
}

// registerTxn is an op of a multi-register that may have taken effect.
type registerTxn struct {
	op       *op
	steps    jepsen.Value
	accesses []access
}

func (t registerTxn) apply(state string) (next string, legal bool) {
	values := strings.Split(state, "\n")
	for _, a := range t.accesses {
		if held := values[a.register]; !a.isWrite && held != a.value && !a.resolves(held) {
			return "", false
		}
		values[a.register] = a.value
	}
	return strings.Join(values, "\n"), true
}

// initialRegisters returns the initial state of each register. It avoids nilOrZero where the history
// decides the value, because the search is much faster with reads that change no state.
func (cs *checkState) initialRegisters(names []string, txns []registerTxn) []string {
	readsNil, writesNil := make([]bool, len(names)), make([]bool, len(names))
	for _, t := range txns {
		for _, a := range t.accesses {
			if a.value == string(jepsen.Nil) && a.isWrite {
				writesNil[a.register] = true
			} else if a.value == string(jepsen.Nil) {
				readsNil[a.register] = true
			}
		}
	}
	start := make([]string, len(names))
	for i, name := range names {
		switch {
		case cs.opts.Initial.IsMap():
			start[i] = string(cmp.Or(cs.opts.Initial.Get(name), jepsen.Nil))
		case cs.opts.Initial != "":
			start[i] = string(cs.opts.Initial)
		case cs.excludedInitial == "0", readsNil[i] && !writesNil[i]:
			start[i] = string(jepsen.Nil)
		case readsNil[i]:
			start[i] = nilOrZero
		default:
			start[i] = "0"
		}
	}
	return start
}

// checkMultiRegister checks ops that access several registers atomically, such as [[:read :x 1]
// [:write :y 2]]. A state has one line per register.
func (cs *checkState) checkMultiRegister(ops []*op) error {
	var names []string
	var txns []registerTxn
	for _, o := range ops {
		steps := o.In
		if isOK(o) {
			steps = o.Out
		}
		accesses, err := cs.parseAccesses(steps, isOK(o), &names)
		if err != nil {
			return opErrorf(o, "the value %s (%v)", steps.Short(), err)
		}
		writes := slices.ContainsFunc(accesses, func(a access) bool { return a.isWrite })
		if isOK(o) || writes && o.Type != histories.Fail {
			txns = append(txns, registerTxn{o, steps, accesses})
		}
	}
	start := cs.initialRegisters(names, txns)
	m := &machine{initialStates: []string{strings.Join(start, "\n")}}
	mayChangeState := func(a access) bool { return a.isWrite || a.resolves(start[a.register]) }
	for _, t := range txns {
		m.steps = append(m.steps, step{
			op: t.op, effect: t.op.Type.String() + string(t.steps), readOnly: !slices.ContainsFunc(t.accesses, mayChangeState), apply: t.apply,
		})
	}
	m.format = func(state string) string {
		values := strings.Split(state, "\n")
		for i, name := range names {
			values[i] = name + "=" + values[i]
		}
		return strings.Join(values, " ")
	}
	cs.linearize(m)
	return nil
}

// parseAccesses parses micro-ops, and adds their registers to names. It drops reads that do not
// constrain the state.
func (cs *checkState) parseAccesses(steps jepsen.Value, succeeded bool, names *[]string) (all []access, err error) {
	errShape := errors.New("want [[:read key value] [:write key value] ...]")
	if !steps.IsList() {
		return nil, errShape
	}
	for step := range steps.Items() {
		parts, f := slices.Collect(step.Items()), microOpFunc(step)
		if len(parts) != 3 || !slices.Contains([]string{"read", "r", "write", "w"}, f) {
			return nil, errShape
		}
		if !slices.Contains(*names, parts[1].Text()) {
			*names = append(*names, parts[1].Text())
		}
		a := access{f[0] == 'w', slices.Index(*names, parts[1].Text()), string(parts[2])}
		if !a.isWrite && parts[2] == "0" {
			cs.assumeInitial(parts[2])
		}
		if a.isWrite || succeeded && (parts[2] != jepsen.Nil || !cs.opts.IgnoreNilReads) {
			all = append(all, a)
		}
	}
	return all, nil
}
