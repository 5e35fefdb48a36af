package contract

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
)

// Definition declares a named exemption: a condition under which some anomalies are allowed. A
// Permit applies it to one replication group and period of a run. "assay explain" prints the
// definitions.
type Definition struct {
	Name    string          `json:"name"`    // such as "kafka/acks-1-failover"
	Classes []checker.Class `json:"classes"` // the anomalies that it allows
	// Condition states the settings and faults that it needs, and how long it lasts.
	Condition string `json:"condition"`
	// Reason is the clause that reports print for an allowed anomaly.
	Reason string `json:"reason"`
	// Source is the document or source file that justifies the exemption.
	Source string `json:"source"`
	// Mechanism limits the messages that may be lost. It is empty if that depends on the fault.
	Mechanism Mechanism `json:"mechanism,omitempty"`
	// Unspecified means that the system neither allows nor forbids the anomalies. See Doubtful.
	Unspecified bool `json:"unspecified,omitempty"`
}

// Permits returns a permit for each of d's anomaly classes in each of the given periods. settings
// names the configuration settings on which the permits depend (see Through).
func (d Definition) Permits(spans []Span, settings ...string) (all []Permit) {
	for _, class := range d.Classes {
		for _, p := range Permits(class, d.Reason, spans) {
			p.Name, p.Source, p.Doubtful = d.Name, d.Source, d.Unspecified
			all = append(all, p)
		}
	}
	return Through(d.Mechanism, all, settings...)
}

// Exemption describes one use of the definition for a report. scope may be empty.
func (d Definition) Exemption(scope string) Exemption {
	return Exemption{Name: d.Name, Source: d.Source, Reason: d.Reason, Scope: scope}
}

// Named attributes the permits of a built-in rule to a target's own exemption. It relabels the
// permits that have one of d's classes and whose Doubtful flag equals d.Unspecified.
func (r Rule) Named(d Definition) Rule {
	return func(f Facts) []Permit {
		return edited(r(f), func(p *Permit) {
			if p.Doubtful == d.Unspecified && slices.Contains(d.Classes, p.Class) {
				p.Name, p.Source, p.Reason = d.Name, d.Source, d.Reason
				p.Mechanism = cmp.Or(d.Mechanism, p.Mechanism)
			}
		})
	}
}
