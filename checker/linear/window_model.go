package linear

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"html"
	"maps"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// slotBytes is the size of a slot in the model state. A window is a small set of operations around
// a violation, and its log has one slot for each offset that they involve. The state is a string in
// which each slot holds the index of the operation that filled it, plus one.
const slotBytes = 2

// porcupineModel returns the Porcupine model of the window's log.
func (w *window) porcupineModel(ctx context.Context) porcupine.Model {
	seed := maphash.MakeSeed()
	return porcupine.Model{
		Init: func() any { return string(make([]byte, slotBytes*len(w.offsets))) },
		Step: func(state, input, _ any) (bool, any) {
			log, i := state.(string), input.(int)
			if ctx.Err() != nil { // canceled: reject every step, so that the search ends
				return false, log
			}
			if op := &w.ops[i]; op.send < 0 {
				return w.isLegalRead(op, log), log
			}
			return w.applyAppend(i, log)
		},
		Hash:                      func(state any) uint64 { return maphash.String(seed, state.(string)) },
		DescribeOperation:         func(input, _ any) string { return w.describe(&w.ops[input.(int)]) },
		DescribeOperationMetadata: func(metadata any) string { return html.EscapeString(metadata.(string)) },
		DescribeState:             func(state any) string { return w.describeLog(state.(string)) },
	}
}

// slotWriter returns the index of the operation that filled a slot, or -1 if it is empty.
func slotWriter(log string, slot int) int {
	return int(binary.BigEndian.Uint16([]byte(log[slotBytes*slot:]))) - 1
}

// applyAppend applies the i-th operation, a send, to the log, unless its offset or a higher one is
// taken. It returns whether the step is legal, and the new log.
func (w *window) applyAppend(i int, log string) (bool, string) {
	op := &w.ops[i]
	if op.cannotAppend {
		return true, log
	}
	free := log[slotBytes*op.slot:]
	if op.offset == histories.Unset {
		free = free[:slotBytes]
	}
	if strings.Trim(free, "\x00") != "" {
		return !op.mustAppend, log
	}
	next := []byte(log)
	binary.BigEndian.PutUint16(next[slotBytes*op.slot:], uint16(i+1)) // a window has few operations
	return true, string(next)
}

// isLegalRead reports whether the result of a read is consistent with the log.
func (w *window) isLegalRead(op *windowOp, log string) bool {
	isViolated := func(want slotConstraint) bool {
		writer := slotWriter(log, want.slot)
		if writer < 0 {
			return want.kind != wantEmpty
		}
		return want.kind == wantEmpty || want.kind == wantValue && w.valueOf(writer) != want.value
	}
	return !op.illegal && !slices.ContainsFunc(op.constraints, isViolated)
}

// valueOf returns the value that the i-th operation sent.
func (w *window) valueOf(i int) int64 { return w.m.run.Sends[w.ops[i].send].Value }

// operations converts the window to Porcupine operations. Each process gets one row, plus extra
// rows for its concurrent operations.
func (w *window) operations() []porcupine.Operation {
	end := int64(0)
	for i := range w.ops {
		end = max(end, w.ops[i].call)
		if w.ops[i].ret != recorded.Never {
			end = max(end, w.ops[i].ret)
		}
	}
	ops := make([]porcupine.Operation, len(w.ops))
	rows := make(map[[2]int]int64) // (process, row) -> when the row becomes free
	keys := make([][2]int, len(w.ops))
	for i := range w.ops {
		op := &w.ops[i]
		ops[i] = porcupine.Operation{Input: i, Call: op.call, Return: min(op.ret, end+1), Metadata: w.tooltip(op)}
		key := [2]int{w.processOf(op), 0}
		for until, ok := rows[key]; ok && until >= op.call; until, ok = rows[key] {
			key[1]++
		}
		rows[key], keys[i] = ops[i].Return, key
	}
	byProcess := func(a, b [2]int) int { return slices.Compare(a[:], b[:]) }
	order := slices.SortedFunc(maps.Keys(rows), byProcess)
	for i, key := range keys {
		ops[i].ClientId, _ = slices.BinarySearchFunc(order, key, byProcess)
	}
	return ops
}

// search checks the window with Porcupine.
func (w *window) search(ctx context.Context) porcupine.CheckResult {
	return boundedSearch(ctx, w.porcupineModel, w.operations(), windowSteps)
}
