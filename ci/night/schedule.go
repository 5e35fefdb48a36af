// This file divides a nightly run's time between its stages, and rotates the parts of the matrix and
// of the mutants across nights.

package main

import (
	"math/rand/v2"
	"slices"
	"time"
)

// schedule says how a nightly run divides its time, and in which order it runs a stage's parts.
type schedule string

const (
	// scheduleShuffled is the schedule of older plan files. It has the deadlines of scheduleFull,
	// and does not rotate.
	scheduleShuffled schedule = ""
	// scheduleFull has time for the whole matrix and all mutants.
	scheduleFull schedule = "full"
	// scheduleShort gives most of its time to the swarm, and has smaller parts in the other stages.
	scheduleShort schedule = "short"
)

// scheduleFor returns the schedule for a budget of each shard.
func scheduleFor(budget time.Duration, shards int) schedule {
	if budget*time.Duration(shards) < fullBudget {
		return scheduleShort
	}
	return scheduleFull
}

// deadline returns the fraction of the budget at which a stage ends, counted from the start of the
// run.
func (s schedule) deadline(stage string) float64 {
	shares := map[string]float64{stageKnown: 0.10, stageSim: 0.30, stageDocker: 0.45, stageLinux: 0.55, stageMutants: 0.75}
	if s == scheduleShort {
		shares = map[string]float64{stageKnown: 0.05, stageSim: 0.09, stageDocker: 0.18, stageLinux: 0.24, stageMutants: 0.40}
	}
	if share, ok := shares[stage]; ok {
		return share
	}
	return 1
}

// The number of parts in a stage. An interruption loses only one of them.
const (
	matrixParts = 16
	mutantParts = 8
	// shortMatrixParts is the number of rows. `assay matrix` runs a part's rows in a fixed order, so
	// a deadline would cut off the same ones every time.
	shortMatrixParts = 79
	shortMutantParts = 32
)

// parts returns the number of parts of the mutants or of a matrix stage, and the format of a part's
// number in its item ID. Parts of different sizes have different IDs.
func (s schedule) parts(stage string) (n int, format string) {
	switch isShort := s == scheduleShort; {
	case stage == stageMutants && isShort:
		return shortMutantParts, "batch-%02d"
	case stage == stageMutants:
		return mutantParts, "%d"
	case isShort:
		return shortMatrixParts, "row-%02d"
	}
	return matrixParts, "%02d"
}

// random returns a generator that is the same in all shards, and differs between nights.
func (p *plan) random() *rand.Rand { return rand.New(rand.NewPCG(p.Seed, 0)) }

// inTurn returns the shard's own parts of a stage, in tonight's order. They continue after the last
// part that had its turn on an earlier night. Without such a night, the seed selects the first.
//
// Only the order depends on the history, so shards with different histories never share a part.
func (p *plan) inTurn(parts []workItem) (own []workItem) {
	order := p.random().Perm(len(parts))
	first := order[0]
	if p.Schedule != scheduleShuffled {
		slices.Sort(order)
	}
	for _, i := range order {
		if p.ownsPart(i) {
			own = append(own, parts[i])
		}
	}
	if p.Schedule == scheduleShuffled || len(own) == 0 {
		return own
	}
	for _, night := range p.History.Nights {
		hadTurn := func(i int) bool { return slices.Contains(night.Parts, own[i%len(own)].ID) }
		for i := range own {
			if hadTurn(i) && !hadTurn(i+1) {
				first = i + 1
			}
		}
	}
	first %= len(own)
	return slices.Concat(own[first:], own[:first])
}

// historyID returns the name under which the history records the item. A part that was interrupted
// has had its turn only if it had all of its stage's time. Otherwise, the next night begins with it.
func (it *workItem) historyID() string {
	if it.Stopped && !it.OpensStage {
		return it.ID + "-unfinished"
	}
	return it.ID
}
