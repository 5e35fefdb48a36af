// Suggests how to test the promises that a passing run left untested.

package experiment

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// delayedSyncs is the scenario that exposes an acknowledgement which does not wait for its sync.
const delayedSyncs = "delayed-syncs"

// minAttackSeconds is a duration of the load that has room for a fault and the election that it causes.
const minAttackSeconds = 30

// suggestTests gives each untested promise the first change that the run's target supports.
func (c Catalog) suggestTests(res *Result, m *harness.Manifest, guarantee *contract.Promise) {
	// A fault could harm an existing cluster, and no change helps a workload without known writes.
	if m.Env == EnvExternal || res.Summary.Acknowledgements.Total == 0 {
		return
	}
	for i := range res.Summary.Untested {
		u := &res.Summary.Untested[i]
		for _, change := range c.waysToTest(u.Promise, m, guarantee) {
			if change.Nemesis != "" && m.Load.Time < minAttackSeconds*time.Second {
				change.Seconds = minAttackSeconds
			}
			if c.Validate(withChange(c.faultlessSpec(m), change)) == nil {
				u.Change, u.Try = change, change.Flags()
				break
			}
		}
	}
}

// waysToTest returns the changes that test a promise, best first. Where a measurement suffices,
// it is better than a fault, because it covers every message.
func (c Catalog) waysToTest(p judge.Promise, m *harness.Manifest, guarantee *contract.Promise) []judge.SpecChange {
	inject := func(before []judge.SpecChange, faults ...string) []judge.SpecChange {
		return append(before, mapSlice(faults, func(f string) judge.SpecChange { return judge.SpecChange{Nemesis: f} })...)
	}
	measure, kill := waysToMeasure(m), c.crashFault(histories.HarmNone)
	powerLoss := []judge.SpecChange{{Env: replacementOfLocal(m), Nemesis: c.crashFault(histories.HarmUnsynced) + ":all"}}
	switch p {
	case judge.PromiseFsync:
		return powerLoss
	case judge.PromiseWrite:
		crashMayLose := slices.ContainsFunc(guarantee.Risks(m.Nodes), func(r contract.Risk) bool {
			return r.Scenario == contract.LeaderDies && r.Size != contract.SizeNone
		})
		if crashMayLose {
			return measure
		}
		return inject(nil, kill+":all")
	case judge.PromiseReplication:
		acked := guarantee.Acked
		if mayBeInMemory := acked == nil || acked.Written < guarantee.Copies; mayBeInMemory {
			measure = nil
		}
		env := replacementOfLocal(m)
		members := mapSlice(target.NodeNames(m.Nodes), func(n harness.NodeID) string { return string(n) })
		if copies, _ := guarantee.WhenAcked(members); copies < 2 { // an isolation would prove nothing
			return inject(nil, c.crashFault(histories.HarmDisk)+":leader")
		}
		return append(measure,
			judge.SpecChange{Env: env, Nemesis: "partition:leader/alone"}, judge.SpecChange{Env: env, Nemesis: "partition:all/alone"})
	case judge.PromiseCrash:
		return inject(nil, kill+":leader", kill+":all")
	case judge.PromiseCommits:
		if guarantee.Acked != nil && guarantee.Acked.Synced > 0 {
			return powerLoss
		}
		return inject(nil, kill+":all")
	case judge.PromiseFreshReads:
		return inject(nil, "partition:leader/alone", "pause:leader")
	}
	return nil
}

// waysToMeasure returns the changes that put the nodes on assay's disk, if they were not on it.
func waysToMeasure(m *harness.Manifest) []judge.SpecChange {
	switch env := replacementOfLocal(m); {
	case env == EnvLinux:
		return []judge.SpecChange{{Env: env}}
	case env == EnvDocker, m.Env == EnvDocker && !ranOnAssayDisks(m):
		return []judge.SpecChange{{Env: env, Disk: diskExt4}}
	}
	return nil
}

// replacementOfLocal returns an environment with assay's disk and network for a run of local processes,
// and "" for other runs.
func replacementOfLocal(m *harness.Manifest) string {
	switch {
	case m.Env != EnvLocal:
		return ""
	case strings.HasPrefix(m.Versions.OS, "linux/"):
		return EnvLinux
	}
	return EnvDocker
}

// faultlessSpec returns the configuration of a run, with the default load and without faults.
func (c Catalog) faultlessSpec(m *harness.Manifest) Spec {
	s := c.Default()
	s.Env, s.Target, s.Mode, s.Nodes, s.Workload = m.Env, m.Target, m.Mode, m.Nodes, m.Workload
	if targetFilePath(m.Target) != "" {
		s.TargetFile = recordedTarget(m).TargetFile
	}
	s.Options, s.Pinned = maps.Clone(m.Options), []string{settingEnv, settingNodes}
	var requested *Spec
	if json.Unmarshal(m.Recording.Spec, &requested) == nil && requested != nil {
		s.Options = explicitSpec(*requested, m).Options // a derived value need not be valid as input
	}
	return s
}

func withChange(s Spec, change judge.SpecChange) Spec {
	s.Env = cmp.Or(change.Env, s.Env)
	s.Time = cmp.Or(time.Duration(change.Seconds)*time.Second, s.Time)
	if change.Disk != "" {
		s.Options = withOption(s.Options, optDisk, change.Disk)
	}
	if change.Nemesis != "" {
		s.Nemesis, s.Plan = []string{change.Nemesis}, PlanFile{}
	}
	if change.Scenario != "" {
		s.Nemesis, s.Plan = nil, PlanFile{Scenario: change.Scenario}
	}
	return s
}

// fitDelayedSyncs omits the scenario's steps for the leader and the followers if a cluster lacks those roles.
func (p *Prepared) fitDelayedSyncs(steps []harness.Strike) []harness.Strike {
	c, err := p.idleCluster()
	if err != nil {
		return steps // adaptToCluster reports it
	}
	_, reportsLeaders := harness.Can[harness.Groups](c)
	if hasFollowers := p.Nodes > max(1, p.guarantee.Groups); reportsLeaders && hasFollowers {
		return steps
	}
	return steps[:1]
}
