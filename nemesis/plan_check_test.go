package nemesis_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

// A handwritten plan parses to the same structure that a manifest stores.
func TestReadPlanParsesYAML(t *testing.T) {
	text := `
load: [{at: 0s, for: 5s}]
strikes:
  - {fault: kill, nodes: n1, at: 1500ms, for: 1s}
  - {fault: hold/vote, nodes: [n2, n3], to: n1, after: 1, at: 0s, for: 2s, when: lags n2 1000, until: led n3 20ms}
`
	plan, err := builtinSet(t).ReadPlan(strings.NewReader(text), time.Minute)
	require.NoError(t, err)
	require.Equal(t, harness.Plan{
		Load: []harness.Window{{For: 5 * time.Second}},
		Strikes: []harness.Strike{
			{
				ID: 2, Fault: "hold/vote", Nodes: []harness.NodeID{"n2", "n3"}, To: []harness.NodeID{"n1"}, After: 1, For: 2 * time.Second,
				When: &harness.When{Node: "n2", Moment: harness.MomentLags, Behind: 1000}, Until: &harness.When{Node: "n3", Moment: harness.MomentLed, Later: 20 * time.Millisecond},
			},
			{ID: 1, Fault: "kill", Nodes: []harness.NodeID{"n1"}, At: 1500 * time.Millisecond, For: time.Second},
		},
	}, plan)
}

// The documented keys also work in JSON, even if it is indented with tabs.
func TestReadPlanParsesHandwrittenJSON(t *testing.T) {
	const text = "{\r\n\t\"strikes\": [\r\n\t\t" + `{"fault":"kill","nodes":"n1","at":"1500ms","for":"1s"}` + "\r\n\t]\r\n}\r\n"
	plan, err := builtinSet(t).ReadPlan(strings.NewReader(text), time.Minute)
	require.NoError(t, err)
	want := harness.Strike{ID: 1, Fault: "kill", Nodes: []harness.NodeID{"n1"}, At: 1500 * time.Millisecond, For: time.Second}
	require.Equal(t, []harness.Strike{want}, plan.Strikes)

	plan, err = builtinSet(t).ReadPlan(strings.NewReader(`{"strikes":[],"load":[{"at":"1s","for":"2s"}]}`), time.Minute)
	require.NoError(t, err)
	require.Equal(t, []harness.Window{{At: time.Second, For: 2 * time.Second}}, plan.Load)
}

// An invalid plan is rejected with an error that names the problem.
func TestReadPlanRejectsInvalidPlans(t *testing.T) {
	for text, wantErr := range map[string]string{
		"strikes: [{fault: kill, at: 2, for: 1s}]":                        "at: bad time 2 (want 2s",
		"strikes: [{fault: kill, at: 2s, for: 1s, whom: n1}]":             `unknown field "whom"`,
		"strikes: [{fault: kill, at: 2s, for: 1s, after: 1}]":             "refers to strike 1, which is missing or forms a cycle",
		"strikes: [{fault: kill, at: 2s, for: 1s, after: 7}]":             "refers to strike 7",
		"strikes: [{fault: kill, at: 2s, for: 1s, when: led}]":            `"led" (want a trigger and a node`,
		"strikes: [{fault: kill, at: 2s, for: 1s, when: sneezed n1}]":     `unknown trigger "sneezed"`,
		"strikes: [{fault: kill, at: 2s, for: 1s, when: led n1 5}]":       "a byte count for lags",
		"strikes: [{fault: kill, at: 2s, for: 1s, when: led n1 -5s}]":     "unknown trigger",
		"strikes: [{fault: 'kill:leader', nodes: n1, at: 2s, for: 1s}]":   "and the nodes key select nodes",
		"strikes: [{fault: unreadable, to: n1, at: 2s, for: 1s}]":         "does not intercept messages, so remove \"to: n1\"",
		"strikes: [{fault: kill, to: n1, at: 2s, for: 1s}]":               "does not intercept messages, so remove \"to: n1\"",
		"strikes: [{fault: kill, at: 2s, for: 1s, rush_ns: -1}]":          "rush is -1ns",
		"strikes: [{fault: kill, at: 2s, for: 1s, rush_ns: 90000000000}]": "rush is 1m30s (want 0 to 1s)",
		"strikes: [{fault: partition, nodes: n1, to: n1, for: 1s}]":       "line 1: strike 1: n1 is in both nodes and to",
		"strikes: [{fault: partition/ring, to: n1, for: 1s}]":             "partition/ring chooses its own links",
		"strikes: [kill]": "bad value (want keys and values)",
		"strikes: [{fault: kill, at: 1s, for: 1s}, {fault: kill, after: 1, at: 59s, for: 1s}]": "want at least --time 1m1s",
		"kill: [": "neither JSON nor YAML",
		"strikes:\n- {fault: kill, for: lag}\n- {fault: kil, for: lag}": "line 3: strike 2: ",
		"strikes:\n- {fault: kill, for: 0 lag}":                         "line 2: strike 1 (kill) has at 0s and for 0s",
		"seed: 1":                                                       "it has no strikes",
	} {
		_, err := builtinSet(t).ReadPlan(strings.NewReader(text), time.Minute)
		require.ErrorIs(t, err, nemesis.ErrPlan, text)
		require.ErrorContains(t, err, wantErr, text)
	}
}

// Removing an injection also removes those that depend on it, directly or indirectly.
func TestConnectedDropsOrphanedInjections(t *testing.T) {
	all := []harness.Strike{{ID: 1, After: 2}, {ID: 2, After: 3}, {ID: 4}, {ID: 5, After: 4}}
	require.Equal(t, all[2:], nemesis.Connected(all))
}
