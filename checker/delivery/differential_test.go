package delivery_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/histories"
)

// rules is a set of clauses from the definitions in cli/explain.yaml. The test disables each one
// in the oracle to verify that the checker implements it.
type rules uint

const (
	lostWrites              rules = 1 << iota // an ok message that the final log lacks is lost
	unseenIfLeaderHolds                       // it is unseen instead if the leader's log holds it
	onlyOK                                    // weak and indeterminate sends are never lost or unseen
	ignoreLateSends                           // a send that completed after the final read began is not lost
	duplicates                                // a message at two positions is a duplicate
	useLeaderScan                             // the leader's scan also shows message positions
	useStandInScan                            // so does the scan of an unreadable leader's stand-in
	ignoreFollowerScans                       // other scans do not show positions
	phantoms                                  // a value that was never sent to the partition is a phantom
	duplicateIsNotPhantom                     // a value at several positions is only a duplicate
	checkAllReplicas                          // no replica may hold a phantom or a rejected message
	abortedReads                              // a rejected message must not be read
	offsetConflicts                           // an offset holds only one message
	weakAckClaimsNoOffset                     // a weak acknowledgement causes no offset conflict
	movedMessages                             // a message must be read at its acknowledged offset
	movedWeakAcks                             // that applies to weak acknowledgements too
	unreadOffsetIsDuplicate                   // if that offset was never read, the message is a duplicate
	readBeforeSent                            // a message that was read before its send is a phantom
	neverServed                               // an ok message that incomplete final reads missed is unseen
	requireRecovery                           // but only if the cluster had recovered
	requireHarnessGaveUp                      // and the harness had given up
	requireIntactDisks                        // and no disk of the replication group was damaged
	ruleLimit
)

// expectedAnomalies finds anomalies directly from the definitions, ignoring the disabled rules.
func expectedAnomalies(h histories.History, disabled rules) oracle.AnomalySet {
	o := &oracleCheck{facts: oracle.NewFacts(h), disabled: disabled, found: make(oracle.AnomalySet)}
	for part := range o.standIn {
		o.standIn[part] = o.facts.StandIn(int32(part))
	}
	for i := range o.facts.Sends {
		s := &o.facts.Sends[i]
		o.checkLost(s)
		o.checkPositions(s)
	}
	for _, r := range o.facts.Reads {
		o.checkPhantoms(r)
	}
	for part := range int32(2) {
		o.checkOffsetConflicts(part)
	}
	return o.found
}

type oracleCheck struct {
	facts    *oracle.Facts
	disabled rules
	found    oracle.AnomalySet
	standIn  [2]string // by partition
}

func (o *oracleCheck) enabled(d rules) bool { return o.disabled&d == 0 }

func (o *oracleCheck) checkLost(s *oracle.Send) {
	if s.Type != histories.OK && (o.enabled(onlyOK) || s.Type == histories.Fail) {
		return
	}
	o.checkServed(s)
	send := *s
	if !o.enabled(ignoreLateSends) {
		send.Done = -1
	}
	if !o.facts.Lost(&send) {
		return
	}
	log := o.facts.ReplicaLog(s.Part, o.facts.Leader(s.Part))
	switch held := log.Has(s.Value) && o.enabled(unseenIfLeaderHolds); {
	case held:
		o.found.Add(checker.Unseen, s.Part, s.Value)
	case o.enabled(lostWrites):
		o.found.Add(checker.LostWrite, s.Part, s.Value)
	}
}

// checkServed reports an unread acknowledged message of a partition without a complete final read.
func (o *oracleCheck) checkServed(s *oracle.Send) {
	if len(o.facts.FinalReads(s.Part)) > 0 || o.facts.Lost(s) || !o.enabled(neverServed) || s.Type != histories.OK {
		return
	}
	firstOp, lastOp := o.facts.FinalReadRange(s.Part)
	lastSucceeded := slices.ContainsFunc(o.facts.Reads, func(r oracle.Read) bool { return r.Index == lastOp })
	if firstOp < 0 || s.Done > firstOp || !o.facts.Recovered && o.enabled(requireRecovery) || (o.facts.FirstScanIndex() < lastOp || !lastSucceeded) && o.enabled(requireHarnessGaveUp) {
		return
	}
	for i, op := range o.facts.Nemesis {
		if fault := op.Fault; op.F == histories.Inject && o.facts.AffectsGroup(i, s.Part) && (fault == "corrupt" || fault == "full") && o.enabled(requireIntactDisks) {
			return
		}
	}
	for _, r := range o.facts.Reads {
		if r.F == histories.Final && r.Part == s.Part && slices.ContainsFunc(r.Msgs, func(m histories.Message) bool { return m.Value == s.Value }) {
			return
		}
	}
	o.found.Add(checker.Unseen, s.Part, s.Value)
}

// readPositions returns the (partition, offset) pairs at which authoritative reads returned a
// value.
func (o *oracleCheck) readPositions(value int64) map[[2]int64]bool {
	at := make(map[[2]int64]bool)
	for _, r := range o.facts.Reads {
		leads := r.Node == o.facts.Leader(r.Part) && o.enabled(useLeaderScan) || r.Node == o.standIn[r.Part] && o.enabled(useStandInScan)
		if r.F == histories.Scan && !leads && o.enabled(ignoreFollowerScans) {
			continue
		}
		for _, m := range r.Msgs {
			if m.Value == value {
				at[[2]int64{int64(r.Part), m.Offset}] = true
			}
		}
	}
	return at
}

func (o *oracleCheck) checkPositions(s *oracle.Send) {
	at := o.readPositions(s.Value)
	if len(at) > 1 && o.enabled(duplicates) {
		o.found.Add(checker.Duplicate, s.Part, s.Value)
	}
	acked := s.Offset != histories.Unset && (s.Type == histories.OK || o.enabled(movedWeakAcks))
	if acked && len(at) > 0 && !at[[2]int64{int64(s.Part), s.Offset}] && o.enabled(movedMessages) {
		if o.wasAckOffsetRead(s) || !o.enabled(unreadOffsetIsDuplicate) {
			o.found.Add(checker.InconsistentOffsets, s.Part, s.Value)
		} else {
			o.found.Add(checker.Duplicate, s.Part, s.Value)
		}
	}
}

// wasAckOffsetRead reports whether a read covered the acknowledged offset of a send.
func (o *oracleCheck) wasAckOffsetRead(s *oracle.Send) bool {
	if _, known := o.facts.FinalLog(s.Part); known {
		return true
	}
	for _, r := range o.facts.Reads {
		if r.Part != s.Part || r.F == histories.Scan && r.Node != o.facts.Leader(r.Part) && r.Node != o.standIn[r.Part] {
			continue
		}
		if n := len(r.Msgs); n > 0 && r.From <= s.Offset && s.Offset <= r.Msgs[n-1].Offset {
			return true
		}
	}
	return false
}

// checkPhantoms finds the phantoms and aborted reads in r.
func (o *oracleCheck) checkPhantoms(r oracle.Read) {
	if r.F == histories.Scan && !o.enabled(checkAllReplicas) && r.Node != o.facts.Leader(r.Part) {
		return
	}
	for _, m := range r.Msgs {
		var s *oracle.Send // the value's send, to any partition
		for part := range int32(2) {
			if to := o.facts.FindSend(part, m.Value); to != nil {
				s = to
			}
		}
		if s != nil && s.Type == histories.Fail && o.enabled(abortedReads) {
			o.found.Add(checker.AbortedRead, -1, m.Value)
		}
		early := s != nil && s.Call > r.Index && o.enabled(readBeforeSent)
		if s != nil && !early && (s.Part == r.Part || o.enabled(duplicateIsNotPhantom) && len(o.readPositions(m.Value)) > 1) {
			continue
		}
		if o.enabled(phantoms) {
			o.found.Add(checker.Phantom, r.Part, m.Value)
		}
	}
}

// checkOffsetConflicts finds the offsets of a partition that hold several messages. It pairs each
// later message with the first one observed at that offset.
func (o *oracleCheck) checkOffsetConflicts(part int32) {
	first := make(map[int64]int64)
	put := func(offset, value int64) {
		if prev, ok := first[offset]; !ok {
			first[offset] = value
		} else if prev != value && o.enabled(offsetConflicts) {
			o.found.Add(checker.InconsistentOffsets, part, prev, value)
		}
	}
	for _, s := range o.facts.Sends {
		if s.Part == part && s.Offset != histories.Unset && (s.Type == histories.OK || !o.enabled(weakAckClaimsNoOffset)) {
			put(s.Offset, s.Value)
		}
	}
	for _, r := range o.facts.Reads {
		if r.Part == part && r.F != histories.Scan {
			for _, m := range r.Msgs {
				put(m.Offset, m.Value)
			}
		}
	}
}

// runChecker returns the checker's result, and requires it to be deterministic. It clears the
// partition of aborted reads, which the test does not compare.
func runChecker(t testing.TB, h histories.History) checker.Result {
	res := delivery.New().Check(t.Context(), h)
	require.Equal(t, res, delivery.New().Check(t.Context(), h))
	for i := range res.Anomalies {
		if a := &res.Anomalies[i]; a.Class == checker.AbortedRead {
			a.Part = -1
		}
	}
	return res
}

func TestDeliveryAgreesWithOracle(t *testing.T) {
	oracle.Differential[rules]{
		Runs: 12_000, Seed: 7, Expected: expectedAnomalies, AllRules: ruleLimit - 1,
		Check:   func(h histories.History) checker.Result { return runChecker(t, h) },
		Classes: []checker.Class{checker.LostWrite, checker.Unseen, checker.Duplicate, checker.Phantom, checker.AbortedRead, checker.InconsistentOffsets},
	}.Test(t)
}
