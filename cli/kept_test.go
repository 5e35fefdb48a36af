package cli

import (
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/experiment/table"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/launch"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/systems"
	"github.com/assay-project/assay/userlog"
)

// keptFile lists what scripts and clients of released versions rely on, as api.txt does for Go
// programs. Each line is a thing and, behind the colon, everything that it can do.
const keptFile = "../docs/cli.txt"

// kept is such a list: words by thing.
type kept map[string][]string

func (k kept) add(thing string, words ...string) {
	k[thing] = append(k[thing], words...)
	slices.SortFunc(k[thing], func(a, b string) int {
		na, errA := strconv.Atoi(a)
		nb, errB := strconv.Atoi(b)
		if errA == nil && errB == nil { // versions
			return na - nb
		}
		return strings.Compare(a, b)
	})
	k[thing] = slices.Compact(k[thing])
}

func (k kept) String() string {
	var b strings.Builder
	for _, thing := range slices.Sorted(maps.Keys(k)) {
		fmt.Fprintln(&b, strings.TrimSpace(thing+": "+strings.Join(k[thing], " ")))
	}
	return b.String()
}

func readKept(text string) kept {
	k := make(kept)
	for line := range strings.Lines(text) {
		thing, words, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		k.add(thing, strings.Fields(words)...)
	}
	return k
}

// broken lists what was promised and is not there any more.
func (k kept) broken(now kept) []string {
	var bad []string
	for _, thing := range slices.Sorted(maps.Keys(k)) {
		words, there := now[thing]
		if !there {
			bad = append(bad, thing+" is gone")
			continue
		}
		for _, w := range k[thing] {
			if !slices.Contains(words, w) {
				bad = append(bad, fmt.Sprintf("%s is no longer %s, but %s", thing, w, strings.Join(words, " ")))
			}
		}
	}
	return bad
}

// TestCommandLineIsKept: what worked on the command line, in configurations, for scripts and for
// Kafka clients still works. New things are written to the list with -update, which removes none.
func TestCommandLineIsKept(t *testing.T) {
	now := make(kept)
	commands(now, (&app{catalog: systems.Catalog()}).root())
	for name, v := range jsonResults() {
		fields(now, "json "+name, reflect.TypeOf(v), "json")
	}
	fields(now, "config", reflect.TypeFor[node.Config](), "yaml")
	names(t, now)
	targets(t, now)
	for _, mode := range experiment.Standard().Modes() {
		kafkaAPIs(t, now, mode.Name)
	}
	b, err := os.ReadFile(keptFile)
	if !*update {
		require.NoError(t, err)
	}
	require.Empty(t, readKept(string(b)).broken(now),
		"docs/api.md promises that this keeps working: users' scripts, configurations and clients would break. Bring it back, beside the new way")
	if *update {
		require.NoError(t, os.WriteFile(keptFile, []byte(now.String()), 0o644))
		return
	}
	require.Equal(t, string(b), now.String(), "something is new: go test ./cli -run TestCommandLineIsKept -update writes it to docs/cli.txt, and from then on it is kept")
}

// jsonResults are the objects of --json, by command.
func jsonResults() map[string]any {
	return map[string]any{
		"run": judge.Summary{}, "check": checkResult{}, "check --sent": userlog.Result{}, "compare": experiment.Compared{}, "fixed": fixed.Result{}, "shrink": shrinkResult{},
		"check --as": asResult{}, "matrix": report.Matrix{}, "matrix --target": table.Table{},
		"bisect": fixed.Found{}, "findings run": findingsResult{}, "contract": experiment.Risks{}, "cluster": testcluster.Reply{},
		"contract --bootstrap": target.Audit{}, "service": report.Service{}, "hunt": hunt.Result{}, "hunt runs.jsonl": hunt.Record{},
		"bench broker": benchResult{}, "bench failover": failoverResult{}, "bench recovery": recoveryResult{},
		"admin status dledger": groupsStatus[node.Status]{}, "admin status isr": clusterStatus{}, "admin status master-slave": groupsStatus[node.GroupStatus]{},
	}
}

// commands adds a command with its flags, and all below it. Hidden ones are for assay itself.
func commands(k kept, cmd *cobra.Command) {
	if cmd.Hidden {
		return
	}
	path := cmd.CommandPath()
	k.add("command " + path)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			k.add(fmt.Sprintf("flag %s --%s", path, f.Name), f.Value.Type())
		}
	})
	for _, c := range cmd.Commands() {
		commands(k, c)
	}
}

// fields adds the fields of a type as they are written, with the type of each.
func fields(k kept, at string, t reflect.Type, tag string, within ...reflect.Type) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		k.add(at, "text")
	case t.Kind() == reflect.Slice:
		fields(k, at+"[]", t.Elem(), tag, within...)
	case t.Kind() == reflect.Map:
		fields(k, at+"{}", t.Elem(), tag, within...)
	case t.Kind() == reflect.Struct && slices.Contains(within, t): // it has others of its kind in it
	case t.Kind() == reflect.Struct:
		for f := range t.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get(tag), ",")
			switch {
			case name == "-" || !f.IsExported() && !f.Anonymous:
			case f.Anonymous && name == "":
				fields(k, at, f.Type, tag, append(within, t)...)
			default:
				if name == "" {
					name = f.Name
				}
				fields(k, at+" "+name, f.Type, tag, append(within, t)...)
			}
		}
	default:
		k.add(at, kind(t))
	}
}

// kind is what a value is in JSON and YAML.
func kind(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String, reflect.Bool:
		return t.Kind().String()
	case reflect.Interface:
		return "any"
	}
	return "number"
}

// names adds what the flags accept, and the exit codes.
func names(t *testing.T, k kept) {
	c := systems.Catalog()
	for what, entries := range map[string][]experiment.Entry{
		"environment": c.EnvironmentEntries(), "target": c.TargetEntries(), "mode": c.Modes(), "workload": c.WorkloadEntries(),
	} {
		for _, e := range entries {
			k.add(what + " " + e.Name)
		}
	}
	for _, o := range c.Options() {
		for _, mode := range o.Modes {
			k.add("option "+o.Name, strings.ReplaceAll(mode, " ", "-"))
		}
	}
	faults, err := c.FaultEntries()
	require.NoError(t, err)
	for _, f := range faults {
		k.add("fault "+f.Name, f.Envs...)
		for _, role := range f.Roles {
			k.add("fault "+f.Name, ":"+role)
		}
		for _, shape := range f.Shapes {
			k.add("fault "+f.Name, "/"+shape)
		}
		for _, moment := range f.Moments {
			k.add("fault "+f.Name, "@"+string(moment))
		}
	}
	all, err := plans.All()
	require.NoError(t, err)
	for _, p := range all {
		k.add("plan " + p.Name)
	}
	for verdict, code := range map[string]int{
		"valid": judge.ExitValid, "error": judge.ExitError, "unknown": judge.ExitUnknown, "invalid": judge.ExitInvalid, "permitted": judge.ExitPermitted,
	} {
		k.add("exit "+verdict, fmt.Sprint(code))
	}
}

// targets adds the modes, option values and faults of each target. Targets share names such as
// dledger and acks, so the catalog's lists alone would not show that one target has lost a name.
func targets(t *testing.T, k kept) {
	all := systems.Catalog()
	for _, target := range all.Targets {
		c, err := all.For(target.Name)
		require.NoError(t, err)
		prefix := "target " + target.Name
		for _, mode := range target.Modes {
			k.add(prefix+" modes", mode.Name)
		}
		for _, w := range c.Workloads {
			k.add(prefix+" workloads", w.Name)
		}
		for _, o := range target.Options {
			k.add(prefix+" option "+o.Name, o.Values...)
		}
		faults, err := c.FaultEntries()
		require.NoError(t, err)
		for _, f := range faults {
			for _, env := range f.Envs {
				k.add(prefix+" faults in "+env, f.Name)
			}
		}
	}
}

// kafkaAPIs adds the Kafka APIs of a node, with their versions.
func kafkaAPIs(t *testing.T, k kept, mode string) {
	addrs, err := launch.FreeAddresses(2)
	require.NoError(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "n1.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "{id: 1, mode: %s, data: %q, listen: %q, peer: %q, nodes: [{id: 1, kafka: %q, peer: %q}]}",
		mode, filepath.Join(dir, "data"), addrs[0], addrs[1], addrs[0], addrs[1]), 0o644))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan result, 1)
	go func() { ended <- runCLIContext(ctx, "node", "--config", file) }()
	defer func() {
		cancel()
		r := <-ended
		require.Zero(t, r.code, r.stderr)
	}()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addrs[0]))
	require.NoError(t, err)
	defer cl.Close()
	var versions kadm.BrokersApiVersions
	require.Eventually(t, func() bool {
		versions, err = kadm.NewClient(cl).ApiVersions(ctx)
		return err == nil && len(versions) == 1
	}, 30*time.Second, 20*time.Millisecond)
	for _, v := range versions {
		require.NoError(t, v.Err)
		v.EachKeySorted(func(key, from, to int16) {
			for version := from; version <= to; version++ {
				k.add(fmt.Sprintf("kafka %s %s", mode, kmsg.NameForKey(key)), fmt.Sprint(version))
			}
		})
	}
}

// Every command with --json has its fields in the list.
func TestEveryObjectIsKept(t *testing.T) {
	listed := slices.Collect(maps.Keys(jsonResults()))
	var look func(cmd *cobra.Command)
	look = func(cmd *cobra.Command) {
		if cmd.Flags().Lookup("json") != nil {
			name := strings.TrimPrefix(cmd.CommandPath(), "assay ")
			require.True(t, slices.ContainsFunc(listed, func(l string) bool { return strings.HasPrefix(l, name) }), "jsonResults lacks %s", name)
		}
		for _, c := range cmd.Commands() {
			look(c)
		}
	}
	look((&app{catalog: experiment.Standard()}).root())
}

func TestKeptListCanFail(t *testing.T) {
	promised := readKept("command assay run:\nflag assay run --seed: uint64\nkafka isr Fetch: 4 5 6\n")
	require.Empty(t, promised.broken(readKept(promised.String())))
	require.Empty(t, promised.broken(readKept(promised.String()+"command assay new:\n")))
	require.Equal(t, []string{"flag assay run --seed is no longer uint64, but string", "kafka isr Fetch is no longer 4, but 5 6 7"},
		promised.broken(readKept("command assay run:\nflag assay run --seed: string\nkafka isr Fetch: 5 6 7\n")))
	require.Equal(t, []string{"command assay run is gone"}, promised.broken(readKept("flag assay run --seed: uint64\nkafka isr Fetch: 4 5 6\n")))
}
