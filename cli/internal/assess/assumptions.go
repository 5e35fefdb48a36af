// This file finds the assumed settings on which a result of Contract depends. A setting is
// assumed if the user did not state it, and its alternatives are its other plausible values. A
// candidate is one configuration under evaluation.

package assess

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// alternativeOutcome holds the risks of a candidate if some of its assumed settings are wrong.
type alternativeOutcome struct {
	wrongAssumptions []target.Setting
	risks            riskSet
	// fewerNodes is set if the alternative has fewer nodes. It may then avoid a loss only because
	// it has no failover, which is not a remedy.
	fewerNodes bool
}

// risksWith returns the candidate's risks after the changes, or nil if the resulting configuration
// is invalid.
func (cand *candidate) risksWith(changes ...target.Config) riskSet {
	s := cand.uncapped
	for _, change := range changes {
		s = s.With(change)
	}
	return cand.variantRisks(s, cand.exposures())
}

// tryAlternatives evaluates each alternative to an assumption. Some settings matter only with enough
// replicas, so it also combines a higher replica count with each other alternative.
func (cand *candidate) tryAlternatives() {
	assumed := slices.DeleteFunc(slices.Clone(cand.Deciding), func(s target.Setting) bool { return s.Source != target.Assumed })
	try := func(wrong []target.Setting, changes ...target.Config) {
		if risks := cand.risksWith(changes...); risks != nil {
			nodes := changes[0].Nodes
			cand.alternatives = append(cand.alternatives,
				alternativeOutcome{wrong, risks, nodes > 0 && nodes < cand.resolved.Nodes})
		}
	}
	for _, s := range assumed {
		if s.Otherwise != nil {
			risks := risksWithExposures(cand.resolved, append(cand.exposures(), s.Otherwise...))
			cand.alternatives = append(cand.alternatives, alternativeOutcome{wrongAssumptions: []target.Setting{s}, risks: risks})
		}
		for _, change := range s.Alternatives {
			try([]target.Setting{s}, change)
			if change.Nodes <= cand.resolved.Nodes {
				continue
			}
			for _, other := range assumed {
				for _, second := range other.Alternatives {
					try([]target.Setting{s, other}, change, second)
				}
			}
		}
	}
}

// decisiveAssumptions returns the assumptions that would change the reported risk if they were
// wrong: either some candidate would become weaker than worst, or worst would become safer. It
// considers a pair of wrong assumptions only if neither changes the risk alone.
func decisiveAssumptions(all []*candidate, worst *candidate, scenario string) (decisive []target.Setting) {
	reported := worst.risks.forScenario(scenario).Severity()
	add := func(cand *candidate, wrong []target.Setting) {
		for _, s := range wrong {
			if cand.Offsets && s.Option == target.OptNodes {
				s.Option = "" // --nodes does not apply to the offsets topic
			}
			if !hasSetting(decisive, s) {
				decisive = append(decisive, s)
			}
		}
	}
	for size := 1; size <= 2; size++ {
		decisiveAlone := slices.Clone(decisive)
		isDecisiveAlone := func(s target.Setting) bool { return hasSetting(decisiveAlone, s) }
		for _, cand := range all {
			for _, other := range cand.alternatives {
				severity := other.risks.forScenario(scenario).Severity()
				safer := cand == worst && severity < reported && !other.fewerNodes
				isMinimal := len(other.wrongAssumptions) == size && !slices.ContainsFunc(other.wrongAssumptions, isDecisiveAlone)
				if isMinimal && (severity > reported || safer) {
					add(cand, other.wrongAssumptions)
				}
			}
		}
	}
	for _, cand := range all {
		for _, s := range cand.Deciding {
			if slices.Contains(s.Protects, scenario) && worst.risks.forScenario(scenario).Loses == "" {
				add(cand, []target.Setting{s})
			}
		}
	}
	return decisive
}

func hasSetting(all []target.Setting, s target.Setting) bool {
	return slices.ContainsFunc(all, func(other target.Setting) bool { return other.Name == s.Name })
}

// optionSettings describes the target's options when there are no files. A default of assay that
// differs from the vendor's is an assumption.
func optionSettings(p *experiment.Configured) (all []target.Setting) {
	var implied []string
	if t := p.TargetDef(); t.Implied != nil {
		implied = t.Implied(p.TargetConfig())
	}
	for _, o := range p.TargetDef().Options {
		if !o.In(p.TargetConfig().Mode) {
			continue
		}
		s := target.Setting{Name: o.Name, Value: p.EffectiveOptions()[o.Name], Source: target.FromDefault, Option: o.Name}
		values := slices.Concat(o.Values, o.Swarm)
		if _, stated := p.Options[o.Name]; stated {
			s.Source = target.FromFlag
		} else if slices.Contains(implied, o.Name) {
			s.Source = target.FromPreset
		} else if o.VendorDefault != "" && o.VendorDefault != s.Value {
			s.Source, values = target.Assumed, []string{o.VendorDefault}
			s.Hint = fmt.Sprintf("this is assay's default; for the vendor's, use --set %s=%s", o.Name, o.VendorDefault)
		}
		for _, value := range values {
			s.Alternatives = append(s.Alternatives, target.Config{Options: map[string]string{o.Name: value}})
		}
		all = append(all, s)
	}
	return all
}
