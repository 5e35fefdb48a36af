package systems_test

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/systems"
)

// decision says whether a target sets some fields of contract.Promise, and why.
type decision struct {
	fields string // separated by spaces
	status ruleStatus
	basis  string // the condition and source, or the reason
	// with is a configuration ("MODE OPTION=VALUE...") that sets the fields; empty for the default one.
	// without is one that does not; empty if all do.
	with, without string
}

type ruleStatus string

const (
	checked       ruleStatus = "checked" // needs a failing history in ruleViolations
	used          ruleStatus = "set"     // an allowance or a parameter, which no history can violate
	notGuaranteed ruleStatus = "not guaranteed"
	notObservable ruleStatus = "not observable"
	notApplicable ruleStatus = "not applicable"
)

// ruleStatements describes the fields that make a guarantee stronger.
var ruleStatements = map[string]string{
	"Copies":            "Several replicas have an acknowledged message",
	"Acked":             "A message is on enough disks when it is acknowledged",
	"Visible":           "A message is on enough disks when it is read",
	"AckersServe":       "A node that acknowledges sends serves polls, and its latest offset hides no committed message",
	"LinearReads":       "All reads are linearizable",
	"StableLeaderReads": "A stable leader's reads are fresh",
	"CommittedScans":    "A scan returns only committed messages",
	"Invariants":        "Event logs satisfy the replication invariants",
	"Silences":          "Writes continue while a node is down",
	"Offsets.Silences":  "Consumer groups continue while a node is down",
	"StepsDown":         "An isolated leader steps down",
	"Retention.Bytes":   "Retention respects its size limit",
	"Retention.Age":     "Retention respects its age limit",
}

func realTargets() []*target.Target {
	return slices.DeleteFunc(systems.Catalog().Targets, func(system *target.Target) bool { return system.Name == reference.Name })
}

// fieldPaths returns the names of a struct's fields, with those of nested structs as "Outer.Inner".
func fieldPaths(structType reflect.Type, prefix string) (paths []string) {
	for i := range structType.NumField() {
		if f := structType.Field(i); f.Type.Kind() == reflect.Struct && ruleStatements[f.Name] == "" {
			paths = append(paths, fieldPaths(f.Type, prefix+f.Name+".")...)
		} else {
			paths = append(paths, prefix+f.Name)
		}
	}
	return paths
}

func promiseField(p *contract.Promise, path string) reflect.Value {
	v := reflect.ValueOf(p).Elem()
	for name := range strings.SplitSeq(path, ".") {
		v = v.FieldByName(name)
	}
	return v
}

// setsField reports whether a field means something other than its zero value does.
func setsField(p contract.Promise, path string) bool {
	switch path {
	case "Copies":
		return p.Copies > 1
	case "Acked":
		return p.Acked.Written > 0
	case "Visible":
		return p.Visible.Written > 0
	case "LinearReads":
		return p.LinearReads != nil && p.LinearReads(contract.Facts{})
	}
	return !promiseField(&p, path).IsZero()
}

// promiseFor returns the guarantee of three nodes. The settings override the effective defaults
// without validation, like those of an existing cluster.
func promiseFor(t *testing.T, system *target.Target, config string) contract.Promise {
	t.Helper()
	words := strings.Fields(cmp.Or(config, system.Modes[0].Name))
	c := target.Config{Mode: words[0], Nodes: 3, Options: map[string]string{}}
	var err error
	c.Options, err = system.Effective(c)
	require.NoError(t, err)
	for _, setting := range words[1:] {
		key, value, _ := strings.Cut(setting, "=")
		c.Options[key] = value
	}
	p, err := system.Promise(c)
	require.NoError(t, err, config)
	return p
}

// ruleConfigurations returns each mode with each listed option value, and the configurations that
// the target's decisions name.
func ruleConfigurations(system *target.Target) (configs []string) {
	for _, mode := range system.Modes {
		configs = append(configs, mode.Name)
		for _, o := range system.Options {
			for _, value := range slices.Concat(o.Values, o.Swarm) {
				if o.In(mode.Name) {
					configs = append(configs, mode.Name+" "+o.Name+"="+value)
				}
			}
		}
	}
	for _, d := range decisions[system.Name] {
		configs = append(configs, d.with, d.without)
	}
	slices.Sort(configs)
	return slices.Compact(configs)
}

func TestRuleDecisionsMatchTheGuarantees(t *testing.T) {
	for _, system := range realTargets() {
		promises := make(map[string]contract.Promise)
		for _, config := range ruleConfigurations(system) {
			promises[config] = promiseFor(t, system, config)
		}
		var decided []string
		for _, d := range slices.Concat(decisions[system.Name], commonDecisions) {
			for field := range strings.FieldsSeq(d.fields) {
				decided = append(decided, field)
				assert.False(t, d.status == used && ruleStatements[field] != "", "%s is a rule, and must be checked", field)
				for config, p := range promises {
					want := d.status == checked || d.status == used
					switch {
					case d.without == "", config == d.with:
					case config == d.without:
						want = false
					default:
						continue
					}
					assert.Equal(t, want, setsField(p, field), "%s of %s %q is listed as %s", field, system.Name, config, d.status)
				}
			}
		}
		assert.ElementsMatch(t, fieldPaths(reflect.TypeFor[contract.Promise](), ""), decided,
			"%s needs one decision for each field of contract.Promise", system.Name)
	}
}

func TestRulesOfApacheKafkaDoNotBindCompatibleServers(t *testing.T) {
	p := promiseFor(t, kafka.Compatible(), "")
	require.False(t, p.AckersServe)
	require.False(t, p.StableLeaderReads)
}

func TestRuleTablesAreCurrent(t *testing.T) {
	const page = "../harness/target/rules.md"
	requireGenerated(t, page, "rules", statementTable())
	requireGenerated(t, page, "common rule decisions", ruleTable(commonDecisions))
	for _, system := range realTargets() {
		requireGenerated(t, page, system.Name+" rule decisions", ruleTable(decisions[system.Name]))
	}
}

func statementTable() string {
	var b strings.Builder
	b.WriteString("| Field | Rule |\n|---|---|\n")
	for _, field := range slices.Sorted(maps.Keys(ruleStatements)) {
		fmt.Fprintf(&b, "| `%s` | %s. |\n", field, ruleStatements[field])
	}
	return b.String()
}

// ruleTable lists the decisions about the fields that apply to a target.
func ruleTable(rows []decision) string {
	var b strings.Builder
	b.WriteString("| Field | Status | Basis |\n|---|---|---|\n")
	for _, d := range rows {
		if d.status == notApplicable {
			continue
		}
		fields := "`" + strings.ReplaceAll(d.fields, " ", "`, `") + "`"
		fmt.Fprintf(&b, "| %s | %s | %s |\n", fields, d.status, strings.ReplaceAll(d.basis, "](docs/", "](../../docs/"))
	}
	return b.String()
}
