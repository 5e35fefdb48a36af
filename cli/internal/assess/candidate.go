package assess

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// candidate is one configuration under evaluation, with the flags applied.
type candidate struct {
	target.Settings
	spec         experiment.Spec
	catalog      experiment.Catalog
	resolved     *experiment.Configured
	risks        riskSet
	uncapped     experiment.Spec // spec before replica counts were limited to the number of nodes
	alternatives []alternativeOutcome

	remedyStates []remedyState // computed on first use
}

func (cand *candidate) summary() Evaluated {
	e := Evaluated{
		Name:     cand.Name,
		Offsets:  cand.Offsets,
		Settings: append([]target.Setting{}, cand.Deciding...),
		Loses:    []string{},
	}
	for _, risk := range cand.risks {
		if risk.Loses != "" {
			e.Loses = append(e.Loses, risk.Scenario)
		}
	}
	return e
}

// exposures returns the candidate's causes of data loss that no target option describes, such as
// ephemeral storage.
func (cand *candidate) exposures() []target.Exposure {
	all := slices.Clone(cand.Exposures)
	for _, scenario := range failureScenarios() {
		if reason := cand.Exposed[scenario]; reason != "" {
			all = append(all, target.Exposure{
				Scenarios: []string{scenario}, Size: contract.SizeEverything,
				Reason: reason, Remedy: "Remove this cause: " + reason + ".",
			})
		}
	}
	return all
}

func configurationsOf(found *target.Settings) []target.Settings {
	return append([]target.Settings{*found}, found.Others...)
}

// evaluateCandidates evaluates all configurations. Those that store messages come before those that
// store offsets, and weaker ones come first.
func evaluateCandidates(c experiment.Catalog, s experiment.Spec, configurations []target.Settings, fromFiles bool) (all []*candidate, err error) {
	for _, settings := range configurations {
		cand := &candidate{Settings: settings, spec: s, catalog: c}
		if fromFiles {
			cand.applyFlags(s)
		}
		if err := cand.evaluate(fromFiles); err != nil {
			if cand.Name != "" {
				err = fmt.Errorf("%s: %w", cand.Name, err)
			}
			return nil, err
		}
		all = append(all, cand)
	}
	rank := func(cand *candidate) (sum int) {
		for _, scenario := range failureScenarios() {
			sum -= cand.risks.forScenario(scenario).Severity()
		}
		if cand.Offsets {
			sum += math.MaxInt16
		}
		return sum
	}
	slices.SortStableFunc(all, func(a, b *candidate) int { return cmp.Or(rank(a)-rank(b), a.resolved.Nodes-b.resolved.Nodes) })
	return all, nil
}

func candidateNotes(all []*candidate) []string {
	notes, seen := []string{}, map[string]bool{}
	for _, cand := range all {
		for _, note := range cand.Notes {
			if !seen[note] {
				notes, seen[note] = append(notes, note), true
			}
		}
	}
	return notes
}

// applyFlags derives the candidate's spec from its files, overridden by the flags.
func (cand *candidate) applyFlags(flags experiment.Spec) {
	cand.Deciding = slices.Clone(cand.Deciding)
	stated := maps.Collect(maps.All(flags.Options))
	if cand.Options[target.OptVersion] != "" && cand.hasSettingFor(target.OptVersion) {
		delete(stated, target.OptVersion) // the target was given the flag, and may have translated it
	}
	if cand.Offsets { // for the offsets topic, flags cannot change options that the system hard-codes
		maps.DeleteFunc(stated, func(key, _ string) bool { return cand.Options[key] != "" && !cand.hasSettingFor(key) })
	}
	cand.spec = flags.With(target.Config{Nodes: cand.Nodes, Options: cand.Options})
	cand.spec.Mode = cmp.Or(flags.Mode, cand.Mode)
	maps.Copy(cand.spec.Options, stated)
	isSizeStated := slices.Contains(flags.Pinned, "nodes") || flags.Nodes != cand.catalog.Default().Nodes
	if isSizeStated && !cand.Offsets {
		cand.spec.Nodes, stated[target.OptNodes] = flags.Nodes, strconv.Itoa(flags.Nodes)
	}
	for _, key := range slices.Sorted(maps.Keys(stated)) {
		if !cand.hasSettingFor(key) {
			cand.Deciding = append(cand.Deciding, target.Setting{Name: key, Option: key})
		}
	}
	for i, s := range cand.Deciding {
		if value, ok := stated[s.Option]; ok {
			cand.Deciding[i] = target.Setting{
				Name: s.Name, Value: value, Source: target.FromFlag, Option: s.Option, Capped: s.Capped,
			}
		}
	}
}

func (cand *candidate) hasSettingFor(option string) bool {
	return slices.ContainsFunc(cand.Deciding, func(s target.Setting) bool { return s.Option == option })
}

// capReplicaCounts limits replica counts to the number of nodes, where the system does so.
func (cand *candidate) capReplicaCounts(s experiment.Spec) (_ experiment.Spec, notes []string) {
	for _, setting := range cand.Deciding {
		if n, _ := strconv.Atoi(s.Options[setting.Option]); setting.Capped && s.Nodes > 0 && n > s.Nodes {
			s = s.With(target.Config{Options: map[string]string{setting.Option: strconv.Itoa(s.Nodes)}})
			notes = append(notes, fmt.Sprintf("%s=%d exceeds a replication factor of %d, where it counts as %[3]d "+
				"(or writes are rejected, depending on the version)", setting.Name, n, s.Nodes))
		}
	}
	return s, notes
}

// evaluate computes the candidate's risks, and its risks under each alternative to an assumed
// setting.
func (cand *candidate) evaluate(fromFiles bool) (err error) {
	cand.uncapped = cand.spec
	var notes []string
	cand.spec, notes = cand.capReplicaCounts(cand.spec)
	cand.Notes = slices.Concat(cand.Notes, notes)
	if cand.resolved, err = configure(cand.catalog, cand.spec); err != nil {
		return err
	}
	cand.risks = risksWithExposures(cand.resolved, cand.exposures())
	if !fromFiles {
		cand.Deciding = slices.DeleteFunc(optionSettings(cand.resolved), func(s target.Setting) bool {
			return s.Source != target.FromFlag && !slices.ContainsFunc(s.Alternatives, func(change target.Config) bool {
				other := cand.risksWith(change)
				return other != nil && cand.risks.differs(other)
			})
		})
	}
	if assumptions := cand.resolved.TargetDef().Assumptions; assumptions != nil {
		more, err := assumptions(cand.resolved.TargetConfig())
		if err != nil {
			return err
		}
		for _, s := range more {
			cand.Deciding = append(slices.DeleteFunc(cand.Deciding, func(o target.Setting) bool { return o.Name == s.Name }), s)
		}
	}
	cand.tryAlternatives()
	return nil
}
