package linear

// This file is Porcupine's model of a compare-and-set register in which each value is written once.

import (
	"context"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// RegisterOp is a get, put or compare-and-set. Done is nil if it never completed.
type RegisterOp struct{ Invoke, Done *histories.Op }

func (op RegisterOp) completedAs(t histories.Type) bool { return op.Done != nil && op.Done.Type == t }

func (op RegisterOp) isMismatch() bool { return op.Done != nil && op.Done.IsMismatch() }

func (op RegisterOp) isWrite() bool { return op.Invoke.F != histories.Get && !op.isMismatch() }

// isIndeterminate reports whether op is a write that may take effect at any later time, or never.
func (op RegisterOp) isIndeterminate() bool {
	return op.isWrite() && !op.completedAs(histories.OK) && !op.completedAs(histories.Fail)
}

// RegisterSearch checks the registers of one run with Porcupine, within the limits that apply to the
// pieces of its logs. The zero value is ready to use.
type RegisterSearch struct{ budget searchBudget }

// Check decides whether the operations on one register are linearizable. The register is empty at
// first, and no two writes may have the same value. The verdict is Unknown if a limit was reached.
func (s *RegisterSearch) Check(ctx context.Context, ops []RegisterOp) checker.Verdict {
	ops = effectiveOps(ops)
	switch s.budget.spend(ctx, len(ops), registerHistory(ops).search) {
	case porcupine.Ok:
		return checker.Valid
	case porcupine.Illegal:
		return checker.Invalid
	default:
		return checker.Unknown
	}
}

// effectiveOps returns the operations that constrain a linearization. An indeterminate write does not,
// unless another operation has its value, or a mismatch may have found it: it can always take effect last.
func effectiveOps(all []RegisterOp) (ops []RegisterOp) {
	isNeeded, isWritten := make(map[int64]bool), make(map[int64]bool)
	var mismatches []RegisterOp
	for _, op := range all {
		if op.isWrite() {
			isWritten[op.Invoke.Value] = true
		}
		switch {
		case op.isMismatch():
			mismatches = append(mismatches, op)
		case op.Invoke.F == histories.Get && op.completedAs(histories.OK):
			isNeeded[op.Done.Value] = true
		case op.Invoke.F == histories.CAS && !op.completedAs(histories.Fail):
			isNeeded[op.Invoke.From] = true
		}
	}
	for _, op := range all {
		mayExplain := func(m RegisterOp) bool {
			replacesExpected := op.Invoke.F == histories.Put || op.Invoke.From == m.Invoke.From
			return isWritten[m.Invoke.From] && replacesExpected && op.Invoke.Index < m.Done.Index
		}
		hasResult := op.completedAs(histories.OK) || op.isMismatch()
		if hasResult || op.isIndeterminate() && (isNeeded[op.Invoke.Value] || slices.ContainsFunc(mismatches, mayExplain)) {
			ops = append(ops, op)
		}
	}
	return ops
}

// registerHistory is the input of one search. Its operations are successful, indeterminate or mismatches.
type registerHistory []RegisterOp

// registerState is a register's value, and the number of gets that have returned it.
type registerState struct {
	value int64
	reads int
}

// step applies an operation to a value.
func (op RegisterOp) step(value int64) (legal bool, next int64) {
	switch {
	case op.isMismatch():
		return op.Invoke.From != value, value
	case !op.isWrite():
		return op.Done.Value == value, value
	case op.Invoke.F == histories.CAS && op.Invoke.From != value:
		return op.isIndeterminate(), value
	}
	return true, op.Invoke.Value
}

// porcupineModel returns the model for a search. No value returns once it is overwritten, so a write
// waits for all gets of the current one. Otherwise Porcupine would try every subset of them.
func (h registerHistory) porcupineModel(ctx context.Context) porcupine.Model {
	reads := make(map[int64]int) // by value
	for _, op := range h {
		if op.Invoke.F == histories.Get {
			reads[op.Done.Value]++
		}
	}
	return porcupine.Model{
		Init: func() any { return registerState{value: histories.Unset} },
		Step: func(state, input, _ any) (bool, any) {
			s, op := state.(registerState), input.(RegisterOp)
			legal, next := op.step(s.value)
			switch {
			case !legal || ctx.Err() != nil:
				return false, state
			case op.Invoke.F == histories.Get:
				return true, registerState{s.value, s.reads + 1}
			case next == s.value:
				return true, state
			}
			return s.reads == reads[s.value], registerState{value: next}
		},
	}
}

// operations returns the history with op indexes as times. Indeterminate writes return at the given one.
func (h registerHistory) operations(end int64) []porcupine.Operation {
	ops := make([]porcupine.Operation, len(h))
	for i, op := range h {
		ops[i] = porcupine.Operation{Input: op, Call: op.Invoke.Index, Return: end}
		if !op.isIndeterminate() {
			ops[i].Return = op.Done.Index
		}
	}
	return ops
}

func (h registerHistory) search(ctx context.Context) porcupine.CheckResult {
	return boundedSearch(ctx, h.porcupineModel, h.operations(math.MaxInt64), max(windowSteps, stepsPerOp*len(h)))
}
