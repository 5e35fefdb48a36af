package keys_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/checker/keys"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

const numPartitions = 2

// randomHistory generates a small history of two keys, with concurrent sends, retries, reordered
// logs and rewinding consumers.
func randomHistory(t *rapid.T) histories.History {
	b := histtest.New()
	var logs [numPartitions][]int64
	open, sent := make(map[int]*histtest.Pending), make(map[int64]int64)
	value, retired := int64(0), 0
	n := func(limit int, label string) int { return rapid.IntRange(0, limit).Draw(t, label) }
	for range 8 + n(16, "steps") {
		if n(4, "poll") < 2 {
			part := n(numPartitions-1, "of")
			from := n(len(logs[part]), "from")
			b.Poll(10+n(3, "consumer")/3, int32(part), int64(from)).OK(int64(len(logs[part])), msgs(int64(from), logs[part][from:]...)...)
			continue
		}
		slot := n(2, "producer")
		if p := open[slot]; p != nil {
			delete(open, slot)
			switch n(7, "outcome") {
			case 0:
				p.Fail()
			case 1:
				p.Weak(0)
			case 2, 3:
				p.Info()
				retired++
			default:
				p.OK(0)
			}
			continue
		}
		value++
		part, key := n(numPartitions-1, "to"), 1+int64(n(3, "key")/3)
		if n(3, "again") > 0 || sent[key] == 0 {
			sent[key]++
		}
		open[slot] = b.Send(200+slot+10*retired, int32(part), value).Of(key, sent[key])
		if n(4, "stored") > 0 {
			at := len(logs[part]) - min(len(logs[part]), n(3, "above")/2)
			logs[part] = slices.Insert(slices.Clone(logs[part]), at, value)
		}
	}
	for part, log := range logs {
		if n(5, "read") > 0 {
			b.Final(60+part, int32(part), 0).OK(int64(len(log)), msgs(0, log...)...)
		}
	}
	return b.History()
}

// rules is a set of clauses from the definitions in cli/explain.yaml. The test disables each one
// in the oracle to verify that the checker implements it.
type rules uint

const (
	bothAcked          rules = 1 << iota // two messages are ordered only if both were acknowledged ok
	ackedBeforeSend                      // one must be acknowledged before the other is sent
	useFirstAttempt                      // a message counts as sent at its first attempt
	sameKey                              // both must have the same key
	crossPartitionOnly                   // read order is checked only across partitions
	ignoreRewinds                        // offsets that a consumer rereads are ignored
	firstReceiptOnly                     // only the first receipt of a message counts
	perAttempt                           // stored order compares individual attempts
	afterIndeterminate                   // in a duplicate, all attempts but the last were indeterminate
	ignoreRejected                       // a rejected attempt is not a duplicate
	ruleLimit
)

// attempt is one send of a message.
type attempt struct {
	histories.Op // the invocation
	outcome      histories.Type
	done         int64 // index; histories.Never while open
}

type oracleCheck struct {
	attempts []attempt
	facts    *oracle.Facts
	disabled rules
	found    map[string]bool
}

func (o *oracleCheck) enabled(d rules) bool { return o.disabled&d == 0 }

// expectedAnomalies finds anomalies directly from the definitions, ignoring the disabled rules.
func expectedAnomalies(h histories.History, disabled rules) map[string]bool {
	o := &oracleCheck{facts: oracle.NewFacts(h), disabled: disabled, found: make(map[string]bool)}
	for inv, done := range histories.Pairs(h) {
		if inv.F != histories.Send {
			continue
		}
		one := attempt{Op: *inv, outcome: histories.Info, done: histories.Never}
		if done != nil {
			one.outcome, one.done = done.Type, done.Index
		}
		o.attempts = append(o.attempts, one)
	}
	for _, a := range o.attempts {
		for _, b := range o.attempts {
			o.checkStoredOrder(a, b)
			for consumer := range 2 {
				o.checkReadOrder(10+consumer, a, b)
			}
		}
		o.checkDuplicates(a)
	}
	return o.found
}

// ackIndex returns the op index of a message's first acknowledgement, or histories.Never.
func (o *oracleCheck) ackIndex(m attempt) (at int64) {
	at = histories.Never
	for _, s := range o.attemptsOf(m) {
		if s.outcome == histories.OK || !o.enabled(bothAcked) && s.outcome == histories.Weak {
			at = min(at, s.done)
		}
	}
	return at
}

func (o *oracleCheck) firstSendIndex(m attempt) int64 {
	at := m.Index
	for _, s := range o.attemptsOf(m) {
		if o.enabled(useFirstAttempt) {
			at = min(at, s.Index)
		}
	}
	return at
}

// attemptsOf returns all attempts of the same message as m.
func (o *oracleCheck) attemptsOf(m attempt) []attempt {
	return slices.DeleteFunc(slices.Clone(o.attempts), func(s attempt) bool { return s.Key != m.Key || s.Nth != m.Nth })
}

// finalOffset returns the offset of an attempt in the final log.
func (o *oracleCheck) finalOffset(s attempt) (int64, bool) {
	finalLog, _ := o.facts.FinalLog(s.Part)
	for _, w := range finalLog {
		for _, m := range w.Msgs() {
			if m.Value == s.Value {
				return m.Offset, true
			}
		}
	}
	return 0, false
}

func (o *oracleCheck) checkStoredOrder(a, b attempt) {
	x, aStored := o.finalOffset(a)
	y, bStored := o.finalOffset(b)
	ok := a.outcome == histories.OK && b.outcome == histories.OK
	if !o.enabled(perAttempt) {
		ok = o.ackIndex(a) != histories.Never && o.ackIndex(b) != histories.Never
	}
	done := a.done
	if !o.enabled(perAttempt) {
		done = o.ackIndex(a)
	}
	if aStored && bStored && ok && a.Part == b.Part && (a.Key == b.Key || !o.enabled(sameKey)) && y < x && (done < b.Index || !o.enabled(ackedBeforeSend)) {
		o.found[fmt.Sprint(checker.NonmonotonicKey, a.Part, a.Key, a.Nth, a.Value)] = true
	}
}

// firstReceipt returns when and from which partition a consumer first received a message, or -1 for
// both if it never did.
func (o *oracleCheck) firstReceipt(consumer int, m attempt) (when int, part int32) {
	when, part = -1, -1
	reached, n := make(map[int32]int64), 0
	for _, r := range o.facts.Reads {
		if r.Process != consumer {
			continue
		}
		for _, msg := range r.Msgs {
			n++
			if msg.Offset < reached[r.Part] && o.enabled(ignoreRewinds) {
				continue
			}
			reached[r.Part] = msg.Offset + 1
			for _, s := range o.attemptsOf(m) {
				if s.Value == msg.Value && (when < 0 || !o.enabled(firstReceiptOnly)) {
					when, part = n, r.Part
				}
			}
		}
	}
	return when, part
}

func (o *oracleCheck) checkReadOrder(consumer int, a, b attempt) {
	x, from := o.firstReceipt(consumer, a)
	y, other := o.firstReceipt(consumer, b)
	acked := o.ackIndex(a) != histories.Never && o.ackIndex(b) != histories.Never
	if x < 0 || y < 0 || y >= x || !acked || a.Key != b.Key && o.enabled(sameKey) || from == other && o.enabled(crossPartitionOnly) {
		return
	}
	if o.ackIndex(a) < o.firstSendIndex(b) || !o.enabled(ackedBeforeSend) && (a.Key != b.Key || a.Nth != b.Nth) {
		o.found[fmt.Sprint(checker.NonmonotonicKey, -1, a.Key, a.Nth)] = true
	}
}

func (o *oracleCheck) checkDuplicates(m attempt) {
	stored := slices.DeleteFunc(o.attemptsOf(m), func(s attempt) bool {
		_, ok := o.finalOffset(s)
		return !ok || s.outcome == histories.Fail && o.enabled(ignoreRejected)
	})
	slices.SortFunc(stored, func(a, b attempt) int { return int(a.Index - b.Index) })
	duplicated := len(stored) > 1
	for i, s := range stored {
		duplicated = duplicated && (s.outcome == histories.Info || i == len(stored)-1 || !o.enabled(afterIndeterminate))
	}
	if duplicated {
		o.found[fmt.Sprint(checker.Duplicate, m.Key, m.Nth)] = true
	}
}

// runChecker returns the checker's anomalies, identified by their first message only. If a message
// was read out of order, any later message may be the witness.
func runChecker(t require.TestingT, h histories.History) map[string]bool {
	sent := make(map[int64]*histories.Op)
	for i := range h {
		if h[i].F == histories.Send {
			sent[h[i].Value] = &h[i]
		}
	}
	all := make(map[string]bool)
	for _, a := range keys.New().Check(context.Background(), h).Anomalies {
		s := sent[a.Values[0]]
		name := fmt.Sprint(a.Class, a.Part, s.Key, s.Nth)
		switch {
		case a.Class == checker.Duplicate:
			name = fmt.Sprint(a.Class, s.Key, s.Nth)
		case a.Part >= 0:
			name = fmt.Sprint(a.Class, a.Part, s.Key, s.Nth, s.Value)
		}
		require.False(t, all[name], "%s is reported twice", name)
		all[name] = true
	}
	return all
}

func TestKeysAgreeWithOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := randomHistory(t)
		if got, want := runChecker(t, h), expectedAnomalies(h, 0); !maps.Equal(got, want) {
			t.Fatalf("the checker finds %v, the definitions %v\n%s", got, want, oracle.FormatHistory(h))
		}
	})
}

// Disabling any one rule must change the result for some history.
func TestEveryRuleAffectsSomeResult(t *testing.T) {
	trials.Integration(t, "long sweep")
	exercised := rules(0)
	for seed := 0; exercised != ruleLimit-1 && seed < 20_000; seed++ {
		h := rapid.Custom(randomHistory).Example(seed)
		got := runChecker(t, h)
		require.Equal(t, expectedAnomalies(h, 0), got, "%s", oracle.FormatHistory(h))
		for d := bothAcked; d < ruleLimit; d <<= 1 {
			if exercised&d == 0 && !maps.Equal(got, expectedAnomalies(h, d)) {
				exercised |= d
				t.Logf("seed %d exercises rule %b", seed, d)
			}
		}
	}
	require.Equal(t, ruleLimit-1, exercised, "rules that never changed a result: %b", ruleLimit-1-exercised)
}
