package assess

import (
	"maps"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Contract is like Of, but also reads the configuration files of a real system, if any are
// given. It evaluates each broker, topic and profile separately, and reports the weakest for each
// failure scenario, with the assumptions on which the result depends. s comes from Catalog.Default,
// and its options and stated settings override the files.
func Contract(c experiment.Catalog, s experiment.Spec, paths []string) (_ *Risks, err error) {
	defer harness.Guard("a catalog entry", &err)
	flags, err := c.ResolveOffline(s)
	if err != nil {
		return nil, err
	}
	c, s.TargetFile = flags.Catalog(), flags.TargetFile // the file is read once, for all variants
	t, err := c.Target(flags.Target)
	if err != nil {
		return nil, err
	}
	found := &target.Settings{}
	if len(paths) > 0 {
		if t, found, err = readConfigFiles(flags, paths); err != nil {
			return nil, err
		}
		s.Target, s.Options = t.Name, flags.Options
	}
	var transactions *target.Transactions
	if t.Transactions != nil {
		if transactions, err = t.Transactions(found.Transactions, flags.Options); err != nil {
			return nil, err
		}
	}
	if transactions != nil { // the --set keys that it used need not be options of the target
		s.Options = maps.Clone(s.Options)
		for _, used := range transactions.UsedBy {
			delete(s.Options, used.Name)
		}
	}
	all, err := evaluateCandidates(c, s, configurationsOf(found), len(paths) > 0)
	if err != nil {
		return nil, err
	}
	r, err := summarize(all, transactions)
	if err != nil {
		return nil, err
	}
	if err := r.addTransactionLog(c, s, found.TransactionLogs); err != nil {
		return nil, err
	}
	r.NotEvaluated = found.NotEvaluated
	r.addWarnings(found.NotEvaluated)
	return r, nil
}

// summarize reports the weakest of the candidates for each failure scenario. transactions may be
// nil.
func summarize(all []*candidate, transactions *target.Transactions) (_ *Risks, err error) {
	r := risksHeader(all[0].resolved, all[0].spec.Options)
	r.Notes = candidateNotes(all)
	if r.Findings, err = matchFindings(findings.Files(), all, transactions); err != nil {
		return nil, err
	}
	var messages, offsets []*candidate
	for _, cand := range all {
		r.Configurations = append(r.Configurations, cand.summary())
		if cand.Offsets {
			offsets = append(offsets, cand)
		} else {
			messages = append(messages, cand)
		}
	}
	r.Risks, r.Offsets = weakestRisks(messages), weakestRisks(offsets)
	if transactions != nil {
		r.Transactions = &TransactionRisks{Transactions: *transactions}
	}
	return r, nil
}
