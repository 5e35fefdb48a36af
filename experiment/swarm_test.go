package experiment

import (
	"encoding/json"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/nemesis"
)

func swarming(seed uint64) Spec {
	s := Default()
	s.Nemesis, s.Seed = []string{"swarm"}, seed
	return s
}

// A simulation runs in another process, which gets the spec as JSON and draws again.
func TestParentAndChildDrawTheSame(t *testing.T) {
	for seed := range uint64(30) {
		parent, err := Standard().prepare(swarming(seed))
		require.NoError(t, err, "seed %d", seed)
		b, err := json.Marshal(childRequest{Spec: parent.asked})
		require.NoError(t, err)
		var req childRequest
		require.NoError(t, json.Unmarshal(b, &req))
		child, err := Standard().prepare(req.Spec)
		require.NoError(t, err)
		require.Equal(t, parent.Spec, child.Spec)
		require.Equal(t, parent.options, child.options)
		require.Equal(t, parent.plan, child.plan)
		require.Equal(t, parent.drawn, child.drawn)
		require.Equal(t, parent.asked.command(Standard()), child.asked.command(Standard()))
	}
}

// A setup may have options that only some workloads know.
func TestSwarmDrawsForEveryWorkload(t *testing.T) {
	for _, workload := range Standard().WorkloadEntries() {
		for _, mode := range Standard().Modes() {
			for seed := range trials.Size[uint64](8, 80) {
				s := swarming(seed)
				s.Workload, s.Mode = workload.Name, mode.Name
				_, err := Standard().prepare(s)
				require.NoError(t, err, "%s in %s, seed %d", s.Workload, s.Mode, seed)
			}
		}
	}
}

// Any 40 seeds in a row have the configurations that matter most, and what a seed draws goes with
// each other.
func TestFortySeedsHaveWhatMatters(t *testing.T) {
	for _, first := range []uint64{1, 5_000_003} {
		seen := make(map[string]int)
		for seed := first; seed < first+40; seed++ {
			p, err := Standard().prepare(swarming(seed))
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

func TestSwarmLeavesAloneWhatIsGiven(t *testing.T) {
	for seed := range uint64(20) {
		s := swarming(seed)
		s.Pinned, s.Rate = []string{"nodes", "time"}, 77
		s.Options = map[string]string{"flush": "leader", "batch": "3"}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, []any{3, 77, "leader", "3", time.Minute}, []any{p.Nodes, p.Rate, p.options["flush"], p.options["batch"], p.Time})
		require.NotContains(t, p.drawn, "flush")
		require.Equal(t, "assay run --set batch=3 --set flush=leader --nodes 3 --nemesis swarm --time 60s --rate 77 --seed "+strconv.FormatUint(seed, 10),
			p.asked.command(Standard()))
	}
	for seed := range uint64(40) { // setups give way, too
		s := swarming(seed)
		s.Options = map[string]string{"failover": "none", "groups": "1"}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, []string{"none", "1"}, []string{p.options["failover"], p.options["groups"]})
	}
	s := swarming(1)
	s.Nemesis = append(s.Nemesis, "kill")
	require.ErrorContains(t, Standard().Validate(s), "cannot be combined with others")
	s = swarming(1)
	s.Plan.Plan = &harness.Plan{}
	require.ErrorContains(t, Standard().Validate(s), "omit --nemesis")
}

func TestSwarmElsewhere(t *testing.T) {
	for _, env := range []string{EnvDocker, EnvLocal} {
		for seed := range uint64(10) {
			s := swarming(seed)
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

func TestSwarmRun(t *testing.T) {
	s := swarming(11)
	s.Store, s.Time, s.Keep = t.TempDir(), 10*time.Second, KeepAlways
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.NotContains(t, []int{judge.ExitError, judge.ExitInvalid}, res.Summary.Exit, res.Why())
	require.Equal(t, "swarm", res.Summary.Nemesis)
	require.NotEmpty(t, res.Summary.Set, "all other options have their defaults")
	require.Contains(t, res.Drawn, "generated from seed 11: nodes ")
	var m harness.Manifest
	run, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	require.NoError(t, run.ReadJSON(histories.ManifestFile, &m))
	require.NotNil(t, m.Plan.Hardware)
	require.Contains(t, m.Drawn, "segment.bytes")
	again, err := Standard().Judge(t.Context(), res.Summary.Run, JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, res.Summary.Exit, again.Summary.Exit)

	plan, err := Standard().ReadPlan(res.Summary.Run)
	require.NoError(t, err)
	require.Equal(t, m.Plan, *plan.Plan)
}

// The faults that change topics have their effect on the reference broker, and are healed.
func TestTopicsChangeUnderLoad(t *testing.T) {
	s := Default()
	s.Mode, s.Options, s.Seed = "isr", map[string]string{"min.insync.replicas": "2", "topics": "1"}, 1
	s.Store, s.Time, s.Rate = t.TempDir(), 14*time.Second, 50
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Fault: "reassign/swap", Nodes: []harness.NodeID{"n1", "n2"}, At: time.Second, For: 4 * time.Second},
		{ID: 2, Fault: "configure/quorum", At: 8 * time.Second, For: 3 * time.Second},
	}}
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.Len(t, res.Summary.Faults, 2)
	require.Equal(t, "3 partitions moved off n1; 3 partitions moved off n2", res.Summary.Faults[0].Effect)
	require.Equal(t, "3 nodes applied min.insync.replicas=3", res.Summary.Faults[1].Effect)
	require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())

	s.Options["min.insync.replicas"] = "3"
	require.ErrorContains(t, Standard().Validate(s), "a partition needs 3 replicas")
	s.Mode, s.Options = "dledger", nil
	require.ErrorIs(t, Standard().Validate(s), harness.ErrUnsupported)
}

// Every fault strikes within the default time, unless an interval was asked for.
func TestAllFaultsFit(t *testing.T) {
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

func TestJobsChangeNoResult(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	results := func(jobs int) []judge.SeedSummary {
		s := swarming(1)
		s.Store, s.Time, s.Rate = t.TempDir(), 10*time.Second, 30
		sum, err := Standard().RunSeeds(t.Context(), s, Seeds{N: 3, Jobs: jobs}, Hooks{})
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

// A power loss takes only what is not flushed yet, so it must not wait for a frozen node's state.
func TestStrikesDoNotWaitForSilentNodes(t *testing.T) {
	for _, mode := range Standard().Targets[0].Modes {
		s := short(t)
		s.Mode, s.Nodes = mode.Name, 3
		s.Plan = PlanFile{File: "p.json", Plan: &harness.Plan{Strikes: []harness.Strike{
			{ID: 1, Fault: "pause:leader", At: time.Second, For: 3 * time.Second},
			{ID: 2, Fault: "power:follower", At: 1010 * time.Millisecond, For: time.Second},
		}}}
		r, err := Standard().Run(t.Context(), s, Hooks{})
		require.NoError(t, err)
		strikes := r.Recorded().Strikes
		require.Len(t, strikes, 2)
		require.Less(t, time.Duration(strikes[1].From-strikes[0].From), 50*time.Millisecond, mode.Name)
	}
}

// Few seeds have leases, so each of them has to test one. A recast scene is not reported.
func TestRareFeatureGetsItsScene(t *testing.T) {
	const seeds = 40
	played := make(map[uint64]bool)
	leases := regexp.MustCompile(`^(pause:leader/writing|hold:all/vote at 0s for 600ms|slow:all at 0s for 5s, transfer at 500ms)`)
	for seed := range uint64(seeds) {
		s := swarming(seed)
		s.Mode, s.Options = "dledger", map[string]string{"read": "lease", "flush": "sync", "retention.bytes": "-1", "retention.ms": "-1"}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		_, err = p.swarmPlan(func(scene string) {
			if leases.MatchString(scene) {
				played[seed] = true
			}
		})
		require.NoError(t, err)
	}
	require.Greater(t, len(played), seeds*2/3)
}

// The timers of a simulated node run on while it is paused, so a Raft leader steps down. One that
// is caught in a write ends that write afterwards, in its old term. A plain pause does that only by
// chance.
func TestPausedWriterWakesAsLeader(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	const seeds = 8
	caught := func(fault string) (n int) {
		for seed := range uint64(seeds) {
			s := short(t)
			s.Mode, s.Nodes, s.Seed = "dledger", 3, seed+1
			s.Plan = PlanFile{File: "p.json", Plan: &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: fault, At: 1100 * time.Millisecond, For: 2 * time.Second}}}}
			r, err := Standard().Run(t.Context(), s, Hooks{})
			require.NoError(t, err)
			require.Equal(t, judge.ExitValid, r.Summary.Exit)
			pause, led := r.Recorded().Strikes[0], int64(0)
			for _, e := range r.Recorded().NodeLog().All() {
				if e.Kind == histories.NodeLed && e.Time < pause.From {
					led = e.Epoch
				}
				if e.Kind == histories.NodeAppended && e.Node == pause.Nodes[0] && e.Epoch == led && e.Time >= pause.To {
					n++
					break
				}
			}
		}
		return n
	}
	require.Equal(t, seeds, caught("pause:leader/writing"))
	require.Less(t, caught("pause:leader"), seeds)
}
