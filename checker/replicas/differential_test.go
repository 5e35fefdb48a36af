package replicas_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
)

// rules is a set of clauses from the definitions in cli/explain.yaml. The test disables each one
// in the oracle to verify that the checker implements it.
type rules uint

const (
	rolledBack              rules = 1 << iota // a message that was read must be in the final log
	ignoreLateReads                           // unless it was read after the final read began
	conflicts                                 // two logs must not have different messages at one offset
	holes                                     // a log must not lack a message below its last offset
	leaderHoles                               // that applies to the leader too
	extraTails                                // a log must not extend past the leader's
	missingTails                              // a log must not end before the leader's
	requireRecovery                           // log lengths are compared only after recovery
	ignoreLateArrivals                        // a tail may have an indeterminate send that arrived after a newer one
	leaderIsReference                         // replicas are compared with the leader
	standInIsReference                        // or with the stand-in of an unreadable leader
	compareFollowers                          // past the leader's end, followers are compared with each other
	minReplicas                               // an ok message must be on enough replicas
	onlyOK                                    // a weakly acknowledged message need not be
	requireKnownReplicas                      // the count is skipped if too few replicas are known
	assumeUnscannedHold                       // a replica without a complete scan may hold the message
	exemptDiskFaults                          // a fault that destroys data exempts the message
	ownGroupFaultsOnly                        // but only if it affected the partition's replication group
	untilHealed                               // and the message was sent before the heal
	exemptPromotions                          // a promotion exempts a lost message
	lostWithCorruptLeader                     // with a corrupt leader, an ok message that no scan returned is lost
	requireFollowersScanned                   // but only if all followers were scanned completely
	requireFollowersIntact                    // and no fault or promotion affected them
	ruleLimit
)

type oracleCheck struct {
	facts    *oracle.Facts
	disabled rules
	found    oracle.AnomalySet
}

// expectedAnomalies finds anomalies directly from the definitions, ignoring the disabled rules. It
// assumes that acknowledgements guarantee two replicas.
func expectedAnomalies(h histories.History, disabled rules) oracle.AnomalySet {
	o := &oracleCheck{facts: oracle.NewFacts(h), disabled: disabled, found: make(oracle.AnomalySet)}
	for part := range int32(2) {
		o.checkRolledBackReads(part)
		o.checkDivergence(part)
	}
	for i := range o.facts.Sends {
		o.checkReplicaCount(&o.facts.Sends[i])
		o.checkLossWithCorruptLeader(&o.facts.Sends[i])
	}
	return o.found
}

func (o *oracleCheck) enabled(d rules) bool { return o.disabled&d == 0 }

func (o *oracleCheck) checkRolledBackReads(part int32) {
	if _, known := o.facts.FinalLog(part); !known {
		return
	}
	for _, r := range o.facts.Reads {
		if r.Part != part || r.F == histories.Scan || o.enabled(ignoreLateReads) && r.Index > o.facts.FinalReadStart(part) {
			continue
		}
		for _, m := range r.Msgs {
			if o.facts.FindSend(part, m.Value) != nil && !o.facts.InFinalLog(part, m.Value) && o.enabled(rolledBack) {
				o.found.Add(checker.RolledBackRead, part, m.Value)
			}
		}
	}
}

// replica is one log, as far as it was scanned.
type replica struct {
	oracle.FullRead
	values     map[int64]int64
	lastOffset int64
}

// scans returns the logs of a partition by node, and the names of the nodes in order.
func (o *oracleCheck) scans(part int32) (logs map[string]*replica, nodes []string) {
	logs = make(map[string]*replica)
	for _, n := range o.facts.ScannedNodes(part) {
		w := o.facts.ReplicaLog(part, n)
		if len(w.Chunks) == 0 {
			continue
		}
		r := &replica{FullRead: w, values: make(map[int64]int64), lastOffset: -1}
		for _, m := range w.Msgs() {
			r.values[m.Offset] = m.Value
			r.lastOffset = max(r.lastOffset, m.Offset)
		}
		logs[n] = r
	}
	return logs, slices.Sorted(maps.Keys(logs))
}

func (o *oracleCheck) checkDivergence(part int32) {
	logs, nodes := o.scans(part)
	if len(nodes) < 2 {
		return
	}
	leader := o.facts.Leader(part)
	if standIn := o.facts.StandIn(part); standIn != "" && o.enabled(standInIsReference) {
		leader = standIn
	}
	hasLeader := logs[leader] != nil && logs[leader].Complete && o.enabled(leaderIsReference)
	if !hasLeader {
		leader = slices.MaxFunc(nodes, func(a, b string) int {
			if d := int(logs[a].End() - logs[b].End()); d != 0 {
				return d
			}
			return strings.Compare(b, a) // the lowest name wins a tie
		})
	}
	for i, n := range nodes {
		if n == leader {
			continue
		}
		if values := o.compare(logs[leader], logs[n], 0, hasLeader && (o.facts.Recovered || !o.enabled(requireRecovery))); len(values) > 0 {
			o.found.Add(checker.ReplicaDivergence, part, values...)
		}
		for _, other := range nodes[:i] {
			if other == leader || !o.enabled(compareFollowers) {
				continue
			}
			if values := o.compare(logs[other], logs[n], logs[leader].lastOffset+1, false); len(values) > 0 {
				o.found.Add(checker.ReplicaDivergence, part, values...)
			}
		}
	}
}

// arrivedLate reports whether a value's send ended as indeterminate before the send of a message
// that both replicas hold.
func (o *oracleCheck) arrivedLate(a, b *replica, value int64) bool {
	sendIndex := func(value int64) int {
		return slices.IndexFunc(o.facts.Sends, func(s oracle.Send) bool { return s.Value == value })
	}
	i := sendIndex(value)
	return o.enabled(ignoreLateArrivals) && i >= 0 && o.facts.Sends[i].Type == histories.Info && slices.ContainsFunc(a.Msgs(), func(m histories.Message) bool {
		v, held := b.values[m.Offset]
		return held && v == m.Value && sendIndex(v) >= 0 && o.facts.Sends[i].Done >= 0 && o.facts.Sends[i].Done < o.facts.Sends[sendIndex(v)].Call
	})
}

// compare returns the messages on which r and ref disagree, starting at the offset from.
func (o *oracleCheck) compare(ref, r *replica, from int64, settled bool) (values []int64) {
	for _, m := range r.Msgs() {
		if m.Offset < from {
			continue
		}
		v, held := ref.values[m.Offset]
		differs := held && v != m.Value && o.enabled(conflicts)
		hole := !held && m.Offset <= ref.lastOffset && o.enabled(holes) && o.enabled(leaderHoles)
		tail := !held && m.Offset > ref.lastOffset && settled && m.Offset >= ref.End() && o.enabled(extraTails) && !o.arrivedLate(ref, r, m.Value)
		if differs || hole || tail {
			values = append(values, m.Value)
		}
	}
	for _, m := range ref.Msgs() {
		if m.Offset < from {
			continue
		}
		_, held := r.values[m.Offset]
		hole := !held && m.Offset <= r.lastOffset && o.enabled(holes)
		short := !held && m.Offset > r.lastOffset && settled && r.Complete && m.Offset >= r.End() && o.enabled(missingTails) && !o.arrivedLate(ref, r, m.Value)
		if hole || short {
			values = append(values, m.Value)
		}
	}
	return values
}

func (o *oracleCheck) checkReplicaCount(s *oracle.Send) {
	logs, _ := o.scans(s.Part)
	if o.enabled(requireKnownReplicas) && len(o.facts.Members(s.Part)) < 2 {
		return
	}
	if len(logs) == 0 || s.Type != histories.OK && (s.Type != histories.Weak || o.enabled(onlyOK)) {
		return
	}
	holding := 0
	if o.enabled(assumeUnscannedHold) {
		holding = len(o.facts.Members(s.Part))
	}
	for _, r := range logs {
		if r.Complete && o.enabled(assumeUnscannedHold) {
			holding--
		}
		if r.Has(s.Value) {
			holding++
		}
	}
	if holding < 2 && !o.isExempt(s) && o.enabled(minReplicas) {
		o.found.Add(checker.WeakAckLie, s.Part, s.Value)
	}
}

// checkLossWithCorruptLeader reports an acknowledged message that no scan returned, if only the
// leader's log is unreadable.
func (o *oracleCheck) checkLossWithCorruptLeader(s *oracle.Send) {
	leader := cmp.Or(o.facts.Leader(s.Part), o.facts.GroupLeader(histories.Never))
	if _, known := o.facts.FinalLog(s.Part); known || s.Type != histories.OK || leader == "" || !o.enabled(lostWithCorruptLeader) {
		return
	}
	for i, op := range o.facts.Nemesis {
		if op.F != histories.Inject {
			continue
		}
		nodes := strings.Split(op.Node, ",")
		harmless := op.Fault == "kill" || !o.facts.AffectsGroup(i, s.Part) || op.Fault != "promote" && slices.Equal(nodes, []string{leader})
		if !harmless && o.enabled(requireFollowersIntact) {
			return
		}
	}
	if !o.facts.IsCorrupt(leader) {
		return
	}
	for _, n := range o.facts.Members(s.Part) {
		w := o.facts.ReplicaLog(s.Part, n)
		if w.Has(s.Value) || n != leader && !w.Complete && o.enabled(requireFollowersScanned) {
			return
		}
	}
	o.found.Add(checker.LostWrite, s.Part, s.Value)
}

func (o *oracleCheck) isExempt(s *oracle.Send) bool {
	for i, op := range o.facts.Nemesis {
		if op.F != histories.Inject || !o.facts.AffectsGroup(i, s.Part) && o.enabled(ownGroupFaultsOnly) {
			continue
		}
		if op.Fault == "promote" {
			if o.enabled(exemptPromotions) && o.facts.Lost(s) {
				return true
			}
			continue
		}
		healed := slices.IndexFunc(o.facts.Nemesis[i:], func(heal histories.Op) bool {
			return heal.F == histories.Heal && heal.Fault == op.Fault && heal.Node == op.Node
		})
		before := healed < 0 || s.Call < o.facts.Nemesis[i+healed].Index || !o.enabled(untilHealed)
		if op.Fault == "corrupt" {
			before = slices.ContainsFunc(strings.Split(op.Node, ","), func(n string) bool { return s.Call < o.facts.CorruptUntil(i, n) })
		}
		if op.Fault != "kill" && before && o.enabled(exemptDiskFaults) {
			return true
		}
	}
	return false
}

func TestReplicasAgreeWithOracle(t *testing.T) {
	oracle.Differential[rules]{
		Runs: 16_000, Seed: 11, Expected: expectedAnomalies, AllRules: ruleLimit - 1,
		Check: func(h histories.History) checker.Result {
			return replicas.New(replicas.Config{Copies: 2}).Check(t.Context(), h)
		},
		Classes: []checker.Class{checker.RolledBackRead, checker.ReplicaDivergence, checker.WeakAckLie},
	}.Test(t)
}
