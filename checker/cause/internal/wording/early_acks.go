package wording

import (
	"cmp"
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/internal/output/text"
)

// EarlyAcks describes the responses that came before their messages had the guaranteed copies.
type EarlyAcks struct {
	Acks, Reads, Removals int64
	Until                 int64 // the time of the last one, in ns
	First                 *checker.Anomaly
	Account               *fact.Account // of First
}

// Sentence counts the responses, and gives the proof for the first one.
func (e *EarlyAcks) Sentence() string {
	noun := "message"
	if e.Account.Register {
		noun = "write"
	}
	count := func(n int64) string { return text.CountOf(n, noun+" was", noun+"s were") }
	var counts []string
	if e.Acks > 0 {
		counts = append(counts, count(e.Acks)+" acknowledged")
	}
	if e.Reads > 0 {
		counts = append(counts, count(e.Reads)+" read")
	}
	if e.Removals > 0 {
		counts = append(counts, text.CountOf(e.Removals, "removal was", "removals were")+" confirmed")
	}
	s := text.And(counts) + " too early" + onlyIf(e.Acks+e.Reads+e.Removals > 1, ", "+Interval(e.First.At, e.Until)+". The first")
	first := Explained{Account: e.Account, From: e.First.At}
	faults, _ := first.splitAtOpening(pronounsFor(true))
	verb := cmp.Or(map[fact.Kind]string{fact.Served: "served", fact.Removed: "confirmed the removal of"}[e.Account.Opening.Kind], "acknowledged")
	return fmt.Sprintf("%s: %s%s %s %s %d at %s, when %s",
		s, faults, subjectOf(&e.Account.Opening), verb, noun, e.First.Values[0], Seconds(e.First.At), e.First.Detail)
}

// AfterLoss follows the sentence about the messages that were lost as a result.
func (e *EarlyAcks) AfterLoss() string { return ". In all, " + e.Sentence() }

// shortfall says what an early response lacked, after a space. It is empty for any other response.
func shortfall(f *fact.Fact) string {
	if f.Early == checker.NotSynced {
		return " with too few synced copies"
	}
	return onlyIf(f.Early != "", " with too few copies")
}
