package experiment

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
)

const (
	wipeAllPlan    = `strikes: [{fault: "wipe:all", at: 1s, for: 1s}]`
	pausedScenario = "leader-paused-for-an-election"
)

// exportedFields lists a struct's fields, with those of nested structs as "Outer.Inner".
func exportedFields(typ reflect.Type, prefix string) (names []string) {
	for f := range typ.Fields() {
		switch {
		case !f.IsExported():
		case f.Type.Kind() == reflect.Struct:
			names = append(names, exportedFields(f.Type, prefix+f.Name+".")...)
		default:
			names = append(names, prefix+f.Name)
		}
	}
	return names
}

// effectOf returns what a spec makes a run do. It omits the spec itself, which has even the fields
// that nothing reads.
func effectOf(t *testing.T, s Spec) []any {
	t.Helper()
	p, err := Standard().prepare(s)
	require.NoError(t, err)
	var res Result
	res.applyGate(Gate{FailOn: p.Gate.FailOn})
	return []any{
		p.env.Name, p.config, p.workloadDef.Name, p.plan, p.loadProfile(), p.Keep, p.Store, res.Summary.Gate, p.Gate.MaxUnavailable,
	}
}

func TestEveryFieldIsUsedOrRejected(t *testing.T) {
	file := filepath.Join(t.TempDir(), "wipe-all.yaml")
	require.NoError(t, os.WriteFile(file, []byte(wipeAllPlan), 0o644))
	kill := &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill", At: time.Second, For: time.Second}}}
	swarm := []string{nemesis.Swarm}
	realTimeSwarm := Spec{Env: EnvLocal, Mode: "isr", Nemesis: swarm}
	p, err := Standard().prepare(realTimeSwarm)
	require.NoError(t, err)
	guided := realTimeSwarm
	guided.Reached = make(map[string]int)
	for i, goal := range p.reachable {
		guided.Reached[goal] = i % 2 * 1000
	}

	used := map[string]struct{ with, without Spec }{
		"Env":                 {with: Spec{Env: EnvLocal}},
		"Mode":                {with: Spec{Mode: "isr"}},
		"Options":             {with: Spec{Options: map[string]string{"flush": "leader"}}},
		"Nodes":               {with: Spec{Nodes: 2}},
		"Workload":            {with: Spec{Workload: "txn"}},
		"Nemesis":             {with: Spec{Nemesis: []string{"kill"}}},
		"ClosingCrash":        {Spec{Plan: PlanFile{Plan: kill}, ClosingCrash: true}, Spec{Plan: PlanFile{Plan: kill}}},
		"Waive":               {with: Spec{Waive: []string{"crash"}}},
		"Plan.File":           {with: Spec{Plan: PlanFile{File: file}}},
		"Plan.Plan":           {with: Spec{Plan: PlanFile{Plan: kill}}},
		"Plan.Scenario":       {with: Spec{Plan: PlanFile{Scenario: pausedScenario}}},
		"Plan.Source":         {with: Spec{Plan: PlanFile{Source: base64.StdEncoding.EncodeToString([]byte(wipeAllPlan))}}},
		"Time":                {with: Spec{Time: time.Second}},
		"Rate":                {with: Spec{Rate: 1}},
		"Clients":             {with: Spec{Clients: 1}},
		"Interval":            {with: Spec{Interval: time.Second}},
		"CheckTimeout":        {with: Spec{CheckTimeout: time.Second}},
		"Keep":                {with: Spec{Keep: KeepAlways}},
		"Store":               {with: Spec{Store: "elsewhere"}},
		"Gate.FailOn":         {with: Spec{Gate: Gate{FailOn: []string{FailOnNonlinearizable}}}},
		"Gate.MaxUnavailable": {with: Spec{Gate: Gate{MaxUnavailable: time.Second}}},
		"Seed":                {Spec{Nemesis: swarm, Seed: 1}, Spec{Nemesis: swarm}},
		"Pinned":              {Spec{Nemesis: swarm, Pinned: []string{settingInterval}}, Spec{Nemesis: swarm}},
		"Reached":             {guided, realTimeSwarm},
		"Limits":              {with: Spec{Limits: []harness.Limit{{Option: "flush", Fallback: "leader"}}}},
	}
	// These need another field or another catalog.
	rejected := map[string]Spec{
		"Target":                   {Target: "kafka"},
		"TargetFile":               {TargetFile: &target.UserFile{Path: "a.yaml"}},
		"Program":                  {Program: "server"},
		"UpgradeTo":                {UpgradeTo: "2.0.0"},
		"Complete":                 {Complete: true},
		"Plan.Env":                 {Plan: PlanFile{Env: EnvSim}},
		"Plan.Timed":               {Plan: PlanFile{Plan: kill, Timed: kill}},
		"Remote.Bootstrap":         {Remote: Remote{Bootstrap: []string{"127.0.0.1:1"}}},
		"Remote.ClientConfig":      {Remote: Remote{ClientConfig: "a"}},
		"Remote.Topic":             {Remote: Remote{Topic: "a"}},
		"Remote.TopicPrefix":       {Remote: Remote{TopicPrefix: "a"}},
		"Remote.Operator":          {Remote: Remote{Operator: "a"}},
		"Remote.Compose":           {Remote: Remote{Compose: "a"}},
		"Remote.ComposeOverrides":  {Remote: Remote{ComposeOverrides: []string{"a"}}},
		"Remote.ComposeAllowHosts": {Remote: Remote{ComposeAllowHosts: []string{"a"}}},
		"Remote.KeepsDisks":        {Remote: Remote{KeepsDisks: true}},
		"Remote.ExtendInterval":    {Remote: Remote{ExtendInterval: true}},
		"Remote.Canary":            {Remote: Remote{Canary: true}},
		"Remote.Metrics":           {Remote: Remote{Metrics: "1"}},
		"Remote.Seen":              {Remote: Remote{Seen: func(string) {}}},
	}
	covered := slices.AppendSeq(slices.Collect(maps.Keys(used)), maps.Keys(rejected))
	require.ElementsMatch(t, exportedFields(reflect.TypeFor[Spec](), ""), covered, "each field needs a case")

	for field, c := range used {
		t.Run(field, func(t *testing.T) { require.NotEqual(t, effectOf(t, c.without), effectOf(t, c.with)) })
	}
	for field, s := range rejected {
		t.Run(field, func(t *testing.T) { requireRejectedEverywhere(t, s) })
	}
}

// requireRejectedEverywhere checks every function that runs a spec.
func requireRejectedEverywhere(t *testing.T, s Spec) {
	t.Helper()
	c := Standard()
	require.Error(t, c.Validate(s))
	_, runErr := c.Run(t.Context(), s, Hooks{})
	_, seedsErr := c.runSeeds(t.Context(), s, Seeds{N: 1}, Hooks{})
	_, compareErr := c.compare(t.Context(), s, []Configuration{{}, {Mode: "isr"}}, Seeds{N: 1}, Hooks{})
	require.NotContains(t, []error{runErr, seedsErr, compareErr}, nil)
}

func TestConflictingFieldsAreRejected(t *testing.T) {
	edited, err := Standard().ReadPlan(pausedScenario)
	require.NoError(t, err)
	edited.Plan.Strikes[0].For++
	for name, s := range map[string]Spec{
		"missing file":        {Plan: PlanFile{File: "missing.yaml"}},
		"unknown scenario":    {Plan: PlanFile{Scenario: "missing"}},
		"plain source":        {Plan: PlanFile{Source: wipeAllPlan}},
		"file and scenario":   {Plan: PlanFile{File: "figure-8", Scenario: pausedScenario}},
		"source and scenario": {Plan: PlanFile{Source: "e30=", Scenario: pausedScenario}},
		"file and faults":     {Plan: PlanFile{File: "leader-down"}, Nemesis: []string{"kill"}},
		"edited scenario":     {Plan: edited},
		"misspelled pin":      {Pinned: []string{"Nodes"}},
	} {
		t.Run(name, func(t *testing.T) { requireRejectedEverywhere(t, s) })
	}
}

func throughJSON(t *testing.T, s Spec) (decoded Spec) {
	t.Helper()
	b, err := json.Marshal(s)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &decoded))
	return decoded
}

func TestNamedPlanMeansTheSameAsTheFlag(t *testing.T) {
	c := Standard()
	for _, name := range slices.Concat(plans.Names(), scenarios.Names()) {
		want, err := c.ReadPlan(name)
		require.NoError(t, err)
		for _, given := range []PlanFile{{File: name}, want, throughJSON(t, Spec{Plan: want}).Plan} {
			got, err := c.loadPlan(given)
			require.NoError(t, err, name)
			require.Equal(t, throughJSON(t, Spec{Plan: want}), throughJSON(t, Spec{Plan: got}), name)
		}
	}
	require.Contains(t, c.Command(Spec{Plan: PlanFile{Scenario: pausedScenario}}), "--plan "+pausedScenario)
}

func TestRecordedSpecRunsWhatItRan(t *testing.T) {
	s := Spec{Plan: PlanFile{File: "leader-down"}, Pinned: []string{"Nodes"}, TargetFile: new(target.UserFile)}
	s.dropIgnoredFields()
	require.Equal(t, effectOf(t, Spec{}), effectOf(t, s))
}

func TestSwarmKeepsOnlyStatedFields(t *testing.T) {
	swarm := []string{nemesis.Swarm}
	literal := Spec{Mode: "dledger", Nemesis: swarm, Nodes: 3, Clients: 5, Rate: 200, Interval: 10 * time.Second}
	defaults := Default()
	defaults.Mode, defaults.Nemesis = literal.Mode, swarm
	for _, s := range []Spec{Default(), defaults, literal} {
		require.True(t, reflect.DeepEqual(s, throughJSON(t, s)))
	}
	for seed := uint64(1); seed <= 6; seed++ {
		literal.Seed, defaults.Seed = seed, seed
		p, err := Standard().prepare(literal)
		require.NoError(t, err)
		require.Equal(t, []any{3, 5, 200, literal.Interval}, []any{p.Nodes, p.Clients, p.Rate, p.Interval})
		require.Contains(t, p.requested.command(p.catalog), "--nodes 3")

		p, err = Standard().prepare(defaults)
		require.NoError(t, err)
		require.Subset(t, p.randomized, []string{settingNodes, settingClients, settingRate, settingInterval})
	}
}

func TestPlanWarnsOnlyOfAStatedInterval(t *testing.T) {
	for isRemoteDefault, want := range map[bool]int{false: 1, true: 0} {
		p, err := Standard().prepare(Spec{Plan: PlanFile{Plan: new(harness.Plan)}, Interval: time.Minute})
		require.NoError(t, err)
		p.warnings, p.Remote.ExtendInterval = nil, isRemoteDefault
		_, err = p.makePlan()
		require.NoError(t, err)
		require.Len(t, p.warnings, want)
	}
}

func TestPinnedMayNameAnyFlagOfRun(t *testing.T) {
	require.NoError(t, Standard().Validate(Spec{Pinned: []string{"mode", "seeds", "fail-on", "topic"}}))
}
