package experiment

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/experiment/summaries"
	"github.com/assay-project/assay/harness/target"
)

// Seeds sets the number of seeds (N) and of concurrent runs (Jobs). If Jobs is 0, simulations run
// one per CPU and real-time runs are sequential.
type Seeds struct{ N, Jobs int }

// RunSeeds runs an experiment with consecutive seeds from r.Seed, and returns one summary with
// the worst exit code. A seed with a harness error gets exit code 1, and the others continue.
// Cancelling ctx stops all runs. An error means that no seed could be run.
func (r Resolved) RunSeeds(ctx context.Context, seeds Seeds, hooks Hooks) (judge.Summary, error) {
	if err := seeds.validate(); err != nil {
		return judge.Summary{}, err
	}
	remove, err := r.startCompose(ctx, hooks)
	if err != nil {
		return judge.Summary{}, err
	}
	defer remove()
	p, err := r.Prepare()
	if err != nil {
		return judge.Summary{}, err
	}
	if err := p.Ready(ctx, hooks); err != nil {
		return judge.Summary{}, err
	}
	if p.requested.Limits = p.Probe(ctx, hooks); p.requested.Limits != nil {
		if err := p.requested.Validate(); err != nil {
			return judge.Summary{}, err
		}
	}
	start := time.Now()
	warnings := warningLog{out: hooks.Stderr}
	pool := series.Pool[int, judge.Summary]{
		Jobs: seeds.jobs(p.env),
		Run: func(ctx context.Context, i int) judge.Summary {
			res := p.requested.runSeed(ctx, i, hooks)
			warnings.print("", res.Warnings)
			return res.Summary
		},
		Finished: hooks.notifyFinished,
	}
	sum := p.summarizeSeeds(pool.Collect(ctx, series.Range(seeds.N)), seeds)
	sum.WallMS = time.Since(start).Milliseconds()
	return sum, nil
}

func (s Seeds) validate() error {
	if s.N < 1 || s.Jobs < 0 {
		return fmt.Errorf("%d seeds and %d jobs (want at least 1 seed, and 0 or more jobs)", s.N, s.Jobs)
	}
	return nil
}

// jobs returns the number of concurrent runs in an environment.
func (s Seeds) jobs(env Environment) int {
	if s.Jobs == 0 && env.Virtual {
		return runtime.GOMAXPROCS(0)
	}
	return max(1, s.Jobs)
}

// flags returns the equivalent command-line flags.
func (s Seeds) flags() []string {
	if s.Jobs == 0 {
		return []string{"--seeds", strconv.Itoa(s.N)}
	}
	return []string{"--seeds", strconv.Itoa(s.N), "--jobs", strconv.Itoa(s.Jobs)}
}

func (h Hooks) notifyFinished(_ int, s judge.Summary) {
	if h.Finished != nil {
		h.Finished(s)
	}
}

// runSeed runs the i-th seed. An error is returned as a result with exit code 1.
func (r Resolved) runSeed(ctx context.Context, i int, hooks Hooks) *Result {
	r.Seed += uint64(i)
	hooks.Started, hooks.Removing = nil, nil // they follow a single run
	res, err := r.Run(ctx, hooks)
	if res == nil {
		res = &Result{}
		res.Summary.Seed = r.Seed
		res.Summary.Fail(err)
	}
	return res
}

// summarizeSeeds merges the summaries of the seeds that ran. If fewer ran than requested, the
// result is marked as interrupted.
func (p *Prepared) summarizeSeeds(all []judge.Summary, requested Seeds) judge.Summary {
	sum := mergeSummaries(&p.requested.Spec, all, p.requested.Command(requested.flags()...))
	sum.Target, sum.Version = p.target.Name, p.options[target.OptVersion]
	sum.Mode, sum.Inexact = p.config.Mode, p.catalog.Inexact(p.Env)
	sum.Gate = mergeGates(all, requested.N)
	if len(all) < requested.N {
		sum.Interrupted = true
		reason := fmt.Sprintf("interrupted: %d of %d seeds were run", len(all), requested.N)
		worsenVerdict(&sum, judge.ExitUnknown, []judge.Reason{judge.ReasonInterrupted}, reason)
		sum.Linearizability.Add(checker.Linearizability{Result: checker.Unchecked, Reason: reason})
	}
	if sum.Exit == judge.ExitValid && !p.requested.isSwarm() { // with swarm, each seed has its own configuration
		sum.NotPromised = all[0].NotPromised
	}
	return sum
}

// addStrength adds one seed's message counts to the total. They measure the strength of the
// verdict: how many of the acknowledged messages it covers.
func addStrength(sum *judge.Summary, strength judge.Strength) {
	total := &sum.Strength
	total.Acknowledged += strength.Acknowledged
	total.Protected += strength.Protected
	total.Unread += strength.Unread
	total.Removed += strength.Removed
	total.LostInDoubt += strength.LostInDoubt
	total.ExposedTransactions += strength.ExposedTransactions
	if total.Acknowledged > 0 {
		sum.Protected = new(float64(total.Protected) / float64(total.Acknowledged))
	}
}

// mergeSummaries adds up the counts of several summaries, and keeps the worst exit code.
func mergeSummaries(spec *Spec, all []judge.Summary, reproduce string) judge.Summary {
	sum := judge.Summary{
		Seed: spec.Seed, Env: spec.Env, Mode: spec.Mode, Set: spec.Options, Workload: spec.Workload,
		Nemesis: spec.NemesisText(), Exit: judge.ExitValid, Reproduce: reproduce,
	}
	if len(all) == 0 {
		worsenVerdict(&sum, judge.ExitUnknown, nil)
	}
	var undecided []string
	seen := make(map[string]bool)
	add := func(to *[]string, seed uint64, reasons ...string) {
		for _, reason := range reasons {
			if !seen[reason] {
				seen[reason] = true
				*to = append(*to, fmt.Sprintf("seed %d: %s", seed, reason))
			}
		}
	}
	for i := range all {
		s := &all[i]
		sum.Linearizability.Add(summaries.LabelLinearizability(s.Linearizability, fmt.Sprintf("seed %d: ", s.Seed)))
		for j := range s.Anomalies {
			addAnomaly(&sum, &s.Anomalies[j], s.Seed)
		}
		sum.Seeds = append(sum.Seeds, summaries.OfSeed(s))
		worsenVerdict(&sum, s.Exit, s.Reasons)
		sum.Interrupted = sum.Interrupted || s.Interrupted
		sum.Ops.Add(s.Ops)
		sum.Sends.Add(s.Sends)
		sum.Messages.Add(s.Messages)
		addStrength(&sum, s.Strength)
		sum.Rules = series.AddRules(sum.Rules, s.Rules)
		sum.Exemptions = judge.AddExemptions(sum.Exemptions, s.Exemptions)
		sum.VirtualMS += s.VirtualMS
		sum.CheckMS += s.CheckMS
		switch {
		case s.Error != "" && sum.Error == "":
			sum.Error = fmt.Sprintf("seed %d: %s", s.Seed, s.Error)
		case s.Error != "":
			add(&sum.Incomplete, s.Seed, s.Error)
		}
		add(&undecided, s.Seed, s.Unknown...)
		add(&sum.Incomplete, s.Seed, s.Incomplete...)
	}
	slices.SortStableFunc(sum.Anomalies, judge.CompareAnomalies)
	sum.Tested, sum.Untested = summaries.MergePromises(all)
	sum.Guarantee = summaries.CommonGuarantee(all)
	sum.QueueStates = summaries.MergeQueueStates(all)
	worsenVerdict(&sum, sum.Exit, nil, undecided...)
	sum.Acknowledgements = summaries.MergeAcknowledgements(all)
	sum.Causes, sum.Incidents = firstCause(all, sum.Exit), mergeIncidents(all)
	return sum
}

// firstCause returns the first root cause reported by a seed with the overall exit code, or nil.
func firstCause(all []judge.Summary, exit int) []judge.Cause {
	i := slices.IndexFunc(all, func(s judge.Summary) bool { return s.Exit == exit && len(s.Causes) > 0 })
	if i < 0 {
		return nil
	}
	return []judge.Cause{causeInSeed(all[i].Causes[0], all[i].Seed)}
}

// addAnomaly merges one seed's anomalies of a class into the total. The explanation and the
// witnesses (the operations that prove the anomaly) come from the first seed with that class.
func addAnomaly(sum *judge.Summary, a *judge.AnomalySummary, seed uint64) {
	same := func(b judge.AnomalySummary) bool {
		return b.Class == a.Class && b.Permitted == a.Permitted && b.Doubtful == a.Doubtful
	}
	if i := slices.IndexFunc(sum.Anomalies, same); i >= 0 {
		sum.Anomalies[i].Count += a.Count
		return
	}
	first := *a
	first.Explanation = fmt.Sprintf("seed %d: %s", seed, a.Explanation)
	sum.Anomalies = append(sum.Anomalies, first)
}
