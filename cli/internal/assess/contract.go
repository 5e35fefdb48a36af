// Connects `assay contract` to package risks, which evaluates the configurations.

package assess

import (
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/cli/internal/assess/evaluate"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/risks"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Contract is like Risks, but also reads the configuration files of a real system, if any are
// given. It evaluates each broker, topic and profile separately, and reports the weakest for each
// failure scenario, with the assumptions on which the result depends. The spec's options and stated
// settings override the files.
func Contract(c experiment.Catalog, s experiment.Spec, paths []string) (_ *Risks, err error) {
	defer harness.Guard("a catalog entry", &err)
	s = c.WithDefaults(s)
	found := &target.Settings{}
	if len(paths) > 0 {
		if s, found, err = readConfigFiles(c, s, paths); err != nil {
			return nil, err
		}
	}
	s, transactions, err := assessTransactions(c, s, found)
	if err != nil {
		return nil, err
	}
	if c, err = c.WithTargetFile(&s); err != nil { // it is read once, for all variants
		return nil, err
	}
	in := evaluate.Input{
		Spec: experiment.RiskSpec(s), Resolve: riskResolver(c, s), Found: found, FromFiles: len(paths) > 0, Transactions: transactions,
	}
	in.Findings = findings.Files()
	evaluated, err := evaluate.Evaluate(in)
	if err != nil {
		return nil, err
	}
	r := risksHeader(evaluated.Resolved, evaluated.Spec.Options)
	r.Notes = evaluated.Notes
	r.Configurations = evaluated.Configurations
	r.Findings = evaluated.Findings
	r.NotEvaluated = found.NotEvaluated
	if r.Risks, err = withReproductions(c, s, evaluated.Messages); err != nil {
		return nil, err
	}
	if r.Offsets, err = withReproductions(c, s, evaluated.Offsets); err != nil {
		return nil, err
	}
	if transactions != nil {
		r.Transactions = &TransactionRisks{Transactions: *transactions, Logs: evaluated.TransactionLogs}
		if r.Transactions.Log, err = withReproductions(c, s, evaluated.TransactionLog); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// readConfigFiles finds the target that recognizes the files. It returns the spec with that target.
func readConfigFiles(c experiment.Catalog, s experiment.Spec, paths []string) (_ experiment.Spec, _ *target.Settings, err error) {
	files, err := evaluate.ReadFiles(paths)
	if err != nil {
		return s, nil, err
	}
	if s, err = c.SplitVersion(s); err != nil {
		return s, nil, err
	}
	readers := slices.DeleteFunc(withReaders(c.Targets), func(t *target.Target) bool {
		return t.ReadSettings == nil || s.IsPinned(c, experiment.SettingTarget) && t.Name != s.Target
	})
	if len(readers) == 0 {
		return s, nil, fmt.Errorf("target %s cannot read configuration files: give its options with --set", s.Target)
	}
	var found *target.Settings
	s.Target, found, err = evaluate.DetectTarget(readers, files, s.Options[target.OptVersion])
	return s, found, err
}

// assessTransactions gets the target's assessment of transactions. It removes the --set keys that
// the assessment used from the returned spec, because they need not be options of the target.
func assessTransactions(c experiment.Catalog, s experiment.Spec, found *target.Settings) (experiment.Spec, *target.Transactions, error) {
	versioned, err := c.SplitVersion(s)
	t, _ := c.Target(versioned.Target) // a target file or an unknown name is resolved later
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

// riskResolver returns the function that resolves the variants of a spec.
func riskResolver(c experiment.Catalog, s experiment.Spec) risks.Resolver {
	return func(variant risks.Spec) (*risks.Resolved, error) {
		p, err := c.ResolveConfigOffline(experiment.WithRiskSpec(s, variant))
		if err != nil {
			return nil, err
		}
		return p.RiskConfig(), nil
	}
}
