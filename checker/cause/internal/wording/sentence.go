// Package wording writes the sentences of causes. It sees only the facts that the analysis hands it,
// never the run, and no analysis depends on its words.
//
// It is not part of package report, because cause.Of and cause.Explain return finished sentences.
package wording

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/internal/output/text"
)

// Resolution is the precision of the times in a sentence.
const Resolution = 100 * time.Millisecond

// Anomalies are the subject of a sentence.
type Anomalies struct {
	Class    checker.Class
	Count    int64
	AtLeast  bool // a checker counted more than it listed
	Register bool // the lost writes were to registers, so they are not messages
}

// Explained describes anomalies by the account that some of them share.
type Explained struct {
	Anomalies
	Account *fact.Account
	// The remaining fields are about the anomalies that have the account.
	Examples  int64
	Read      int64        // how many of their messages a consumer read
	From, To  int64        // the earliest and the latest time of their openings, in ns
	Survivors fact.Nodes   // the nodes that still had all their messages at the election
	Missed    *MissedWrite // by the first of them, if they are stale reads
}

// MissedWrite is a write that a later read did not return. Its times are in ns.
type MissedWrite struct {
	Value             int64
	Node              string
	WasOnlyRead       bool // a read from Node showed it; otherwise Node acknowledged it
	VisibleAt, ReadAt int64
}

// Sentence returns the cause as one sentence, with its events in order of time. Like all sentences of
// this package, it lacks the final period, so that FirstViolation can follow.
func (e *Explained) Sentence() string {
	subject, counted := e.subject(e.Account)
	if counted && e.Examples < e.Count {
		subject += ", " + text.Thousands(e.Examples) + " of them as follows"
	}
	singular := counted && e.Examples == 1
	p := pronounsFor(singular)
	p.register = e.Account.Register
	first := p
	if e.Account.Opening.Retried {
		first, p = retryPronouns(singular)
	}
	opening := first.state(&e.Account.Opening)
	start, ending, _ := strings.Cut(opening.String(), "{when}")
	earlier, later := e.splitAtOpening(p)
	s := subject + ": " + earlier + start + " " + Interval(e.From, e.To)
	if e.Read > 0 {
		s += ", consumers read " + onlyIf(e.Read < e.Examples, text.Thousands(e.Read)+" of ") + p.them
	}
	s += p.events(later, opening.subject) + ending
	for i := range e.Account.Outcome {
		s += p.state(&e.Account.Outcome[i]).String()
	}
	if e.Survivors != "" {
		s += ", although " + text.And(e.Survivors.Names()) + " still had " + p.them
	}
	if w := e.Missed; w != nil {
		shown := w.Node + " had acknowledged"
		if w.WasOnlyRead {
			shown = "a read from " + w.Node + " had shown"
		}
		s += fmt.Sprintf(". The read at %s missed %s %d, which %s at %s",
			Seconds(w.ReadAt), cmp.Or(onlyIf(p.register, "value"), "message"), w.Value, shown, Seconds(w.VisibleAt))
	}
	return s
}

// splitAtOpening returns a clause with the faults that precede the account's opening, or "" if there
// are none, and the remaining events in order of time.
func (e *Explained) splitAtOpening(p pronouns) (earlier string, later []fact.Fact) {
	later = slices.Clone(e.Account.Events)
	var before []string
	for _, f := range e.Account.Context {
		if f.At > e.From {
			later = append(later, f)
		} else {
			before = append(before, p.state(&f).String())
		}
	}
	if len(before) > 0 {
		earlier = "after " + text.And(before) + ", "
	}
	slices.SortStableFunc(later, func(a, b fact.Fact) int { return cmp.Compare(a.At, b.At) })
	return earlier, later
}

// events continues a sentence after its opening. It omits the subject of the opening until a clause
// has another one.
func (p pronouns) events(events []fact.Fact, subject string) (s string) {
	for i := range events {
		s += ", " + onlyIf(i == len(events)-1, "and ")
		switch c := p.state(&events[i]); {
		case subject == "" || c.subject != subject:
			s, subject = s+c.String(), ""
		case c.possessive:
			s, subject = s+"its "+c.predicate, ""
		default:
			s += c.predicate
		}
	}
	return s
}

// subject returns the start of a sentence, and whether it counts the anomalies.
func (a Anomalies) subject(account *fact.Account) (s string, counted bool) {
	count := func(noun, participle string) (string, bool) {
		return onlyIf(a.AtLeast, "At least ") + text.CountOf(a.Count, noun+" was", noun+"s were") + " " + participle, true
	}
	switch {
	case account.Transaction:
		return transactionSubject(a.Class), false
	case a.Class == checker.LostWrite && (a.Register || account.Register):
		return count("write", "lost")
	case a.Class == checker.LostWrite:
		return count("message", "lost")
	case a.Class == checker.RolledBackRead:
		return count("message", "read and then lost")
	case account.Loss:
		return consequenceSubject(a.Class), false
	case a.Class == checker.SkippedMessage:
		return count("message", "never processed")
	case a.Class == checker.Duplicate:
		return count("message", "duplicated")
	case slices.Contains([]fact.Kind{fact.ServedWhenDeposed, fact.ServedAsFollower, fact.ServedWhenBehind}, account.Opening.Kind):
		return count("response", "stale")
	case account.Opening.Kind == fact.DeniedValue, account.Opening.Kind == fact.IgnoredValue:
		return count("compare-and-set result", "wrong")
	}
	return "Consumers missed messages", false
}

// consequenceSubject returns the start of the sentence for an anomaly that a loss caused.
func consequenceSubject(c checker.Class) string {
	return cmp.Or(map[checker.Class]string{
		checker.SkippedMessage:      "The consumer group skipped messages that reused the offsets of lost ones",
		checker.InconsistentOffsets: "Offsets were reused for other messages",
		checker.Duplicate:           "Offsets were reused for other messages",
		checker.ReplicaDivergence:   "Replicas diverge on messages that the leader lacks",
	}[c], "Clients missed messages that the log does not have")
}

func transactionSubject(c checker.Class) string {
	return cmp.Or(map[checker.Class]string{
		checker.LostTransaction:     "A committed transaction was lost",
		checker.TornTransaction:     "A transaction took effect only in part",
		checker.HangingTransaction:  "A transaction never ended",
		checker.AbortedRead:         "An aborted transaction was read",
		checker.FencedCommit:        "A fenced producer committed",
		checker.DuplicateProcessing: "Input was processed twice",
		checker.SkippedMessage:      "Input was consumed without output",
	}[c], "A transaction was read before it committed")
}

// Seconds formats a time in ns.
func Seconds(ns int64) string { return text.Seconds(time.Duration(ns), 1) }

// Interval formats an interval in ns as "at T" or "from T1 to T2".
func Interval(from, to int64) string {
	if Seconds(from) == Seconds(to) {
		return "at " + Seconds(from)
	}
	return "from " + Seconds(from) + " to " + Seconds(to)
}

// Parenthesize returns " (s)", or "" if s is empty.
func Parenthesize(s string) string { return onlyIf(s != "", " ("+s+")") }
