package judge

// This file decides which promises of a guarantee a run tested. Only a fault (see attacks.go) can show that a
// message survives. A promise that says no more than where copies are can also be measured.

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// Promise names a part of a guarantee that a run can pass without testing.
type Promise string

// The promises that a pass reports.
const (
	PromiseFsync       Promise = "fsync"        // a message is synced before it is acknowledged
	PromiseGroupCommit Promise = "group-commit" // that holds for a message that arrives during another's sync
	PromiseFailedSync  Promise = "failed-sync"  // a message whose sync failed is not acknowledged
	PromiseWrite       Promise = "write"        // replicas that need not sync it have written it to a file
	PromiseReplication Promise = "replication"  // several nodes have it
	PromiseCrash       Promise = "crash"        // it survives a crash of its leader
	PromiseShutdown    Promise = "shutdown"     // it survives a clean shutdown of all nodes, although not their crash
	PromiseRestart     Promise = "restart"      // a node starts after a power loss, although that may lose messages
	PromiseCommits     Promise = "commits"      // the commit of an offset or a transaction survives a crash
	PromiseFreshReads  Promise = "fresh-reads"  // a leader that has been replaced serves no stale reads
	PromiseSnapshots   Promise = "snapshots"    // a node recovers from a snapshot that its client requested
)

// Promises returns all promises, in the order in which a result lists them.
func Promises() []Promise {
	return []Promise{
		PromiseFsync, PromiseGroupCommit, PromiseFailedSync, PromiseWrite, PromiseReplication, PromiseCrash, PromiseShutdown,
		PromiseRestart, PromiseCommits, PromiseFreshReads, PromiseSnapshots,
	}
}

// Untested is a promise that a passing run did not test.
type Untested struct {
	Promise Promise `json:"promise"`
	// Change is how to change the experiment so that it tests the promise, and Try is the same as flags
	// of `assay run`. Both are empty if there is no suggestion, as for an existing cluster.
	Change SpecChange `json:"change,omitzero"`
	Try    string     `json:"try"`
	// Waived means that the user has named the promise in --waive.
	Waived bool `json:"waived,omitempty"`
}

// SpecChange holds new settings for an experiment. Nemesis replaces its faults.
type SpecChange struct {
	Env     string `json:"env,omitempty"`
	Disk    string `json:"disk,omitempty"` // the value of the disk option
	Nemesis string `json:"nemesis,omitempty"`
}

// guaranteed is what a guarantee says about an acknowledged write in one replication group.
type guaranteed struct {
	copies   int
	acked    contract.Durability
	survives map[string]bool // by failure scenario
}

func guaranteedBy(p *contract.Promise, members []string) (g guaranteed) {
	g.copies, g.acked = p.WhenAcked(members)
	g.survives = survivedScenarios(p, members)
	// Rules that allow no loss in an accident imply copies, although they give none to hold against an
	// acknowledgement. Only a measurement or a loss can test those.
	if p.Acked == nil {
		if g.survives[contract.AllLosePower] {
			g.acked.Synced = max(g.acked.Synced, 1)
		}
		if g.survives[contract.LeaderLosesDisk] && len(members) > 1 {
			g.copies = max(g.copies, 2)
		}
	}
	return g
}

// PromisesOf returns the promises that a guarantee makes for a replication group. reads and commits say
// whether the workload has such operations.
func PromisesOf(p *contract.Promise, members []string, reads, commits bool) []Promise {
	if p.NoAcks || len(members) == 0 {
		return nil
	}
	g := guaranteedBy(p, members)
	survivesPowerLoss := g.acked.Synced > 0 && g.survives[contract.AllLosePower]
	logsCommits := !p.Offsets.Beside && p.Offsets.Checkpoints == nil && commits
	made := map[Promise]bool{
		PromiseFsync:       g.acked.Synced > 0,
		PromiseGroupCommit: survivesPowerLoss,
		PromiseFailedSync:  survivesPowerLoss && p.SurvivesFailedSync(members),
		PromiseWrite:       g.acked.Written > g.acked.Synced,
		PromiseReplication: g.copies > 1,
		PromiseCrash:       g.survives[contract.LeaderDies],
		PromiseShutdown:    p.Buffered && p.SurvivesShutdown(members),
		PromiseRestart:     p.RestartsAfterPowerLoss && !survivesPowerLoss,
		PromiseCommits:     logsCommits && g.survives[contract.LeaderDies],
		PromiseFreshReads:  reads && promisesFreshReads(p, members),
	}
	return slices.DeleteFunc(Promises(), func(name Promise) bool { return !made[name] })
}

// WithSnapshots extends the result of PromisesOf for nodes that take snapshots on request.
func WithSnapshots(promises []Promise) []Promise {
	if !slices.Contains(promises, PromiseCrash) {
		return promises
	}
	return append(promises, PromiseSnapshots)
}

// classifyPromises divides the promises of a conclusive run's guarantee into tested and untested ones.
func (j *Judgement) classifyPromises(in *Input) (tested []Promise, untested []Untested) {
	isConclusive := j.Exit == ExitValid || j.Exit == ExitPermitted || j.Exit == ExitInvalid
	members := j.facts.groupMembers(in.Expected)
	if !isConclusive || len(members) == 0 {
		return nil, nil
	}
	faults := attacks{runFacts: j.facts, members: members, unverified: in.UnverifiedFaults}
	faults.copies, faults.acked = in.Promise.WhenAcked(members)
	measured := guaranteedBy(&in.Promise, members).measuredBy(j.measuredCopies())
	tests := map[Promise]func(*attack) bool{
		PromiseFsync: (*attack).testsFsync, PromiseGroupCommit: (*attack).testsGroupCommit, PromiseFailedSync: (*attack).testsFailedSync,
		PromiseWrite: (*attack).testsWrite, PromiseReplication: (*attack).testsReplication, PromiseCrash: (*attack).testsCrash,
		PromiseCommits: (*attack).testsCommits, PromiseFreshReads: (*attack).testsFreshReads, PromiseSnapshots: (*attack).testsSnapshots,
		PromiseShutdown: (*attack).testsShutdown, PromiseRestart: (*attack).testsRestart,
	}
	run := j.facts.run
	commits := len(run.GroupOffsets) > 0 || len(run.Txns) > 0
	promises := PromisesOf(&in.Promise, members, len(run.Reads) > 0 || j.facts.hasGets(), commits)
	if slices.ContainsFunc(run.Events.Notes, func(n histories.Noted) bool { return n.Note == histories.NoteSnapshot }) {
		promises = WithSnapshots(promises)
	}
	for _, name := range promises {
		if measured[name] || faults.include(tests[name]) {
			tested = append(tested, name)
		} else {
			untested = append(untested, Untested{Promise: name})
		}
	}
	return tested, untested
}

// measuredBy returns the promises for which a measurement of the copies suffices.
func (g guaranteed) measuredBy(measured checker.Acknowledgements) map[Promise]bool {
	written := confirmedCopies(measured)
	// The disks cannot prove that a copy in memory was missing, so any unmeasured message may hide that.
	mayHideCopy := g.acked.Written < g.copies && measured.Measured < measured.Total
	// If a crash may lose the message anyway, no fault can test the write or its sync, and the copies are all that is promised.
	crashMayLose := !g.survives[contract.LeaderDies]
	return map[Promise]bool{
		PromiseReplication: written >= g.copies && !mayHideCopy,
		PromiseWrite:       written >= g.acked.Written && crashMayLose,
		PromiseFsync:       written > 0 && *measured.MinSynced >= g.acked.Synced && !g.survives[contract.AllLosePower],
	}
}

func (f *runFacts) hasGets() bool {
	for invoke := range f.run.Walk() {
		if invoke.F == histories.Get {
			return true
		}
	}
	return false
}

// groupMembers returns the nodes of a replication group, or nil if the configuration is unknown.
func (f *runFacts) groupMembers(planned *Expected) []string {
	if planned == nil {
		return nil
	}
	members := firstGroup(f.run)
	if members == nil {
		for i := range planned.Nodes {
			members = append(members, fmt.Sprint("n", i+1))
		}
	}
	return members
}

// minMeasuredPercent is below 100 because faults, and the end of the trace, leave a few messages in doubt.
const minMeasuredPercent = 99

// confirmedCopies returns the written copies that a measurement confirms for the run as a whole.
func confirmedCopies(a checker.Acknowledgements) int {
	switch {
	case a.MinSynced == nil || a.Unconfirmed > 0 || 100*a.Measured < minMeasuredPercent*a.Total:
		return 0
	case a.MinWritten == nil: // a write to a mapped file is seen only when it is synced
		return *a.MinSynced
	}
	return *a.MinWritten
}

// survivedScenarios returns the names of the failure scenarios in which no message may be lost.
func survivedScenarios(p *contract.Promise, members []string) map[string]bool {
	survives := make(map[string]bool)
	for _, r := range p.Risks(len(members) * max(1, p.Groups)) {
		survives[r.Scenario] = r.Size == contract.SizeNone
	}
	return survives
}

// promisesFreshReads reports whether reads must stay linearizable while an election replaces an isolated leader.
func promisesFreshReads(p *contract.Promise, members []string) bool {
	canElect := len(members) >= 3 && !p.Promoted
	return canElect && readsSurviveIsolation(p, members)
}

// readsSurviveIsolation reports whether reads must stay linearizable while the leader is isolated.
func readsSurviveIsolation(p *contract.Promise, members []string) bool {
	_, terms := p.After(contract.Facts{
		Members: map[int][]string{0: members},
		Strikes: []contract.Strike{{From: 10e9, Until: 20e9, Nodes: members[:1], Spares: true, Led: true}},
	})
	return terms.LinearReads && len(terms.TwoLeaders) == 0
}
