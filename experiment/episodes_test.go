//go:build linux

package experiment_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/planfile"
	"github.com/assay-project/assay/nemesis/scenarios"
	"github.com/assay-project/assay/systems"
)

// scheduleOf identifies a schedule by its faults and the order of their injections and heals, and
// optionally by their durations. A single fault has no order, so it always has its duration.
func scheduleOf(injections []harness.Strike, durations bool) string {
	var times []time.Duration
	starts := make(map[int]time.Duration)
	for _, s := range injections {
		starts[s.ID] = starts[s.After] + s.At
		times = append(times, starts[s.ID], starts[s.ID]+s.For)
	}
	slices.Sort(times)
	var b strings.Builder
	for _, s := range injections {
		fmt.Fprintln(&b, s.Fault, slices.Index(times, starts[s.ID]), slices.Index(times, starts[s.ID]+s.For))
		if durations || len(injections) == 1 {
			fmt.Fprint(&b, s.For, " ")
		}
	}
	return b.String()
}

func TestNoScenarioOrEpisodeCopiesKnownBugPlan(t *testing.T) {
	all, err := findings.All()
	require.NoError(t, err)
	known := make(map[string]string)
	for _, f := range all {
		if f.Tried != "" { // no score counts it, and an older scenario may have found it
			continue
		}
		for _, node := range []yaml.Node{f.Plan, f.Bad.Plan} {
			if node.Kind != yaml.MappingNode {
				continue
			}
			text, err := yaml.Marshal(&node)
			require.NoError(t, err)
			file, err := planfile.Parse(text)
			require.NoError(t, err, f.Name)
			injections := file.Plan(harness.Timeouts{}).Strikes
			known[scheduleOf(injections, false)], known[scheduleOf(injections, true)] = f.Name, f.Name
		}
	}
	require.Greater(t, len(known), 20)
	for _, s := range scenarios.All() {
		require.Empty(t, known[scheduleOf(s.Plan(harness.Timeouts{}).Strikes, false)], s.Name)
	}
	for seed := range uint64(5) {
		s := realSystemSpec("kafka", "kraft", "")
		s.Nemesis, s.Seed = []string{nemesis.Swarm}, seed
		plan, _, err := systems.Catalog().Forecast(s)
		require.NoError(t, err)
		require.True(t, plan.Episodic())
		episodes := make(map[int][]harness.Strike)
		for _, step := range plan.Strikes {
			episodes[step.Episode] = append(episodes[step.Episode], step)
		}
		for _, steps := range episodes {
			steps = slices.DeleteFunc(steps, func(s harness.Strike) bool { return s.Fault == "serve" || s.Fault == "elect" })
			require.True(t, len(steps) == 1 || known[scheduleOf(steps, true)] == "", "seed %d: %v", seed, steps)
		}
	}
}

// A 30-minute Kafka hunt has about 15 runs, and each has time for only a few episodes.
func TestEarlyKafkaEpisodesReachRareStatesWithinTheGuarantee(t *testing.T) {
	set, err := nemesis.NewSet(nemesis.Builtin()...)
	require.NoError(t, err)
	for _, flush := range []string{"1", "9223372036854775807"} {
		counts := make(map[string]int)
		for seed := range uint64(10) {
			s := realSystemSpec("kafka", "kraft",
				"acks=all controllers=1 min.insync.replicas=2 unclean.leader.election.enable=false flush.messages="+flush)
			s.Nemesis = []string{nemesis.Swarm}
			s.Seed = seed
			s.Time = time.Minute
			plan, within, err := systems.Catalog().Forecast(s)
			require.NoError(t, err)
			require.NoError(t, set.Check(plan, s.Time))
			for _, step := range plan.Strikes {
				if step.When != nil && step.Episode <= 2 && within {
					counts[step.Fault]++
					counts[string(step.When.Moment)]++
				}
			}
		}
		require.GreaterOrEqual(t, counts["trim"], 3, counts)
		require.GreaterOrEqual(t, counts[string(harness.StateSoleISR)], 3, counts)
		require.GreaterOrEqual(t, counts["serve"], 12, counts)
	}
}

func TestTrimIsSupportedOnlyWhereItsResultCanBeChecked(t *testing.T) {
	prepare := func(workload, options string) error {
		s := realSystemSpec("kafka", "kraft", options)
		s.Workload = workload
		s.Nemesis = []string{"trim"}
		_, _, err := systems.Catalog().Forecast(s)
		return err
	}
	require.NoError(t, prepare("log", ""))
	for _, c := range []struct{ workload, options string }{
		{"txn", ""}, {"compacted", ""}, {"log", "cleanup.policy=compact"}, {"log", "unclean.leader.election.enable=true"},
	} {
		require.ErrorContains(t, prepare(c.workload, c.options), "delete this workload's records", c)
	}
}
