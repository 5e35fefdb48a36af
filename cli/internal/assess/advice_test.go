package assess_test

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/systems"
)

const restartHazard = "A restart or upgrade can delete data that is not on a persistent volume"

// requireTargetSetting checks that a step describes a state, with its hazard and a guide.
func requireTargetSetting(t *testing.T, s target.Step) {
	t.Helper()
	require.Regexp(t, `^.+\nHazard: \S.+\nGuide: (https://\S+|\w+/\w+\.md)(\n.+)?$`, s.Text)
	require.NotRegexp(t, `(?i)^(set|add|run|stop|restart|upgrade|move|wait|enable|raise|bring)\b`, s.Text, "a target is a state")
}

func remedyStepsOf(r *assess.Risks) (all []target.Step) {
	for _, risk := range slices.Concat(r.Risks, r.Offsets) {
		if risk.Remedy != nil {
			for _, change := range risk.Remedy.Changes {
				all = append(all, change.Steps...)
			}
		}
	}
	return all
}

// eachConfig calls f with every target and mode of the catalog, at several sizes. The options are
// the defaults, each single value that an option lists, and an old version.
func eachConfig(f func(*target.Target, target.Config)) {
	for _, system := range systems.Catalog().Targets {
		variants := []map[string]string{nil}
		for _, o := range system.Options {
			for _, value := range slices.Concat(o.Values, o.Swarm) {
				variants = append(variants, map[string]string{o.Name: value})
			}
		}
		for _, mode := range system.Modes {
			for nodes := 1; nodes <= 3; nodes++ {
				for _, given := range variants {
					options, err := system.Effective(target.Config{Mode: mode.Name, Nodes: nodes, Options: given})
					if err != nil { // the value is for another mode or size
						continue
					}
					f(system, target.Config{Mode: mode.Name, Nodes: nodes, Options: options})
					old := maps.Clone(options)
					old[target.OptVersion] = "2.9.0"
					f(system, target.Config{Mode: mode.Name, Nodes: nodes, Options: old})
				}
			}
		}
	}
}

// TestEveryChangeIsTestedOrOnlyATargetSetting enforces the rule for advice: a change has a hazard
// and a guide, and a command only if a test executes it on a real server that holds data.
func TestEveryChangeIsTestedOrOnlyATargetSetting(t *testing.T) {
	testedCommands := map[string]struct{ prefix, file, test string }{
		"kafka": {"assay contract --bootstrap ", "audit_real_test.go", "TestAuditStepsOnRealKafka"},
		"redis": {"redis-cli ", "changes_test.go", "TestAdvisedCommandsOnRealRedis"},
	}
	for name, tested := range testedCommands {
		source, err := os.ReadFile("../../../harness/target/" + name + "/" + tested.file)
		require.NoError(t, err)
		require.Contains(t, string(source), "func "+tested.test+"(")
	}
	checked, covered := make(map[target.Step]bool), make(map[string]bool)
	eachConfig(func(system *target.Target, c target.Config) {
		require.NotNil(t, system.Changes, system.Name)
		covered[system.Name] = true
		changes := system.Changes(c)
		for _, change := range changes {
			require.NotEmpty(t, change.Steps, system.Name)
			if change.Restarts || change.Set[target.OptVersion] != "" {
				require.True(t, change.Restarts, "an upgrade restarts %s", system.Name)
				require.Contains(t, changes[0].Steps[0].Text, restartHazard, system.Name)
			}
			for _, s := range change.Steps {
				if checked[s] {
					continue
				}
				checked[s] = true
				requireTargetSetting(t, s)
				tested, known := testedCommands[system.Name]
				require.True(t, s.Command == "" || known && strings.HasPrefix(s.Command, tested.prefix), "no test executes %q", s.Command)
			}
		}
	})
	require.Len(t, covered, len(systems.Catalog().Targets))
}

func TestEveryRemedyOfARunHasTheHazardsOfItsChange(t *testing.T) {
	checked := 0
	eachConfig(func(system *target.Target, c target.Config) {
		if system.Remedies == nil {
			return
		}
		r, changes := system.Remedies(c), system.Changes(c)
		for _, setting := range slices.Concat(r.Flush, r.Ack, r.MinISR, r.Election, r.BeforeTxnV2) {
			require.Contains(t, r.Cautions[setting], setting+": ", system.Name)
			require.Contains(t, r.Cautions[setting], ". (https://", setting)
			key, value, _ := strings.Cut(setting, "=")
			restarts := key == target.OptVersion || slices.ContainsFunc(changes, func(change target.Change) bool {
				return change.Restarts && len(change.Set) == 1 && change.Set[key] == value
			})
			if restarts {
				require.True(t, strings.HasPrefix(r.Cautions[setting], restartHazard), setting)
			}
			checked++
		}
	})
	require.NotZero(t, checked)
}
