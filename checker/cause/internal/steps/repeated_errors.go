// This file adds to a timeline the error that a server keeps repeating. It may have begun long before
// the onset, or be routine on other nodes, so the search for unusual lines can miss it.

package steps

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// minRepeats is how often a server must log an error between two faults for it to be a key step.
const minRepeats = 5

// addRepeatedError requires the most frequent error around the onset. It prefers the affected nodes, and
// ignores the connection errors that most faults cause.
func (b *timelineBuilder) addRepeatedError() {
	o := b.onset
	until := o.FirstBad.At + onset.LogDelay
	if b.anomaly.Class.IsLiveness() {
		until = max(until, b.WitnessSpan(b.anomaly).To)
	}
	var best onset.Sighting
	unrelated := b.nodesWithoutReplica(b.subject.part)
	for _, node := range slices.Sorted(maps.Keys(b.Logs)) {
		if slices.Contains(unrelated, node) {
			continue
		}
		for _, e := range b.onsets.NotableEntriesOf(node) {
			isOtherPartition := b.subject.part >= 0 && len(e.Parts) > 0 && !slices.Contains(e.Parts, b.subject.part)
			isAroundOnset := e.At <= until && e.LastAt >= o.LastGood.At-onset.LogDelay
			if !e.IsOwnError || e.Repeats < minRepeats || isOtherPartition || !isAroundOnset {
				continue
			}
			isAffected, isBestAffected := slices.Contains(b.affected, node), slices.Contains(b.affected, best.Node)
			if isAffected && !isBestAffected || isAffected == isBestAffected && e.Repeats > best.Count {
				best, best.Count = e.Sighting, e.Repeats
			}
		}
	}
	if best.Count == 0 {
		return
	}
	for i := range b.steps {
		s := &b.steps[i]
		isShown := s.Relevance == Decisive || s.At == best.At
		if s.Kind == logKind && s.Node == best.Node && isShown && templateOf(s.Text) == templateOf(best.Text) {
			s.Relevance, s.isRequired, s.Count = Decisive, true, max(s.Count, best.Count)
			return
		}
	}
	b.add(step{Sighting: best, Kind: logKind, Relevance: Decisive, isRequired: true})
}

func templateOf(quote string) string {
	first, _, _ := strings.Cut(quote, "\n")
	return serverlog.Template(first)
}
