package linear

import (
	"context"
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// drawTimeout bounds the search that draws one window, which is a small set of operations around a
// violation.
const drawTimeout = 500 * time.Millisecond

// Porcupine only cross-checks the verdict of the main algorithm (sweep.go). Its search is bounded
// in steps, not in time, so that a history gets the same result on every machine, and memory is
// bounded too. The slow cases are not linearizable, which the main algorithm has already
// decided.
const (
	windowSteps = 100_000 // for one window
	// pieceOps is the default size of a piece. Each step copies a bit per operation, so small pieces
	// are faster.
	pieceOps = 256
	// stepsPerOp bounds the search of a piece. Without backtracking, placing one operation takes at
	// most a step for each of the others.
	stepsPerOp = pieceOps
)

// These limits bound Porcupine's work in one run, for each scope. A piece without a linearization
// costs about a hundred times as much as one that has one.
const (
	maxSearchedOps  = 500_000
	maxFailedPieces = 20
)

// searchBudget counts the work that those limits apply to.
type searchBudget struct{ ops, failedPieces int }

// spend runs the search of a piece with the given number of operations, unless the budget is spent.
func (b *searchBudget) spend(ctx context.Context, ops int, search func(context.Context) porcupine.CheckResult) porcupine.CheckResult {
	if ctx.Err() != nil || b.ops >= maxSearchedOps || b.failedPieces >= maxFailedPieces {
		return porcupine.Unknown
	}
	result := search(ctx)
	b.ops += ops
	if result != porcupine.Ok {
		b.failedPieces++
	}
	return result
}

// logState is the state of a piece's model: the length of the log, and the number of exact reads
// that have observed that length.
type logState struct {
	length int64
	reads  int
}

// isExact reports whether e is a read that shows the length of the log.
func (e *entry) isExact() bool { return e.send < 0 && e.minLen == e.maxLen }

// porcupineModel returns the log model of a piece. An append waits for the exact reads of the
// current length, which could not follow it anyway. Otherwise Porcupine would try every subset of
// concurrent reads before it backtracks over a premature append.
func (p *piece) porcupineModel(ctx context.Context) porcupine.Model {
	initial := p.opening.rank
	exactReads := make(map[int64]int) // by length
	for _, e := range p.entries {
		if e.isExact() {
			exactReads[e.minLen]++
		}
	}
	return porcupine.Model{
		Init: func() any { return logState{length: initial} },
		Step: func(state, input, _ any) (bool, any) {
			s, e := state.(logState), input.(*entry)
			switch {
			case ctx.Err() != nil: // out of time: end the search
			case e.send >= 0:
				if s.length == e.rank && s.reads == exactReads[s.length] {
					return true, logState{length: s.length + 1}
				}
			case e.isExact():
				if s.length == e.minLen {
					return true, logState{s.length, s.reads + 1}
				}
			default:
				return e.minLen <= s.length && s.length <= e.maxLen, state
			}
			return false, state
		},
	}
}

// search checks a piece with Porcupine. It uses op indexes as times, because they also order ops
// with equal timestamps.
func (p *piece) search(ctx context.Context) porcupine.CheckResult {
	ops := make([]porcupine.Operation, 0, len(p.entries)+1)
	for _, e := range append([]*entry{&p.opening}, p.entries...) {
		ops = append(ops, porcupine.Operation{Input: e, Call: e.call, Return: e.ret})
	}
	return boundedSearch(ctx, p.porcupineModel, ops, stepsPerOp*len(ops))
}

// crossCheck checks a swept model with Porcupine, piece by piece. It returns the number of
// operations in the pieces that Porcupine decided, and whether its result agrees with the sweep.
func (cs *checkState) crossCheck(ctx context.Context, m *model) (decided int, agrees bool) {
	size := min(cs.checker.cfg.PorcupineOps, pieceOps)
	if size < 0 {
		return 0, true
	}
	found := make(map[porcupine.CheckResult]bool)
	for _, p := range splitIntoPieces(m.entries, size) {
		result := cs.budgets[m.scope].spend(ctx, len(p.entries), p.search)
		if found[result] = true; result != porcupine.Unknown {
			decided += len(p.entries)
		}
	}
	if found[porcupine.Illegal] {
		return decided, m.hasInversion
	}
	return decided, found[porcupine.Unknown] || !m.hasInversion
}

func disagreement(m *model) string {
	return fmt.Sprintf("the sweep and Porcupine disagree about partition %d, which is a bug in assay", m.part.ID)
}

// boundedSearch runs a search of at most the given number of steps. The model must reject every
// step once its context is done, so that the search ends.
func boundedSearch(ctx context.Context, makeModel func(context.Context) porcupine.Model, ops []porcupine.Operation, steps int) porcupine.CheckResult {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	model := makeModel(ctx)
	step := model.Step
	// All ops are in one group, so only one goroutine changes steps.
	model.Step = func(state, input, output any) (bool, any) {
		if steps--; steps < 0 {
			cancel()
		}
		return step(state, input, output)
	}
	res := porcupine.CheckOperationsTimeout(model, ops, 0)
	if ctx.Err() == nil {
		return res
	}
	return porcupine.Unknown
}
