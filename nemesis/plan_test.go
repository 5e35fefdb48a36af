package nemesis_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

var oneShotFaults = []string{"kill", "kill:leader", "power:follower", "wipe:leader", "restart:all", "promote", "corrupt"}

var sustainedFaults = []string{"pause", "partition", "partition:leader/alone", "slow:follower", "loss", "fsync", "full"}

func randomPlanConfig(t *rapid.T) nemesis.PlanConfig {
	faults := rapid.SliceOfNDistinct(rapid.SampledFrom(append(slices.Clone(oneShotFaults), sustainedFaults...)), 1, 6, rapid.ID[string]).Draw(t, "faults")
	interval := time.Duration(rapid.IntRange(1000, 20_000).Draw(t, "interval")) * time.Millisecond
	return nemesis.PlanConfig{
		Seed:     rapid.Uint64().Draw(t, "seed"),
		Faults:   faults,
		Time:     interval*time.Duration(rapid.IntRange(0, 12).Draw(t, "intervals")) + time.Duration(rapid.IntRange(0, 5000).Draw(t, "more"))*time.Millisecond,
		Interval: interval,
	}
}

func TestPlanProperties(t *testing.T) {
	generated := 0
	rapid.Check(t, func(t *rapid.T) {
		cfg := randomPlanConfig(t)
		plan, err := builtinSet(t).MakePlan(cfg)
		if err != nil {
			return
		}
		generated++
		again, err := builtinSet(t).MakePlan(cfg)
		require.NoError(t, err)
		require.Equal(t, plan, again, "equal configurations give equal plans")
		require.NoError(t, builtinSet(t).Check(plan, cfg.Time))

		for _, f := range cfg.Faults {
			require.True(t, slices.ContainsFunc(plan.Strikes, func(s harness.Strike) bool { return s.Fault == f }), "%s is injected at least once", f)
		}
		var sustained, oneShot []harness.Strike
		for _, s := range plan.Strikes {
			require.LessOrEqual(t, s.At+s.For, cfg.Time-500*time.Millisecond, "healed before the load ends")
			if slices.Contains(sustainedFaults, s.Fault) {
				sustained = append(sustained, s)
				require.GreaterOrEqual(t, s.For, 2*time.Second)
				require.LessOrEqual(t, s.For, 10*time.Second)
			} else {
				oneShot = append(oneShot, s)
				require.GreaterOrEqual(t, s.For, time.Second)
				require.LessOrEqual(t, s.For, 3*time.Second)
			}
		}
		for i := 1; i < len(sustained); i++ {
			require.GreaterOrEqual(t, sustained[i].At, sustained[i-1].At+sustained[i-1].For, "sustained faults do not overlap")
		}
		for _, p := range oneShot {
			contains := func(w harness.Strike) bool { return w.At <= p.At && p.At <= w.At+w.For }
			require.True(t, len(sustained) == 0 || slices.ContainsFunc(sustained, contains), "one-shot faults are injected during a sustained fault")
		}
	})
	require.Positive(t, generated, "some configurations must have a plan, or nothing was tested")
}

// The --time that the error suggests is just enough to generate a plan.
func TestPlanErrorStatesMinimumTime(t *testing.T) {
	cfg := nemesis.PlanConfig{Seed: 1, Faults: []string{"kill", "partition", "pause", "slow"}, Time: 20 * time.Second, Interval: 10 * time.Second}
	_, err := builtinSet(t).MakePlan(cfg)
	require.ErrorContains(t, err, "--time 20s is too short")
	text := err.Error()
	text = strings.TrimSuffix(text[strings.Index(text, "at least ")+len("at least "):], ")")
	cfg.Time, err = time.ParseDuration(text)
	require.NoError(t, err)
	_, err = builtinSet(t).MakePlan(cfg)
	require.NoError(t, err)
	cfg.Time -= 10 * time.Millisecond
	_, err = builtinSet(t).MakePlan(cfg)
	require.Error(t, err)
}

func TestMakePlanRejectsInvalidConfig(t *testing.T) {
	for _, c := range []struct {
		cfg     nemesis.PlanConfig
		wantErr string
	}{
		{nemesis.PlanConfig{Faults: []string{"boom"}, Time: time.Minute, Interval: 10 * time.Second}, "unknown fault"},
		{nemesis.PlanConfig{Faults: []string{"pause"}, Time: time.Minute, Interval: 2 * time.Second}, "--interval 2s is too short"},
		{nemesis.PlanConfig{Faults: []string{"kill"}, Time: time.Minute, Interval: 0}, "--interval 0s is too short"},
		{nemesis.PlanConfig{Faults: []string{"kill"}, Time: -time.Minute, Interval: 10 * time.Second}, "too short"},
	} {
		_, err := builtinSet(t).MakePlan(c.cfg)
		require.ErrorContains(t, err, c.wantErr)
	}
	plan, err := builtinSet(t).MakePlan(nemesis.PlanConfig{Seed: 3})
	require.NoError(t, err)
	require.Empty(t, plan.Strikes)
}

// The faults of the acceptance tests fit into the default time.
func TestDefaultTimeIsEnough(t *testing.T) {
	for _, list := range []string{"slow:follower,wipe:leader,promote", "kill,partition,pause", "power:leader"} {
		specs := strings.Split(list, ",")
		for seed := range uint64(20) {
			plan, err := builtinSet(t).MakePlan(nemesis.PlanConfig{Seed: seed, Faults: specs, Time: time.Minute, Interval: 10 * time.Second})
			require.NoError(t, err)
			require.GreaterOrEqual(t, len(plan.Strikes), 6)
		}
	}
}

func TestReadPlan(t *testing.T) {
	plan, err := builtinSet(t).MakePlan(nemesis.PlanConfig{Seed: 7, Faults: []string{"slow", "kill"}, Time: time.Minute, Interval: 10 * time.Second})
	require.NoError(t, err)
	text, err := json.Marshal(plan)
	require.NoError(t, err)
	got, err := builtinSet(t).ReadPlan(bytes.NewReader(text), time.Minute)
	require.NoError(t, err)
	require.Equal(t, plan, got)

	for text, wantErr := range map[string]string{
		`{"seed":1,"strikes":[`:      "line 1: unexpected end",
		`{"seed":1,"strikes":[]} {}`: "after top-level value",
		`{"strike":[]}`:              "unknown field",
		``:                           "no strikes",
		`{}`:                         "no strikes",
		`null`:                       "no strikes",
		`{"seed":1,"strikes":null}`:  "no strikes",
		`{"strikes":[{"id":1,"fault":"boom","at_ns":1,"for_ns":1}]}`:                                                    "unknown fault",
		`{"strikes":[{"id":1,"fault":"kill","at_ns":-1,"for_ns":1}]}`:                                                   "want at >= 0",
		`{"strikes":[],"load":[{"at_ns":-1,"for_ns":1}]}`:                                                               "a load window",
		`{"strikes":[],"load":[{"at_ns":1,"for_ns":0}]}`:                                                                "a load window",
		`{"strikes":[{"id":1,"fault":"kill","at_ns":1,"for_ns":0}]}`:                                                    "for > 0",
		`{"strikes":[{"id":1,"fault":"kill","at_ns":59000000000,"for_ns":2000000000}]}`:                                 "in 1m0s: its last fault (kill at 59s) is healed at 1m1s (want at least --time 1m1s)",
		`{"strikes":[{"id":1,"fault":"kill","at_ns":9223372036854775807,"for_ns":9223372036854775807}]}`:                "want at >= 0",
		`{"strikes":[{"id":1,"fault":"kill","at_ns":1,"for_ns":1000},{"id":1,"fault":"kill","at_ns":1,"for_ns":1000}]}`: "duplicate strike id 1",
	} {
		_, err := builtinSet(t).ReadPlan(strings.NewReader(text), time.Minute)
		require.ErrorIs(t, err, nemesis.ErrPlan)
		require.ErrorContains(t, err, wantErr)
	}
	_, err = builtinSet(t).ReadPlan(strings.NewReader(`{"seed":1,"strikes":[]}`), time.Minute)
	require.NoError(t, err, "the plan of a run without faults")
}

func FuzzReadPlan(f *testing.F) {
	f.Add([]byte(`{"seed":1,"strikes":[{"id":1,"fault":"kill","at_ns":1,"for_ns":1000,"pick":3}]}`))
	// Every accepted plan is runnable: both Check and New succeed.
	f.Fuzz(func(t *testing.T, text []byte) {
		plan, err := builtinSet(t).ReadPlan(bytes.NewReader(text), time.Minute)
		if err != nil {
			return
		}
		require.NoError(t, builtinSet(t).Check(plan, time.Minute))
		_, err = builtinSet(t).New(plan)
		require.NoError(t, err)
	})
}
