package contract

import (
	"slices"

	"github.com/assay-project/assay/checker"
)

// Doubtful returns a rule for behaviour that the system's documentation leaves unspecified. An
// anomaly that only such a rule covers makes the verdict unknown, with the rule's reason.
func Doubtful(rule Rule) Rule {
	return func(f Facts) []Permit {
		all := slices.Clone(rule(f))
		for i := range all {
			all[i].Doubtful = true
		}
		return all
	}
}

// Doubts returns a contract that allows only the anomalies that k leaves unspecified.
func (k Contract) Doubts() (doubts Contract) {
	for _, p := range k.permits {
		if p.Doubtful {
			p.Doubtful = false
			doubts.permits = append(doubts.permits, p)
		}
	}
	return doubts
}

// doubted returns the permits that follow from the environment's doubts. It may have destroyed
// what was durable. So messages may be lost, and a node that lost power may stay away.
func doubted(f Facts) (all []Permit) {
	unsynced := (*Damage).LostUnflushed
	for _, why := range f.Doubts {
		all = append(all, Permits(checker.LostWrite, why, Always())...)
		all = append(all, Permits(checker.Stall, why, f.Stalls(unsynced, Excuse{Lasts: true}, unsynced))...)
	}
	for i := range all { // the environment's own reason is more specific than the definition's
		all[i].Name, all[i].Source = unreliableEnvironment.Name, unreliableEnvironment.Source
	}
	return all
}
