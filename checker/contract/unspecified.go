package contract

import "github.com/assay-project/assay/checker"

// Doubtful marks a rule's permits as unspecified: the system's documentation neither allows nor
// forbids the anomalies. An anomaly that only such a rule covers makes the verdict unknown, with
// the rule's reason.
func Doubtful(rule Rule) Rule {
	return func(f Facts) []Permit { return edited(rule(f), func(p *Permit) { p.Doubtful = true }) }
}

// Unspecified returns a contract that allows only the anomalies that k leaves unspecified.
func (k Contract) Unspecified() (unspecified Contract) {
	for _, p := range k.permits {
		if p.Doubtful {
			p.Doubtful = false
			unspecified.permits = append(unspecified.permits, p)
		}
	}
	return unspecified
}

// unreliableEnvironmentPermits returns the permits for an environment that reports that it may have
// destroyed durable data. Messages may then be lost, and a node that lost power may stay down.
func unreliableEnvironmentPermits(f Facts) (all []Permit) {
	unsynced := (*Damage).LostUnflushed
	for _, reason := range f.Caveats {
		all = append(all, Permits(checker.LostWrite, reason, Always())...)
		all = append(all, Permits(checker.Stall, reason, f.Stalls(unsynced, StallReason{Lasts: true}, unsynced))...)
	}
	// The environment's own reason is more specific than the definition's.
	return edited(all, func(p *Permit) { p.Name, p.Source = unreliableEnvironment.Name, unreliableEnvironment.Source })
}
