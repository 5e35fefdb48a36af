// Package register is the example of examples/extensions/workload.md: a workload that writes and
// reads registers, and its own checker.
package register

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// These are the workload's operation types (Op.F). It runs on any target whose client supports
// both.
const (
	write = "write" // writes Op.Value to register Op.Part
	read  = "read"  // reads register Op.Part into Op.Value, which is histories.Unset if never written
)

// Workload returns the workload for a catalog.
func Workload() experiment.Workload {
	return experiment.Workload{
		Name:    "register",
		Doc:     "unique values are written to registers, and read back",
		Options: []harness.Option{{Name: "registers", Default: "3", Allowed: "1 to 9", Doc: "how many there are"}},
		New:     newWorkload,
		Judging: func(contract.Terms) judge.Rules {
			return judge.Rules{
				Checkers: []checker.Checker{linearizable{}},
				Evidence: judge.Evidence{Load: []string{write, read}, Acknowledged: []string{write, read}},
			}
		},
	}
}

type workload struct{ registers int32 }

func newWorkload(c experiment.WorkloadConfig) (harness.Workload, error) {
	n, err := strconv.Atoi(c.Options["registers"])
	if err != nil || n < 1 || n > 9 {
		return nil, fmt.Errorf("bad option registers=%q (want 1 to 9)", c.Options["registers"])
	}
	return workload{registers: int32(n)}, nil
}

func (workload) Name() string { return "register" }

func (workload) Functions() []harness.Function {
	return []harness.Function{
		{Name: write},
		{Name: read, ReadOnly: true, Answer: harness.FieldValue},
	}
}

// Setup does nothing, because registers need not be created.
func (workload) Setup(context.Context, harness.Cluster) error { return nil }

func (w workload) Generator(seed uint64) harness.Generator {
	return &generator{workload: w, rng: rand.New(rand.NewPCG(seed, 0)), next: 1}
}

// Finals returns the final reads: one for each register, after all faults are healed.
func (w workload) Finals(harness.Cluster) [][]harness.FinalRead {
	var reads []harness.FinalRead
	for part := range w.registers {
		op := histories.New(histories.Invoke, 0, read)
		op.Part = part
		reads = append(reads, harness.FinalRead{Op: op})
	}
	return [][]harness.FinalRead{reads}
}

// generator generates writes and reads with equal probability.
type generator struct {
	workload
	rng  *rand.Rand
	next int64 // the next value to write, unique within the run
}

func (g *generator) Next(harness.Context) (histories.Op, harness.Status) {
	op := histories.New(histories.Invoke, 0, read)
	op.Part = g.rng.Int32N(g.registers)
	if g.rng.IntN(2) == 0 {
		op.F, op.Value = write, g.next
		g.next++
	}
	return op, harness.Ready
}

func (g *generator) Observe(harness.Context, histories.Op) {}
