// Connects `assay contract` to package risks, which evaluates the configurations.

package experiment

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/assay-project/assay/experiment/internal/risks"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// findingFiles are the files of package findings, which cannot be imported because it imports this
// package.
//
//go:embed findings/known/*.yaml
var findingFiles embed.FS

// Contract is like Risks, but also reads the configuration files of a real system, if any are
// given. It evaluates each broker, topic and profile separately, and reports the weakest for each
// failure scenario, with the assumptions on which the result depends. The spec's options and stated
// settings override the files.
func (c Catalog) Contract(s Spec, paths []string) (_ *Risks, err error) {
	defer harness.Guard("a catalog entry", &err)
	s = c.withDefaults(s)
	found := &target.Settings{}
	if len(paths) > 0 {
		if s, found, err = c.readConfigFiles(s, paths); err != nil {
			return nil, err
		}
	}
	s, transactions, err := c.assessTransactions(s, found)
	if err != nil {
		return nil, err
	}
	if c, err = c.withTargetFile(&s); err != nil { // it is read once, for all variants
		return nil, err
	}
	in := risks.Input{
		Spec: riskSpec(s), Resolve: c.riskResolver(s), Found: found, FromFiles: len(paths) > 0, Transactions: transactions,
	}
	if in.Findings, err = fs.Sub(findingFiles, "findings/known"); err != nil {
		return nil, err
	}
	evaluated, err := risks.Evaluate(in)
	if err != nil {
		return nil, err
	}
	r := risksHeader(evaluated.Resolved, evaluated.Spec.Options)
	r.Notes = evaluated.Notes
	r.Configurations = evaluated.Configurations
	r.Findings = evaluated.Findings
	r.NotEvaluated = found.NotEvaluated
	if r.Risks, err = c.withReproductions(s, evaluated.Messages); err != nil {
		return nil, err
	}
	if r.Offsets, err = c.withReproductions(s, evaluated.Offsets); err != nil {
		return nil, err
	}
	if transactions != nil {
		r.Transactions = &TransactionRisks{Transactions: *transactions, Logs: evaluated.TransactionLogs}
		if r.Transactions.Log, err = c.withReproductions(s, evaluated.TransactionLog); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// ReadSettings completes a spec from the configuration files of a real system, such as Kafka's
// server.properties. The spec's options and stated settings override the files. If the files
// describe several configurations, it returns the weakest overall; Contract reports all of them.
// notes include the assumptions, and the parts of the files that were not evaluated.
func (c Catalog) ReadSettings(s Spec, paths []string) (_ Spec, notes []string, err error) {
	defer harness.Guard("a catalog entry", &err)
	if len(paths) == 0 {
		return s, nil, errors.New("no configuration file was given")
	}
	withTarget, found, err := c.readConfigFiles(c.withDefaults(s), paths)
	if err != nil {
		return s, nil, err
	}
	weakest, notes, err := risks.Weakest(riskSpec(withTarget), c.riskResolver(withTarget), found)
	if err != nil {
		return s, nil, err
	}
	return withRiskSpec(withTarget, weakest), notes, nil
}

// readConfigFiles finds the target that recognizes the files. It returns the spec with that target.
func (c Catalog) readConfigFiles(s Spec, paths []string) (_ Spec, _ *target.Settings, err error) {
	files, err := risks.ReadFiles(paths)
	if err != nil {
		return s, nil, err
	}
	if s, err = c.splitVersion(s); err != nil {
		return s, nil, err
	}
	readers := slices.DeleteFunc(slices.Clone(c.Targets), func(t *target.Target) bool {
		return t.ReadSettings == nil || s.isPinned(c, settingTarget) && t.Name != s.Target
	})
	if len(readers) == 0 {
		return s, nil, fmt.Errorf("target %s cannot read configuration files: give its options with --set", s.Target)
	}
	var found *target.Settings
	s.Target, found, err = risks.DetectTarget(readers, files, s.Options[target.OptVersion])
	return s, found, err
}

// assessTransactions gets the target's assessment of transactions. It removes the --set keys that
// the assessment used from the returned spec, because they need not be options of the target.
func (c Catalog) assessTransactions(s Spec, found *target.Settings) (Spec, *target.Transactions, error) {
	versioned, err := c.splitVersion(s)
	t, _ := c.target(versioned.Target) // a target file or an unknown name is resolved later
	if err != nil || t == nil || t.Transactions == nil {
		return s, nil, nil //nolint:nilerr // evaluating the configurations reports it
	}
	assessed, err := t.Transactions(found.Transactions, versioned.Options)
	if err != nil || assessed == nil {
		return s, nil, err
	}
	s.Options = maps.Clone(s.Options)
	for _, used := range assessed.UsedBy {
		delete(s.Options, used.Name)
	}
	return s, assessed, nil
}

// riskSpec returns the settings of a spec that package risks may change.
func riskSpec(s Spec) risks.Spec {
	return risks.Spec{
		Target: s.Target, Mode: s.Mode, Nodes: s.Nodes, Options: s.Options,
		NodesPinned: slices.Contains(s.Pinned, settingNodes) || s.Nodes != Default().Nodes,
	}
}

// withRiskSpec returns a spec with the settings of a variant.
func withRiskSpec(s Spec, variant risks.Spec) Spec {
	s.Target = variant.Target
	s.Mode = variant.Mode
	s.Nodes = variant.Nodes
	s.Options = variant.Options
	if variant.NodesPinned && !slices.Contains(s.Pinned, settingNodes) {
		s.Pinned = append(slices.Clip(s.Pinned), settingNodes)
	}
	return s
}

// withOverrides returns a copy of a spec with the node count and options that change sets.
func withOverrides(s Spec, change target.Config) Spec {
	return withRiskSpec(s, riskSpec(s).With(change))
}

// riskResolver returns the function that resolves the variants of a spec.
func (c Catalog) riskResolver(s Spec) risks.Resolver {
	return func(variant risks.Spec) (*risks.Resolved, error) {
		p, err := c.resolveConfigOffline(withRiskSpec(s, variant))
		if err != nil {
			return nil, err
		}
		return p.riskConfig(), nil
	}
}
