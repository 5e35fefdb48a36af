package order_test

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/histories"
)

// rules is a set of clauses from the definitions in cli/explain.yaml. The test disables each one
// in the oracle to verify that the checker implements it.
type rules uint

const (
	sendsInOrder            rules = 1 << iota // the offsets of a process's sends do not decrease
	distinctOffsets                           // nor do they repeat
	onlyOK                                    // a weak acknowledgement guarantees no offset
	ignoreLost                                // the offset of a lost message may be reused
	separateMoved                             // moved messages are compared only with each other
	perPartition                              // each partition has its own order
	byProducer                                // a producer has one order, though several processes share it
	pollsInOrder                              // a read returns offsets in order
	notBelowFetchOffset                       // a read returns nothing below its fetch offset
	noRepeatedOffset                          // a read returns no offset twice
	noSkips                                   // a read skips no acknowledged message
	readsClaimOffsets                         // a read skips no message that another read returned
	weakAckClaimsNoOffset                     // a read may skip a weakly acknowledged message
	noSkipAtStart                             // a gap right after the fetch offset is a skip too
	checkFinalReads                           // final reads are checked like polls
	ignoreScans                               // scans are not checked
	limitEmptyPolls                           // three empty polls below the high watermark are an anomaly
	belowHighWatermark                        // a read returns nothing at or above its high watermark
	watermarkMonotonic                        // a node's high watermark does not decrease
	inRealTime                                // that applies only to reads that are not concurrent
	sameLeader                                // and only without a leader change between them
	anyFaultMayChangeLeader                   // if the leader is unknown, any fault may change it
	ruleLimit
)

// expectedAnomalies finds anomalies directly from the definitions, ignoring the disabled rules.
func expectedAnomalies(h histories.History, disabled rules) oracle.AnomalySet {
	o := &oracleCheck{facts: oracle.NewFacts(h), disabled: disabled, found: make(oracle.AnomalySet)}
	o.checkSends()
	emptyPolls := make(map[int32]int)
	for _, r := range o.facts.Reads {
		if r.F == histories.Scan && o.enabled(ignoreScans) || r.F == histories.Final && !o.enabled(checkFinalReads) {
			continue
		}
		if r.F == histories.Poll && len(r.Msgs) == 0 && r.From < r.HW && o.enabled(limitEmptyPolls) {
			if emptyPolls[r.Part]++; emptyPolls[r.Part] == 3 {
				o.found.Add(checker.UncommittedRead, r.Part)
			}
		}
		o.checkRead(r)
		o.checkHighWatermark(r)
	}
	return o.found
}

// checkHighWatermark checks the high watermark that a read reported.
func (o *oracleCheck) checkHighWatermark(r oracle.Read) {
	if r.HW == histories.Unset {
		return
	}
	var above []int64
	for _, m := range r.Msgs {
		if m.Offset >= r.HW {
			above = append(above, m.Value)
		}
	}
	if len(above) > 0 && o.enabled(belowHighWatermark) {
		o.found.Add(checker.UncommittedRead, r.Part, above...)
	}
	if r.F == histories.Scan || r.Node == "" || !o.enabled(watermarkMonotonic) {
		return
	}
	for _, prev := range o.facts.Reads {
		before := prev.Index < r.Invoke || !o.enabled(inRealTime) && prev.Index < r.Index
		if prev.F != histories.Scan && prev.Part == r.Part && prev.Node == r.Node && prev.HW > r.HW && before && !o.leaderMayHaveChanged(prev.Invoke, r.Index, r.Node) {
			o.found.Add(checker.UncommittedRead, r.Part) // these have no values, so the set merges them
		}
	}
}

// leaderMayHaveChanged reports whether a node may have seen a leader change between two op indexes.
func (o *oracleCheck) leaderMayHaveChanged(from, to int64, node string) bool {
	if !o.enabled(sameLeader) {
		return false
	}
	for i, op := range o.facts.Nemesis {
		switch op.F {
		case histories.Heal:
			continue
		case histories.Note:
			if op.Fault == histories.NoteRecovery && op.Index < to && op.Index > from {
				return true
			}
			continue
		}
		end := int64(math.MaxInt64)
		if heal := o.facts.HealOf(i); heal != nil {
			end = heal.Index
		}
		leader := o.facts.GroupLeader(op.Index)
		relevant := op.Node == "" || slices.ContainsFunc(strings.Split(op.Node, ","), func(n string) bool { return n == node || n == leader })
		if (relevant || op.Fault == "promote" || leader == "" && o.enabled(anyFaultMayChangeLeader)) && op.Index < to && end > from {
			return true
		}
	}
	return false
}

type oracleCheck struct {
	facts    *oracle.Facts
	disabled rules
	found    oracle.AnomalySet
}

func (o *oracleCheck) enabled(d rules) bool { return o.disabled&d == 0 }

func (o *oracleCheck) checkSends() {
	type key struct {
		producer, proc int
		part           int32
		moved          bool
	}
	last := make(map[key]*oracle.Send)
	sends := slices.Clone(o.facts.Sends)
	if o.enabled(byProducer) {
		slices.SortStableFunc(sends, func(a, b oracle.Send) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	for i := range sends {
		s := &sends[i]
		acked := s.Type == histories.OK || s.Type == histories.Weak && !o.enabled(onlyOK)
		if !acked || s.Offset == histories.Unset || o.enabled(ignoreLost) && o.facts.Lost(s) {
			continue
		}
		k := key{proc: s.Proc, part: s.Part, moved: o.enabled(separateMoved) && o.facts.Moved(s)}
		if s.Producer > 0 && o.enabled(byProducer) {
			k.producer, k.proc = s.Producer, 0
		}
		if !o.enabled(perPartition) {
			k.part = 0
		}
		before := last[k]
		last[k] = s
		if before == nil || !o.enabled(sendsInOrder) {
			continue
		}
		if s.Offset < before.Offset || s.Offset == before.Offset && o.enabled(distinctOffsets) {
			o.found.Add(checker.NonmonotonicSend, s.Part, before.Value, s.Value)
		}
	}
}

// knownValues returns the first value that was observed at each offset of a partition.
func (o *oracleCheck) knownValues(part int32) map[int64]int64 {
	at := make(map[int64]int64)
	put := func(offset, value int64) {
		if _, ok := at[offset]; !ok && offset != histories.Unset {
			at[offset] = value
		}
	}
	for _, s := range o.facts.Sends {
		if s.Part == part && (s.Type == histories.OK || s.Type == histories.Weak && !o.enabled(weakAckClaimsNoOffset)) {
			put(s.Offset, s.Value)
		}
	}
	for _, r := range o.facts.Reads {
		if r.Part == part && r.F != histories.Scan && o.enabled(readsClaimOffsets) {
			for _, m := range r.Msgs {
				put(m.Offset, m.Value)
			}
		}
	}
	return at
}

func (o *oracleCheck) checkRead(r oracle.Read) {
	known := o.knownValues(r.Part)
	for k, m := range r.Msgs {
		expected := r.From
		if !o.enabled(notBelowFetchOffset) && k == 0 {
			expected = min(expected, m.Offset)
		}
		if k > 0 {
			expected = r.Msgs[k-1].Offset + 1
		}
		if k > 0 && m.Offset == expected-1 && !o.enabled(noRepeatedOffset) {
			continue
		}
		if m.Offset < expected {
			values := []int64{m.Value}
			if k > 0 {
				values = append(values, r.Msgs[k-1].Value)
			}
			if o.enabled(pollsInOrder) {
				o.found.Add(checker.NonmonotonicPoll, r.Part, values...)
			}
			return
		}
		if k == 0 && !o.enabled(noSkipAtStart) {
			continue
		}
		var skipped []int64
		for at := expected; at < m.Offset; at++ {
			if v, ok := known[at]; ok {
				skipped = append(skipped, v)
			}
		}
		if len(skipped) > 0 && o.enabled(noSkips) {
			o.found.Add(checker.PollSkip, r.Part, skipped...)
		}
	}
}

func TestOrderAgreesWithOracle(t *testing.T) {
	oracle.Differential[rules]{
		Runs: 12_000, Seed: 9, Expected: expectedAnomalies, AllRules: ruleLimit - 1,
		Check:   func(h histories.History) checker.Result { return order.New().Check(t.Context(), h) },
		Classes: []checker.Class{checker.NonmonotonicSend, checker.NonmonotonicPoll, checker.PollSkip, checker.UncommittedRead},
	}.Test(t)
}
