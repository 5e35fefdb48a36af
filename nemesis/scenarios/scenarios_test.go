package scenarios_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
)

func TestScenariosAreComplete(t *testing.T) {
	require.NotEmpty(t, scenarios.All())
	taken := plans.Names() // --plan accepts both kinds of names
	for _, s := range scenarios.All() {
		require.Regexp(t, `^[a-z]+(-[a-z]+)+$`, s.Name)
		require.NotContains(t, taken, s.Name)
		taken = append(taken, s.Name)
		require.True(t, strings.HasSuffix(s.Why, "."), s.Name)
		require.NotEmpty(t, s.Plan(harness.Timeouts{}).Strikes, s.Name)
	}
	for _, s := range slices.Concat(scenarios.ByFile()...) {
		for i, step := range s.Plan(harness.Timeouts{}).Strikes {
			want := harness.Strike{ID: i + 1, Fault: step.Fault, At: step.At, For: step.For, Scenario: s.Name}
			require.Equal(t, want, step, "swarm reads only fault, at and for")
		}
	}
}

// eventTimes returns the times of all injections and heals. A triggered fault has no planned heal
// time, because its duration counts from the trigger.
func eventTimes(p harness.Plan) (all []time.Duration) {
	for _, s := range p.Strikes {
		all = append(all, s.At)
		if !strings.Contains(s.Fault, "@") {
			all = append(all, s.At+s.For)
		}
	}
	return all
}

// Times are linear in the timeouts, so an order that holds at the extremes holds between them.
func TestStepsKeepTheirOrderForAllTimeouts(t *testing.T) {
	const short, long = time.Millisecond, time.Hour
	for _, s := range scenarios.All() {
		want := eventTimes(s.Plan(harness.Timeouts{}))
		for _, pair := range [][2]time.Duration{{short, short}, {short, long}, {long, short}, {long, long}} {
			got := eventTimes(s.Plan(harness.Timeouts{Election: pair[0], Lag: pair[1]}))
			for i := range want {
				for j := range i {
					require.Equal(t, cmp.Compare(want[i], want[j]), cmp.Compare(got[i], got[j]), "%s with %v", s.Name, pair)
				}
			}
		}
	}
}

func TestStandaloneChoosesNodesBySeed(t *testing.T) {
	steps := func(name string, seed uint64) []harness.Strike {
		return scenarios.Standalone(scenarios.Find(name), harness.Timeouts{}, seed).Strikes
	}
	general, targeted := steps("rolling-crash", 1), steps("repeated-torn-writes", 1)
	require.Equal(t, general, steps("rolling-crash", 1))
	require.NotEqual(t, general, steps("rolling-crash", 2))
	require.NotEqual(t, general[0].Pick, general[1].Pick)
	require.Equal(t, targeted[0].Pick, targeted[1].Pick)
}
