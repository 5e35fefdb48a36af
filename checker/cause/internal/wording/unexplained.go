package wording

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

const unknownCause = "; the cause could not be determined"

// Unexplained describes anomalies without a proven cause by the one that became visible first.
type Unexplained struct {
	Anomalies
	First    *checker.Anomaly
	Evidence string // the observations on either side of the failure; may be empty

	// Holders are the nodes that had a lost message after the run. Scanned counts the replicas that
	// were then read directly, out of Replicas.
	Holders           []string
	Scanned, Replicas int
	SentOffline       int // counts the lost messages that were sent while a queue's consumers were disconnected

	// For a stall: the most frequent error of its sends, and a fact.TopicDenied or a stop that explains it.
	Error        histories.Code
	FailedSends  int
	TopicDenied  *fact.Fact
	Stop         *exits.Stop
	IsSplitBrain bool // Evidence shows one
}

// LossSentence describes lost messages.
func (u *Unexplained) LossSentence() string {
	s, _ := u.subject(new(fact.Account))
	s += text.Plural(u.Count, ": ", "; the first evidence: ") + cmp.Or(u.Evidence, u.First.Explanation)
	switch {
	case len(u.Holders) > 0:
		s += "; after the run the message is still in the log of " + text.And(u.Holders)
	case u.Scanned > 0:
		s += "; after the run no replica" + onlyIf(u.Scanned < u.Replicas, " that responded") + " has the message"
	}
	switch {
	case u.SentOffline > 0 && u.Count == 1:
		s += "; it was sent with no consumer connected"
	case u.SentOffline > 0:
		s += "; " + text.CountOf(u.SentOffline, "of them was", "of them were") + " sent with no consumer connected"
	}
	return s + unknownCause
}

// Sentence describes anomalies of any class, in the words of their checker.
func (u *Unexplained) Sentence() string {
	s := capitalize(u.First.Explanation)
	if u.FailedSends > 0 {
		s += fmt.Sprintf("; %s failed with %s", text.Count(u.FailedSends, "send"), u.Error)
	}
	if u.TopicDenied != nil {
		return s + "; " + pronouns{}.fill(topicDenied, u.TopicDenied).String()
	}
	if u.IsSplitBrain {
		return s + "; a split brain: " + u.Evidence
	}
	if u.Stop != nil {
		return s + "; at " + Seconds(u.Stop.At) + " " + Stop(u.Stop) + DamagedFiles(u.Stop)
	}
	return s + onlyIf(u.Evidence != "", "; the first evidence: "+u.Evidence) + unknownCause
}

// Exceptions follows the sentence of a cause with one about the anomalies that it does not explain.
// others counts those with another cause, by its name. It returns "" if there is no exception.
func Exceptions(a Anomalies, others map[string]int, unproven int) string {
	var clauses []string
	for _, name := range slices.Sorted(maps.Keys(others)) {
		clauses = append(clauses, text.CountOf(others[name], "has", "have")+" the cause "+name)
	}
	if unproven > 0 {
		clauses = append(clauses, text.CountOf(unproven, "has", "have")+" no proven cause")
	}
	return onlyIf(len(clauses) > 0, fmt.Sprintf(". Of the %s %s anomalies, %s", text.Thousands(a.Count), a.Class, text.And(clauses)))
}

// Unanalyzed describes anomalies whose cause was not searched for, with the reason.
func Unanalyzed(a Anomalies, reason string) string {
	return fmt.Sprintf("The run has %s %s, and %s", text.Thousands(a.Count), a.Class, reason)
}

// Violations describes n invariant violations by the first one, which happened at the given time.
func Violations(n int64, first *checker.Anomaly, at int64) string {
	if n == 1 {
		return "An invariant was violated: " + violation(first, at)
	}
	return fmt.Sprintf("There were %s invariant violations. The first: %s", text.Thousands(n), violation(first, at))
}

// FirstViolation continues the sentence of another cause with an invariant violation.
func FirstViolation(a *checker.Anomaly, at int64) string {
	return "; the first invariant violation: " + violation(a, at)
}

// violation uses the anomaly's structured fields. If its checker set none, it quotes the explanation.
func violation(a *checker.Anomaly, at int64) string {
	if a.Statement == "" || a.Detail == "" {
		return a.Explanation
	}
	return fmt.Sprintf("%s%s (violating the invariant that %s)", onlyIf(a.At > 0, "at "+Seconds(at)+" "), a.Detail, a.Statement)
}

// capitalize begins a checker's text with a capital letter, unless it begins with a node's name.
func capitalize(s string) string {
	first, _, _ := strings.Cut(s, " ")
	if first == "" || strings.ContainsFunc(first, func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) }) {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
