package experiment

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis"
)

func swarmSpec(seed uint64) Spec {
	s := Default()
	s.Nemesis, s.Seed = []string{"swarm"}, seed
	return s
}

// A simulation runs in a child process, which receives the spec as JSON and resolves it again.
func TestParentAndChildMakeSameRandomChoices(t *testing.T) {
	for seed := range uint64(30) {
		parent, err := Standard().prepare(swarmSpec(seed))
		require.NoError(t, err, "seed %d", seed)
		b, err := json.Marshal(childRequest{Spec: parent.requested.Spec})
		require.NoError(t, err)
		var req childRequest
		require.NoError(t, json.Unmarshal(b, &req))
		child, err := Standard().prepare(req.Spec)
		require.NoError(t, err)
		require.Equal(t, parent.Spec, child.Spec)
		require.Equal(t, parent.options, child.options)
		require.Equal(t, parent.plan, child.plan)
		require.Equal(t, parent.randomized, child.randomized)
		require.Equal(t, parent.requested.command(Standard()), child.requested.command(Standard()))
	}
}

// A preset may have options that only some workloads support.
func TestSwarmSupportsEveryWorkload(t *testing.T) {
	for _, workload := range Standard().WorkloadEntries() {
		for _, mode := range Standard().Modes() {
			for seed := range trials.Size[uint64](8, 80) {
				s := swarmSpec(seed)
				s.Workload, s.Mode = workload.Name, mode.Name
				_, err := Standard().prepare(s)
				require.NoError(t, err, "%s in %s, seed %d", s.Workload, s.Mode, seed)
			}
		}
	}
}

func TestSwarmDrawsBothPresets(t *testing.T) {
	for mode, flush := range map[string]string{"master-slave": "flush", "dledger": "flush", "isr": "flush.messages"} {
		flushes := make(map[string]string) // by the preset that was drawn
		for seed := range uint64(40) {
			s := swarmSpec(seed)
			s.Mode = mode
			p, err := Standard().prepare(s)
			require.NoError(t, err)
			if slices.Contains(p.randomized, "preset") {
				flushes[p.options["preset"]] = p.options[flush]
			}
		}
		require.Len(t, flushes, 2, mode)
		require.NotEqual(t, flushes["durable"], flushes["vendor"], mode)
	}
}

func TestSwarmAndHuntsKeepAStatedPreset(t *testing.T) {
	s := Default()
	s.Mode, s.Options = "isr", map[string]string{"preset": "vendor"}
	r, err := Standard().ResolveOffline(s)
	require.NoError(t, err)
	safest, _, err := r.Safest()
	require.NoError(t, err)
	for _, r := range []Resolved{r, safest} {
		for _, faults := range []string{"swarm", "swarm/decisive"} {
			for seed := range uint64(10) {
				r.Nemesis, r.Seed = []string{faults}, seed
				p, err := r.Prepare()
				require.NoError(t, err)
				require.Subset(t, p.options, map[string]string{"min.insync.replicas": "1", "flush.messages": "9223372036854775807"})
			}
		}
	}
}

// Any 40 consecutive seeds cover the most important configurations, and each seed's settings are
// mutually compatible.
func TestFortySeedsCoverKeyConfigurations(t *testing.T) {
	for _, first := range []uint64{1, 5_000_003} {
		seen := make(map[string]int)
		for seed := first; seed < first+40; seed++ {
			p, err := Standard().prepare(swarmSpec(seed))
			require.NoError(t, err, "seed %d", seed)
			require.NotNil(t, p.plan.Hardware)
			for k, v := range p.options {
				seen[k+"="+v]++
			}
			seen["nodes="+strconv.Itoa(p.Nodes)]++
			if p.options["replication"] == "sync" && p.options["flush"] == "sync" && p.options["acks"] == "all" {
				seen["strong"]++
			}
		}
		t.Log(seen)
		for _, want := range []string{
			"nodes=2", "nodes=3", "replication=async", "flush=async", "flush=leader", "follower-read=true", "read-from=follower", "idempotence=false", "batch=1", "batch=1-20",
			"segment.bytes=4096", "failover=controller", "min-in-sync=2", "on-timeout=degrade", "on-timeout=refuse",
		} {
			require.GreaterOrEqual(t, seen[want], 3, want)
		}
		require.GreaterOrEqual(t, seen["strong"], 12)
		require.GreaterOrEqual(t, seen["groups=2"], 2)
	}
}

func TestSwarmKeepsExplicitSettings(t *testing.T) {
	for seed := range uint64(20) {
		s := swarmSpec(seed)
		s.Pinned, s.Rate = []string{"nodes", "time"}, 77
		s.Options = map[string]string{"flush": "leader", "batch": "3"}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, []any{3, 77, "leader", "3", time.Minute}, []any{p.Nodes, p.Rate, p.options["flush"], p.options["batch"], p.Time})
		require.NotContains(t, p.randomized, "flush")
		require.Equal(t, "assay run --set batch=3 --set flush=leader --nodes 3 --nemesis swarm --time 60s --rate 77 --seed "+strconv.FormatUint(seed, 10),
			p.requested.command(Standard()))
	}
	for seed := range uint64(40) { // explicit settings also override presets
		s := swarmSpec(seed)
		s.Options = map[string]string{"failover": "none", "groups": "1"}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, []string{"none", "1"}, []string{p.options["failover"], p.options["groups"]})
	}
	s := swarmSpec(1)
	s.Nemesis = append(s.Nemesis, "kill")
	require.ErrorContains(t, Standard().Validate(s), "cannot be combined with others")
	s = swarmSpec(1)
	s.Plan.Plan = &harness.Plan{}
	require.ErrorContains(t, Standard().Validate(s), "omit --nemesis")
}

func TestSimulatedHardwareIsOmittedInRealTime(t *testing.T) {
	for _, env := range []string{EnvDocker, EnvLocal} {
		for seed := range uint64(10) {
			s := swarmSpec(seed)
			s.Env = env
			p, err := Standard().prepare(s)
			require.NoError(t, err)
			require.Nil(t, p.plan.Hardware)
			require.NotEmpty(t, p.plan.Strikes)
		}
	}
	s := Default()
	s.Env = EnvLocal
	s.Plan.Plan = &harness.Plan{Hardware: &harness.Hardware{Disks: make([]harness.DiskSpeed, 1)}}
	p, err := Standard().prepare(s)
	require.NoError(t, err)
	require.Nil(t, p.plan.Hardware)
	require.Contains(t, p.warnings[0], "only a simulation supports")
}

func TestSwarmRunRecordsItsChoices(t *testing.T) {
	s := swarmSpec(11)
	s.Store, s.Time, s.Keep = t.TempDir(), 10*time.Second, KeepAlways
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.NotContains(t, []int{judge.ExitError, judge.ExitInvalid}, res.Summary.Exit, res.Why())
	require.Equal(t, "swarm", res.Summary.Nemesis)
	require.NotEmpty(t, res.Summary.Set, "all other options have their defaults")
	require.Contains(t, res.Randomized, "generated from seed 11: nodes ")
	var m harness.Manifest
	run, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	require.NoError(t, run.ReadJSON(histories.ManifestFile, &m))
	require.NotNil(t, m.Plan.Hardware)
	require.Contains(t, m.Randomized, "segment.bytes")
	rechecked, err := Standard().Judge(t.Context(), res.Summary.Run, JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, res.Summary.Exit, rechecked.Summary.Exit)

	plan, err := Standard().ReadPlan(res.Summary.Run)
	require.NoError(t, err)
	require.Equal(t, m.Plan, *plan.Plan)
}

// With "all", every fault is injected within the default time, unless --interval is given.
func TestAllFaultsFitInDefaultTime(t *testing.T) {
	s := Standard().Default()
	s.Nemesis = []string{nemesis.All}
	p, err := Standard().prepare(s)
	require.NoError(t, err)
	require.Less(t, p.Interval, s.Interval)
	for _, fault := range p.Nemesis {
		require.Contains(t, nemesis.FaultsOf(p.plan), fault)
	}
	s.Pinned = []string{settingInterval}
	_, err = Standard().prepare(s)
	require.ErrorContains(t, err, "too short to inject each")
	s.Pinned, s.Time = nil, 15*time.Second
	_, err = Standard().prepare(s)
	require.ErrorContains(t, err, "at --interval 10s")
}

func TestJobCountDoesNotAffectResults(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	results := func(jobs int) []judge.SeedSummary {
		s := swarmSpec(1)
		s.Store, s.Time, s.Rate = t.TempDir(), 10*time.Second, 30
		sum, err := Standard().runSeeds(t.Context(), s, Seeds{N: 3, Jobs: jobs}, Hooks{})
		require.NoError(t, err)
		require.Len(t, sum.Seeds, 3)
		for i := range sum.Seeds {
			require.NotZero(t, sum.Seeds[i].Ops)
			sum.Seeds[i].Run = ""
		}
		return sum.Seeds
	}
	require.Equal(t, results(1), results(3))
}

// Few seeds enable lease reads, so those seeds need a scenario that tests the lease. Scenarios with
// a substituted fault are not counted.
func TestLeaseReadsGetLeaseScenario(t *testing.T) {
	const seeds = 40
	covered := make(map[uint64]bool)
	leases := regexp.MustCompile(`^(pause:leader/writing|hold:all/vote at 0s for 600ms|slow:all at 0s for 5s, transfer at 500ms)`)
	for seed := range uint64(seeds) {
		s := swarmSpec(seed)
		s.Mode, s.Options = "dledger", map[string]string{"read": "lease", "flush": "sync", "retention.bytes": "-1", "retention.ms": "-1"}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		_, err = p.swarmPlan(func(scenario string) {
			if leases.MatchString(scenario) {
				covered[seed] = true
			}
		})
		require.NoError(t, err)
	}
	require.Greater(t, len(covered), seeds*2/3)
}
