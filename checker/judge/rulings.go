package judge

// This file decides whether one anomaly is allowed, unspecified or forbidden. That decision is its
// ruling. README.md describes the same steps.

import (
	"slices"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

type ruling = losses.Ruling

// runFacts holds everything that rulings depend on.
type runFacts struct {
	run               *recorded.Run
	guarantee         *contract.Promise
	losses            *losses.List
	lifetimes         *txnlife.Index
	nodeExits         []exits.Exit
	deniedWrite       *histories.Noted              // may be nil
	workloadExemption func(*checker.Anomaly) string // Rules.Permits; may be nil
	lossConsequences  []checker.Class               // classes that a checker declares to be possible consequences of a loss
	implyLoss         []checker.Class               // those of them that need no other evidence of the loss
	impliedLosses     *losses.Implied
	finalOffsetCache  map[int32]map[int64][]int64 // see finalOffsets; filled on demand
	rejectingGroups   map[int]bool                // replication groups whose leader may reject a replica
	interimViolations map[partitionOffset]bool    // offsets with a forbidden divergence during the workload
	coordinatorMoves  func() []coordinatorMove
	hasOffsetGaps     func() bool
	acksByOffset      func() map[partitionOffset][]*recorded.Send
}

func newRunFacts(run *recorded.Run, guarantee *contract.Promise, rules *Rules, j *Judgement) *runFacts {
	f := &runFacts{
		run:               run,
		guarantee:         guarantee,
		lifetimes:         txnlife.New(run),
		nodeExits:         exits.Of(run),
		deniedWrite:       run.Events.DeniedWrite(),
		workloadExemption: rules.Permits,
		finalOffsetCache:  make(map[int32]map[int64][]int64),
		coordinatorMoves:  sync.OnceValue(func() []coordinatorMove { return findCoordinatorMoves(run) }),
		hasOffsetGaps:     sync.OnceValue(func() bool { return finalLogsHaveGaps(run) }),
		acksByOffset:      sync.OnceValue(func() map[partitionOffset][]*recorded.Send { return indexAcks(run) }),
	}
	f.losses = losses.Find(run, guarantee, j.Contract, &j.Report, f.lifetimes)
	f.impliedLosses = losses.NewImplied(f.losses)
	f.lossConsequences, f.implyLoss = declaredConsequences(j.Checkers)
	f.rejectingGroups = f.findRejectingGroups(&j.Report)
	f.interimViolations = f.forbiddenInterimOffsets(&j.Report)
	return f
}

// anomaly is a reported anomaly, with the context that is needed to rule on it.
type anomaly struct {
	*checker.Anomaly
	*runFacts
	startTime, endTime int64 // times (ns) of the first and last operation that it involves
}

// decide returns the ruling on an anomaly.
func (f *runFacts) decide(found *checker.Anomaly) ruling {
	r := f.decideByGuarantee(found)
	if r.Status == losses.Forbidden && f.mayFollowDeniedWrite(found) {
		return ruling{Status: losses.Unspecified, Exemption: contract.Exemption{Reason: DescribeDeniedWrite(f.deniedWrite)}}
	}
	return r
}

func (f *runFacts) decideByGuarantee(found *checker.Anomaly) ruling {
	if f.guarantee.Unknown {
		return ruling{Status: losses.Unspecified, Exemption: contract.Exemption{Reason: contract.UnknownReason}}
	}
	if found.Kind == checker.Unlisted {
		return ruling{}
	}
	if reason := f.causedByWorkload(found); reason != "" {
		r := ruling{Status: losses.Allowed, Exemption: causedByWorkload.Exemption("")}
		r.Exemption.Reason = reason
		return r
	}
	if found.Class.IsLoss() {
		return f.losses.RulingOnReported(found)
	}
	a := anomaly{Anomaly: found, runFacts: f}
	a.startTime, a.endTime = losses.Period(f.run, found)
	if a.Kind == checker.Interim {
		return a.decideInterimDivergence()
	}
	if i := slices.IndexFunc(f.nodeExits, a.reportsExit); i >= 0 {
		return f.decideExit(f.nodeExits[i])
	}
	if a.isAlwaysViolation() || a.Class == checker.ReplicaDivergence && a.repeatsViolation() {
		return ruling{}
	}
	direct := a.directExemption()
	if direct.Status == losses.Allowed {
		return direct
	}
	if a.Class == checker.EarlyAck && len(a.Values) == 1 {
		direct = losses.MostLenient(direct, f.losses.ExplainUnwritten(a.Values[0]))
	}
	return losses.MostLenient(a.rulingFromLoss(), direct)
}

func (f *runFacts) causedByWorkload(a *checker.Anomaly) string {
	if f.workloadExemption == nil {
		return ""
	}
	return f.workloadExemption(a)
}

// isAlwaysViolation reports whether the anomaly is a violation under every guarantee.
func (a anomaly) isAlwaysViolation() bool {
	if a.namesUnknownTxn() {
		return true
	}
	switch a.Class {
	case checker.Invariant: // except for a panic: some systems stop on purpose when their data is damaged
		return !slices.ContainsFunc(a.run.Events.Notes, func(n histories.Noted) bool {
			return n.Note == histories.NotePanic && slices.Contains(a.Witnesses, n.Index)
		})
	case checker.UncommittedRead, checker.NonmonotonicPoll:
		return kindOf(a.Anomaly) == checker.WithinResponse
	case checker.ReplicaDivergence: // a loss leaves a replica with different or extra messages, never with fewer
		return a.isShortReplica(a.Anomaly) && !a.rejectingGroups[a.losses.Group(a.Part)] && !a.guarantee.Holes
	}
	return false
}

func (a anomaly) namesUnknownTxn() bool {
	return slices.ContainsFunc(a.Txns, func(number int64) bool { return a.run.Txn(number) == nil })
}

// kindOf returns the Kind of an UncommittedRead or NonmonotonicPoll, and infers it if the checker
// did not set it.
func kindOf(a *checker.Anomaly) checker.Kind {
	switch {
	case a.Kind != "":
		return a.Kind
	case a.Class == checker.UncommittedRead && len(a.Values) == 0 && len(a.Offsets) == 2, // two high watermarks
		a.Class == checker.NonmonotonicPoll && len(a.Offsets) <= 1:
		return checker.AcrossResponses
	}
	return checker.WithinResponse
}

// directExemption applies the guarantee's exemptions for the anomaly's own class. They need no
// loss.
func (a anomaly) directExemption() ruling {
	c := contract.Case{Group: a.losses.Group(a.Part), Began: a.endTime, Seen: a.endTime}
	if a.endTime == histories.Never {
		c.Began = a.startTime
	}
	if a.isTransactional() {
		return ruling{}
	}
	switch a.Class {
	case checker.Stall:
		return losses.MostLenient(a.decideStall(c), a.rulingFromExit(), a.rulingFromHungCall(), a.rulingFromDiskDelay(),
			a.rulingFromOverload())
	case checker.Unseen:
		return losses.MostLenient(a.decideByClass(c), a.rulingFromHungCall())
	case checker.StuckGroup:
		return losses.MostLenient(a.decideConsumerGroup(c), a.rulingFromOverload())
	case checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit:
		return a.decideConsumerGroup(c)
	case checker.Duplicate:
		c.Began = a.startTime
		if a.storedTwice() {
			c.Ack = contract.AckFull
		}
	}
	return a.decideByClass(c)
}

// decideByClass applies the exemptions for the anomaly's class to a case.
func (a anomaly) decideByClass(c contract.Case) ruling {
	// An exemption for duplicates or reordering without any fault applies only to non-idempotent
	// producers.
	idempotent := (a.Class == checker.Duplicate || a.Class == checker.NonmonotonicSend) &&
		slices.ContainsFunc(a.Values, a.inTransaction)
	return a.losses.Messages.Decide(a.Class, c, func(p *contract.Permit) bool {
		return (!idempotent || p.From > 0) && !a.predatesFault(p.From, p.StallReason.Node)
	})
}

// sendOf returns the send of a value, with its offset even if retention removed it, or nil.
func (f *runFacts) sendOf(value int64) *recorded.Send {
	if i := f.run.SendOf(value); i >= 0 {
		return &f.run.Whole().Sends[i]
	}
	return nil
}

func (f *runFacts) inTransaction(value int64) bool {
	s := f.sendOf(value)
	return s != nil && s.Txn != 0
}
