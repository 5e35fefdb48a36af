package judge

// This file decides which promises of a guarantee a run tested. Only a fault (see attacks.go) can show that a
// message survives. A promise that says no more than where copies are can also be measured.

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// Promise names a part of a guarantee that a run can pass without testing.
type Promise string

// The promises that a pass reports.
const (
	PromiseFsync       Promise = "fsync"       // a message is synced before it is acknowledged
	PromiseWrite       Promise = "write"       // replicas that need not sync it have written it to a file
	PromiseReplication Promise = "replication" // several nodes have it
	PromiseCrash       Promise = "crash"       // it survives a crash of its leader
	PromiseCommits     Promise = "commits"     // the same holds for the commit of an offset or a transaction
	PromiseFreshReads  Promise = "fresh-reads" // a leader that has been replaced serves no stale reads
)

// Untested is a promise that a passing run did not test.
type Untested struct {
	Promise Promise `json:"promise"`
	// Change is how to change the experiment so that it tests the promise, and Try is the same as flags
	// of `assay run`. Both are empty if there is no suggestion, as for an existing cluster.
	Change SpecChange `json:"change,omitzero"`
	Try    string     `json:"try"`
}

// SpecChange holds new settings for an experiment. Nemesis and Scenario replace its faults.
type SpecChange struct {
	Env      string `json:"env,omitempty"`
	Disk     string `json:"disk,omitempty"` // the value of the disk option
	Nemesis  string `json:"nemesis,omitempty"`
	Scenario string `json:"scenario,omitempty"`
	Seconds  int    `json:"seconds,omitempty"` // the duration of the load
}

// classifyPromises divides the promises of a passing run's guarantee into tested and untested ones.
func (j *Judgement) classifyPromises(in *Input) (tested []Promise, untested []Untested) {
	passed := j.Exit == ExitValid || j.Exit == ExitPermitted
	members := j.facts.groupMembers(in.Expected)
	if !passed || len(members) == 0 || in.Promise.NoAcks {
		return nil, nil
	}
	copies, acked := in.Promise.WhenAcked(members)
	survives := survivedScenarios(&in.Promise, members)
	faults := attacks{runFacts: j.facts, members: members, copies: copies, acked: acked, unverified: in.UnverifiedFaults}
	// Rules that allow no loss in an accident imply copies, although they give none to hold against an
	// acknowledgement. Only a measurement or a loss can test those.
	if in.Promise.Acked == nil {
		if survives[contract.AllLosePower] {
			acked.Synced = max(acked.Synced, 1)
		}
		if survives[contract.LeaderLosesDisk] && len(members) > 1 {
			copies = max(copies, 2)
		}
	}
	measured := j.measuredCopies()
	written := confirmedCopies(measured)
	// The disks cannot prove that a copy in memory was missing, so any unmeasured message may hide that.
	replicasMeasured := written >= copies && (acked.Written >= copies || measured.Measured == measured.Total)
	// If a crash may lose the message anyway, no fault can test the write or its sync, and the copies are all that is promised.
	writesMeasured := written >= acked.Written && !survives[contract.LeaderDies]
	syncsMeasured := written > 0 && *measured.MinSynced >= acked.Synced && !survives[contract.AllLosePower] && !survives[contract.LeaderDies]
	for _, p := range []struct {
		name           Promise
		made, measured bool
		attackedBy     func(*attack) bool
	}{
		{PromiseFsync, acked.Synced > 0, syncsMeasured, (*attack).testsFsync},
		{PromiseWrite, acked.Written > acked.Synced, writesMeasured, (*attack).testsWrite},
		{PromiseReplication, copies > 1, replicasMeasured, (*attack).testsReplication},
		{PromiseCrash, survives[contract.LeaderDies], false, (*attack).testsCrash},
		{PromiseCommits, j.facts.promisesDurableCommits(survives), false, (*attack).testsCommits},
		{PromiseFreshReads, j.facts.promisesFreshReads(members), false, (*attack).testsFreshReads},
	} {
		switch {
		case !p.made:
		case p.measured || faults.include(p.attackedBy):
			tested = append(tested, p.name)
		default:
			untested = append(untested, Untested{Promise: p.name})
		}
	}
	return tested, untested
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

// promisesDurableCommits reports whether the workload commits offsets or transactions to a log that must
// survive a crash.
func (f *runFacts) promisesDurableCommits(survives map[string]bool) bool {
	isLogged := !f.guarantee.Offsets.Beside && f.guarantee.Offsets.Checkpoints == nil
	commits := len(f.run.GroupOffsets) > 0 || len(f.run.Txns) > 0
	return commits && isLogged && survives[contract.LeaderDies]
}

// promisesFreshReads reports whether the workload reads, and its reads must stay linearizable while an
// election replaces an isolated leader.
func (f *runFacts) promisesFreshReads(members []string) bool {
	_, terms := f.guarantee.After(contract.Facts{
		Members: map[int][]string{0: members},
		Strikes: []contract.Strike{{From: 10e9, Until: 20e9, Nodes: members[:1], Spares: true, Led: true}},
	})
	canElect := len(members) >= 3 && !f.guarantee.Promoted
	if !canElect || !terms.LinearReads || len(terms.TwoLeaders) > 0 {
		return false
	}
	for invoke := range f.run.Walk() {
		if invoke.F == histories.Poll || invoke.F == histories.Get {
			return true
		}
	}
	return false
}
