// Plans the faults that a run gets without asking: the standard test, and the closing crash.

package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/nemesis"
)

// attacksOn returns the decisive episodes that attack a promise. Without the first, it usually stays untested.
func attacksOn(p judge.Promise) []string {
	switch p {
	case judge.PromiseFsync:
		return []string{"crash-all", "torn-write"}
	case judge.PromiseRestart:
		return []string{"torn-write"}
	case judge.PromiseFailedSync:
		return []string{"failed-sync"}
	case judge.PromiseReplication:
		return []string{"deposed-leader", "lone-follower"}
	case judge.PromiseFreshReads:
		return []string{"deposed-leader", "paused-leader"}
	case judge.PromiseCrash:
		return []string{"crash-all", "crash-after-recovery"}
	}
	return []string{"crash-all"}
}

// faultList returns the value of Nemesis that is in effect. It is empty for a run without named faults.
func (s *Spec) faultList() []string {
	hasOtherFaults := s.Plan != PlanFile{} || s.UpgradeTo != ""
	switch {
	case slices.Equal(s.Nemesis, []string{nemesis.None}):
		return nil
	case len(s.Nemesis) == 0 && !hasOtherFaults && s.Env != EnvExternal: // a user's cluster gets only the faults that they ask for
		return []string{nemesis.Standard}
	}
	return s.Nemesis
}

func (s *Spec) isStandard() bool { return slices.Equal(s.faultList(), []string{nemesis.Standard}) }

// checkWaived rejects the name of an unknown promise.
func (s *Spec) checkWaived() error {
	valid := mapSlice(judge.Promises(), func(p judge.Promise) string { return string(p) })
	for _, name := range s.Waive {
		if !slices.Contains(valid, name) {
			return usage.Unknown("promise", name, valid)
		}
	}
	return nil
}

// promises returns what the guarantee promises for the workload, except what the user has waived.
func (f *forecast) promises() []judge.Promise {
	guarantee := f.guarantee.WithCopies(f.members)
	reads := f.workloadPerforms(histories.Poll) || f.workloadPerforms(histories.Get)
	commits := f.workloadPerforms(histories.Commit) || f.workloadPerforms(histories.CommitTxn)
	all := judge.PromisesOf(&guarantee, f.members[0], reads, commits)
	if _, ok := harness.Can[harness.Snapshotter](f.idle); ok && !f.env.Virtual {
		all = judge.WithSnapshots(all)
	}
	return slices.DeleteFunc(all, func(p judge.Promise) bool { return slices.Contains(f.Waive, string(p)) })
}

// PromiseAttack is a promise of a guarantee, and the decisive episode that tests it.
type PromiseAttack struct {
	Promise judge.Promise
	Episode string
	// Untestable says why the standard test has no attack on the promise, or is empty.
	Untestable string
}

// Promises returns what the standard test of the spec has to test. Nothing is started or written.
func (r Resolved) Promises() ([]PromiseAttack, error) {
	r.Nemesis = []string{nemesis.Standard}
	p, err := r.Prepare()
	if err != nil {
		return nil, err
	}
	return p.attacks, nil
}

// untestable returns harness.Manifest.Untestable.
func (p *Prepared) untestable() map[string]string {
	all := make(map[string]string)
	for _, a := range p.attacks {
		if a.Untestable != "" {
			all[string(a.Promise)] = a.Untestable
		}
	}
	return all
}

// standardPlan plans the standard test, and sets the load that the user has left open.
func (p *Prepared) standardPlan() (harness.Plan, error) {
	if !p.IsPinned(settingRate) {
		p.Rate = decisiveRate
	}
	if !p.IsPinned(settingClients) {
		p.Clients = decisiveClients
	}
	cfg, f, err := p.decisiveConfig()
	if err != nil {
		return harness.Plan{}, err
	}
	promises := f.promises()
	for _, promise := range promises {
		cfg.Selected = append(cfg.Selected, attacksOn(promise)...)
	}
	if cfg.HasQueue {
		cfg.Selected = append(cfg.Selected, nemesis.OfflineConsumer)
	}
	cfg.Selected = append(slices.Compact(slices.Sorted(slices.Values(cfg.Selected))), p.repeated...)
	var stated time.Duration
	if p.IsPinned(settingTime) {
		stated = p.Time
	}
	plan, episodes := p.faults.StandardPlan(cfg, stated)
	if len(plan.Strikes) == 0 {
		p.Time = cmp.Or(stated, controlTime)
		plan.Control = p.Time
	}
	for _, promise := range promises {
		a := PromiseAttack{Promise: promise, Episode: attacksOn(promise)[0]}
		e := episodes[slices.IndexFunc(episodes, func(e nemesis.DecisiveEpisode) bool { return e.Name == a.Episode })]
		needsPowerLoss := promise == judge.PromiseFsync || promise == judge.PromiseGroupCommit
		switch {
		case e.Omitted != "":
			a.Untestable = describeOmission(e)
		case e.Weakened != "" && needsPowerLoss:
			a.Untestable = "the nodes did not lose power, because " + e.Weakened
		}
		p.attacks = append(p.attacks, a)
	}
	plan.DeposedReads = slices.Contains(promises, judge.PromiseFreshReads)
	plan.FinalShutdown = !p.env.Virtual
	return plan, p.checkEpisodes(plan)
}

// planClosingCrash completes the plan of a list of named faults. A given plan keeps its closing crash only
// where such a list could have got it.
func (p *Prepared) planClosingCrash() error {
	namesFaults := p.Plan.Plan == nil && len(p.randomFaults()) > 0 && !p.isSwarm() && !p.requested.isStandard() && !p.isCompared
	given := p.plan.Closing
	isRequested := p.ClosingCrash && p.Plan.Plan != nil && given == nil
	if p.plan.Closing = nil; !namesFaults && !isRequested && (given == nil || p.isCompared) {
		return nil
	}
	const omitted = "the plan's closing crash was omitted, because "
	if p.Env == EnvExternal {
		if given != nil {
			p.warnings = append(p.warnings, omitted+"assay did not start this cluster")
		}
		return nil
	}
	cfg, f, err := p.decisiveConfig()
	if err != nil {
		return err
	}
	cfg.Covers = func(steps []harness.Strike, _ bool) bool {
		return f.coversDecisive(steps, false) && !f.widensExemptions(steps)
	}
	if isRequested {
		p.plan.Closing = p.faults.ClosingSteps(cfg)
		return nil
	}
	if namesFaults {
		p.plan.Closing = p.faults.ClosingSteps(cfg)
		p.plan.DeposedReads = slices.Contains(f.promises(), judge.PromiseFreshReads)
		return nil
	}
	n, err := p.faults.NewClosing(harness.Plan{Closing: given}, nemesis.Servers{})
	switch {
	case err != nil:
		return fmt.Errorf("--plan %s: closing: %w", p.Plan.File, err)
	case n.Supports(cfg.Cluster) != nil:
		p.warnings = append(p.warnings, omitted+"this cluster does not support it")
	case !cfg.Covers(given, false):
		p.warnings = append(p.warnings, omitted+"this guarantee allows a loss in it")
	default:
		p.plan.Closing = given
	}
	return nil
}

// widensExemptions reports whether a closing crash may give a reason for a loss that the plan alone does not,
// as a restart can after corruption. That could excuse what the named faults have lost.
func (f *forecast) widensExemptions(closing []harness.Strike) bool {
	reasons := make(map[string]bool)
	f.mayAllow(f.plan.Strikes, func(p contract.Permit) bool {
		reasons[p.Reason] = true
		return false
	})
	all := slices.Clone(f.plan.Strikes)
	for _, s := range closing { // as a later episode
		s.ID += len(f.plan.Strikes)
		if s.NodesOf != 0 {
			s.NodesOf += len(f.plan.Strikes)
		}
		all = append(all, s)
	}
	return f.mayAllow(all, func(p contract.Permit) bool { return isLossExemption(p) && !reasons[p.Reason] })
}
