// This file builds the JSON output of `assay list`.

package cli

import (
	"context"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
)

// listResult has a list for each requested category, even if it is empty.
type listResult struct {
	Modes        []listedMode     `json:"modes,omitzero"`
	Faults       []listedFault    `json:"faults,omitzero"`
	Workloads    []listedEntry    `json:"workloads,omitzero"`
	Options      []harness.Option `json:"options,omitzero"`
	Plans        []listedPlan     `json:"plans,omitzero"`
	Scenarios    []listedScenario `json:"scenarios,omitzero"`
	Targets      []listedTarget   `json:"targets,omitzero"`
	Environments []listedEntry    `json:"environments,omitzero"`
}

type listedEntry struct {
	Name string `json:"name"`
	Doc  string `json:"doc"`
}

type listedMode struct {
	listedEntry
	Target string `json:"target"`
}

type listedFault struct {
	listedEntry
	Timing       string   `json:"timing"`
	Environments []string `json:"environments"`
	Roles        []string `json:"roles"`
	Variants     []string `json:"variants"`
	Triggers     []string `json:"triggers"`
}

type listedPlan struct {
	listedEntry
	Commands []string `json:"commands"`
}

type listedScenario struct {
	listedEntry
	Needs []string `json:"needs"`
	Steps []string `json:"steps"`
}

type listedTarget struct {
	listedEntry
	Installed bool   `json:"installed"` // also true if it needs no server program
	Version   string `json:"version,omitempty"`
	Source    string `json:"source,omitempty"` // where it is installed, or would be downloaded from
	Error     string `json:"error,omitempty"`  // why it could not be located
}

// listJSON prints the given categories, or all if none is given. Scripts get the advanced entries
// without --all.
func (a *app) listJSON(ctx context.Context, categories []string, f *listFlags) error {
	if len(categories) == 0 {
		categories = listCategories[:]
	}
	f.all = true
	var result listResult
	for _, category := range categories {
		c, err := a.catalogForCategory(category, f)
		if err != nil {
			return err
		}
		if err := result.add(ctx, c, category, f); err != nil {
			return err
		}
	}
	return a.printJSON(result)
}

func (r *listResult) add(ctx context.Context, c experiment.Catalog, category string, f *listFlags) error {
	entry := func(e *experiment.Entry) listedEntry { return listedEntry(*e) }
	switch category {
	case "modes":
		for _, t := range c.Targets {
			for _, m := range t.Modes {
				r.Modes = append(r.Modes, listedMode{listedEntry{m.Name, m.Doc}, t.Name})
			}
		}
	case "faults":
		all, err := selectFaults(c, f)
		r.Faults = convertAll(all, newListedFault)
		return err
	case "workloads":
		r.Workloads = convertAll(c.WorkloadEntries(), entry)
	case "options":
		r.Options = convertAll(selectOptions(c, f), func(o *harness.Option) harness.Option {
			o.Allowed = o.What()
			return *o
		})
	case "plans":
		all, err := selectPlans(f)
		r.Plans = convertAll(all, func(p *plans.Plan) listedPlan {
			return listedPlan{listedEntry{p.Name, p.Doc}, plainStrings(p.Commands)}
		})
		return err
	case "scenarios":
		for _, s := range scenarios.All() {
			r.Scenarios = append(r.Scenarios, listedScenario{listedEntry{s.Name, s.Why}, plainStrings(s.Needs), s.Steps()})
		}
	case "targets":
		for _, t := range c.Targets {
			r.Targets = append(r.Targets, newListedTarget(ctx, t))
		}
	case "environments":
		r.Environments = convertAll(c.EnvironmentEntries(), entry)
	}
	return nil
}

func newListedFault(f *experiment.FaultEntry) listedFault {
	return listedFault{
		listedEntry: listedEntry{f.Name, f.Doc}, Timing: timingName(f.Kind), Environments: plainStrings(f.Envs),
		Roles: plainStrings(f.Roles), Variants: plainStrings(f.Shapes), Triggers: plainStrings(f.Moments),
	}
}

func timingName(t nemesis.Timing) string {
	if t == nemesis.Lasting {
		return "sustained"
	}
	return "one-shot"
}

func newListedTarget(ctx context.Context, t *target.Target) listedTarget {
	entry := listedEntry{t.Name, t.Doc}
	if t.Server == nil {
		return listedTarget{listedEntry: entry, Installed: true}
	}
	loc, err := t.Server.Locate(ctx, target.Wanted{})
	if err != nil {
		return listedTarget{listedEntry: entry, Error: oneLine(err)}
	}
	return listedTarget{listedEntry: entry, Installed: loc.Path != "", Version: loc.Version, Source: loc.From}
}
