package archtest

import (
	"bytes"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/assay-project/assay"

// layer says what the packages below a folder may import of this module ("x" means x and below,
// "=x" only x). A package may also import what is below its own layer.
type layer struct {
	of   string
	may  []string
	why  string
	libs bool // may import other modules
}

// layers holds every package: the first entry that fits counts, and a package that none fits is an
// error. Arrows go down only.
var layers = []layer{
	{of: "histories/histtest", may: []string{"histories"}, why: "it makes histories for tests"},
	{of: "histories/jepsen", may: []string{"=histories"}, why: "it reads and writes a format, and judges nothing"},
	{of: "histories", may: nil, why: "histories import the standard library only"},

	{of: "checker/recorded", may: []string{"histories", "checker/timeline", "internal/rows"}, why: "a run is what was recorded, and judges nothing", libs: true},
	{of: "checker/timeline", may: []string{"histories"}, why: "the timeline describes faults, and checks nothing"},
	{of: "checker/replay", may: []string{"histories", "checker/recorded", "checker/timeline", "internal/rows"}, why: "the replay derives state, and checks nothing", libs: true},
	{of: "checker/contract", may: []string{"=checker", "checker/recorded", "checker/timeline", "histories"}, why: "a promise is data about anomalies and events", libs: true},
	{of: "checker/judge", may: []string{"checker", "histories"}, why: "the judge is pure: it knows histories, checkers and contracts", libs: true},
	{of: "checker/cause", may: []string{"=checker", "checker/contract", "checker/internal", "checker/judge", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, why: "a cause is derived from records, after the verdict", libs: true},
	{of: "checker/internal", may: []string{"internal/trials", "=checker", "checker/internal", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, why: "judges are pure and know only histories", libs: true},
	{of: "checker", may: []string{"=checker", "checker/internal", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, why: "judges are pure and know only histories", libs: true},
	{of: "userlog", may: []string{"checker/judge", "internal/extsort"}, why: "it knows only files, and the exit codes", libs: true},
	{of: "report", may: []string{"checker", "histories", "=userlog"}, why: "a report shows what others decided", libs: true},

	{of: "broker/replication/internal/world", may: []string{"broker", "internal/vfs", "internal/kafkaproxy", "internal/netsim", "internal/trials"}, why: "it is for tests", libs: true},
	{of: "broker/bench", may: []string{"broker", "internal/exactproc", "internal/launch", "internal/osproc"}, why: "it measures the broker, and judges nothing", libs: true},
	{of: "broker", may: []string{"broker", "internal/vfs"}, why: "a broker that knows that it is judged can cheat", libs: true},
	{of: "internal/vfs", may: nil, why: "the disk knows nobody", libs: true},
	{of: "internal/powerfs", may: nil, why: "the disk knows nobody", libs: true},
	{of: "internal/netsim", may: nil, why: "the network knows nobody", libs: true},
	{of: "internal/kafkacodec", may: nil, why: "it only compresses records", libs: true},
	{of: "internal/kafkaproxy", may: nil, why: "it knows only the Kafka protocol", libs: true},
	{of: "internal/semver", may: nil, why: "every package may import it"},
	{of: "internal/text", may: nil, why: "every package may import it"},
	{of: "internal/usage", may: nil, why: "every package may import it"},
	{of: "internal/waits", may: nil, why: "every package may import it"},
	{of: "internal/yamlfile", may: nil, why: "it only reads YAML", libs: true},
	{of: "internal/wallclock", may: nil, why: "it only shifts clocks"},
	{of: "internal/serverlog", may: nil, why: "it only reads log lines"},
	{of: "internal/proctree", may: []string{"internal/osproc"}, why: "it only signals processes"},
	{of: "internal/rows", may: nil, why: "it only keeps numbers"},
	{of: "internal/extsort", may: nil, why: "it only sorts"},
	{of: "internal/gateway", may: nil, why: "it only forwards connections", libs: true},
	{of: "internal/agent", may: []string{"internal/gateway", "internal/machine", "internal/powerfs"}, why: "the agent knows only its container", libs: true},
	{of: "internal/machine", may: []string{"internal/powerfs", "internal/osproc"}, why: "a machine is a disk and its processes", libs: true},
	{of: "internal/room", may: []string{"internal/machine", "internal/powerfs", "internal/agent"}, why: "it knows no cluster", libs: true},
	{of: "internal/osproc", may: nil, why: "it knows the system's processes only", libs: true},
	{of: "internal/exactproc", may: []string{"internal/osproc"}, why: "it knows processes only", libs: true},
	{of: "internal/owner", may: []string{"internal/osproc"}, why: "it knows processes only", libs: true},
	{of: "internal/program", may: nil, why: "it knows executables only", libs: true},
	{of: "internal/filelock", may: nil, why: "it only locks files", libs: true},
	{of: "internal/launch", may: []string{"internal/exactproc"}, why: "it runs any version of a node, so it imports none"},
	{of: "internal/again", may: nil, why: "it knows go test only"},
	{of: "internal/dockertest", may: []string{"internal"}, why: "it helps tests", libs: true},
	{of: "internal/txnscript", may: []string{"internal/kafkaproxy"}, why: "it helps tests", libs: true},
	{of: "internal/trials", may: nil, why: "it helps tests", libs: true},
	{of: "internal/archtest", may: nil, why: "it has tests only", libs: true},
	{of: "internal/forge", may: nil, why: "it has tests only", libs: true},

	{of: "harness/assaytest", may: []string{"=assaytest", "=experiment"}, why: "it forwards to the package that took its place", libs: true},
	{of: "harness/experiment", may: []string{"=experiment", "checker/judge", "=harness", "histories", "=report"}, why: "it forwards to the package that took its place", libs: true},
	{of: "=harness", may: []string{"checker", "histories"}, why: "the harness knows neither environment nor system", libs: true},
	{of: "harness/fakecluster", may: []string{"=harness", "histories"}, why: "it fakes a cluster", libs: true},
	{of: "=harness/target", may: []string{"=harness", "checker/contract", "histories", "internal/vfs"}, why: "what a target is depends on no target", libs: true},
	{of: "harness/target/reference/promise", may: []string{"=checker", "checker/contract", "checker/invariants", "checker/recorded", "checker/replay", "checker/timeline", "harness/target/internal/exempt", "histories"}, why: "a promise imports no code of the system that gave it", libs: true},
	{of: "harness/target/internal/exempt", may: []string{"=checker", "checker/contract", "histories"}, why: "shared exemptions import no code of any system", libs: true},
	{of: "harness/target/internal/realtest", may: []string{"=assaytest", "=experiment", "checker", "=harness/target", "harness/cluster/linux", "internal/trials"}, why: "it is for tests", libs: true},
	{of: "harness/target", may: []string{"=harness", "=harness/target", "=checker", "checker/contract", "checker/timeline", "histories", "broker", "internal/filelock", "internal/kafkacodec", "internal/kafkaproxy", "internal/wallclock"}, why: "a target knows no environment", libs: true},
	{of: "harness/cluster", may: []string{"=harness", "=harness/target", "histories", "internal"}, why: "an environment knows no target", libs: true},
	{of: "workloads/internal", may: []string{"=harness", "checker", "histories"}, why: "what workloads share knows none of them", libs: true},
	{of: "workloads", may: []string{"=harness", "checker", "histories"}, why: "a workload sees the system through harness interfaces", libs: true},
	{of: "nemesis", may: []string{"=harness", "histories"}, why: "a fault sees the system through harness interfaces", libs: true},

	{of: "cluster/testcluster", may: []string{"=harness", "=harness/target", "=harness/target/reference", "harness/cluster/sim", "internal/kafkacodec", "internal/kafkaproxy", "internal/netsim"}, why: "it must stay light: users' tests import it", libs: true},
	{of: "cluster", may: []string{"internal/again"}, why: "it must stay light: users' tests import it", libs: true},

	{of: "experiment/service", may: []string{"cluster/testcluster", "checker/judge", "=harness", "=histories", "=report", "internal/kafkaproxy", "internal/proctree"}, why: "it knows the brokers only through the test cluster", libs: true},
	{of: "experiment/series", may: []string{"=checker", "checker/judge", "=report"}, why: "its callers decide what to run"},
	{of: "experiment", may: []string{"checker", "harness", "histories", "nemesis", "report", "workloads", "internal/filelock", "internal/program"}, why: "it joins the parts, and no code of a system", libs: true},
	{of: "assaytest", may: []string{"experiment", "checker/judge", "histories", "internal/again"}, why: "it stands on experiment", libs: true},
	{of: "cli", may: []string{"experiment", "report", "checker", "harness", "histories", "nemesis", "broker", "userlog", "cluster/testcluster", "internal"}, why: "the command line stands on experiment", libs: true},
	{of: "systems", may: []string{"=experiment", "=harness", "harness/target", "workloads"}, why: "it only lists targets and workloads", libs: true},
	{of: "cmd", may: []string{"cli", "systems"}, why: "a binary is one call of cli", libs: true},
	{of: "ci/bench/large", may: []string{"=harness", "histories"}, why: "it rewrites the files of a run, and times the binary"},
	{of: "ci/bench/peers", may: []string{"cli", "systems", "harness", "broker/bench", "broker/partitions"}, why: "it starts systems as a run does", libs: true},
	{of: "ci/night", may: []string{"internal/filelock", "experiment/coverage", "experiment/series", "=checker", "checker/invariants", "checker/judge", "=report"}, why: "it runs assay as a subprocess, and decodes its results", libs: true},
	{of: "ci/mutants", may: []string{"=experiment", "experiment/series", "checker", "histories"}, why: "it runs assay as a subprocess, and checks the stored runs again", libs: true},
	{of: "ci", may: []string{"internal/launch"}, why: "it tests from outside", libs: true},
	{of: "docs", may: []string{"assaytest", "experiment", "harness", "histories", "checker", "nemesis", "workloads", "cli", "cluster"}, why: "examples use what users may", libs: true},
}

// stack orders the top-level folders, lowest first. No entry of layers may allow an import from a
// higher folder: a package that needs one is in the wrong folder.
var stack = []string{
	"internal", "histories", "checker", "userlog", "report", "broker", "harness", "workloads", "nemesis",
	"cluster", "experiment", "assaytest", "systems", "cli", "cmd", "ci", "docs",
}

// outsideStack are the packages that import from a higher folder: two deprecated import paths and a
// test helper. They cause no inversion, because only tests may import them.
var outsideStack = []string{"harness/assaytest", "harness/experiment", "harness/target/internal/realtest"}

// siblings are folders whose direct subfolders must not import each other.
var siblings = []string{"broker/replication", "workloads", "checker", "harness/target", "harness/cluster"}

// shared are subfolders of siblings that the others may import.
var shared = []string{"checker/contract", "checker/recorded", "checker/replay", "checker/timeline", "checker/judge", "broker/replication/options"}

func under(pkg, prefix string) bool {
	if exact, ok := strings.CutPrefix(prefix, "="); ok {
		return pkg == exact
	}
	return pkg == prefix || strings.HasPrefix(pkg, prefix+"/")
}

// list runs go list over packages of the module, and returns its lines, split into words.
func list(t *testing.T, args ...string) [][]string {
	t.Helper()
	out, err := exec.Command("go", append([]string{"list"}, args...)...).Output()
	require.NoError(t, err)
	var lines [][]string
	for line := range strings.Lines(string(out)) {
		lines = append(lines, strings.Fields(line))
	}
	return lines
}

// imports lists the module's packages with what they import, tests left out.
func imports(t *testing.T) map[string][]string {
	t.Helper()
	m := map[string][]string{}
	for _, f := range list(t, "-f", `{{.ImportPath}} {{join .Imports " "}}`, module+"/...") {
		m[strings.TrimPrefix(f[0], module+"/")] = f[1:]
	}
	require.Greater(t, len(m), 15, "go list found too few packages to mean anything")
	return m
}

func violations(pkgs map[string][]string) []string {
	var bad []string
	for pkg, imps := range pkgs {
		i := slices.IndexFunc(layers, func(l layer) bool { return under(pkg, l.of) })
		if i < 0 {
			bad = append(bad, pkg+" is in no layer: say what it may import")
			continue
		}
		for _, imp := range imps {
			if why := layers[i].forbids(pkg, imp); why != "" {
				bad = append(bad, why)
			}
		}
	}
	return bad
}

// forbids says why a package may not import another; empty if it may.
func (l layer) forbids(pkg, imp string) string {
	local, ok := strings.CutPrefix(imp, module+"/")
	if !ok {
		if !l.libs && strings.Contains(strings.Split(imp, "/")[0], ".") {
			return pkg + " imports " + imp + ": " + l.why
		}
		return ""
	}
	utilities := []string{"internal/semver", "internal/serverlog", "internal/text", "internal/usage", "internal/waits"}
	if slices.Contains(utilities, local) || local == "internal/yamlfile" && l.libs {
		return ""
	}
	if slices.Contains(outsideStack, local) {
		return pkg + " imports " + local + ": only tests may"
	}
	if !under(local, l.of) && !slices.ContainsFunc(l.may, func(may string) bool { return under(local, may) }) {
		return pkg + " imports " + local + ": " + l.why
	}
	for _, s := range siblings {
		a, b := child(pkg, s), child(local, s)
		if a != "" && b != "" && a != b && !slices.Contains(shared, b) && !slices.Contains(shared, a) {
			return pkg + " imports its sibling " + local
		}
	}
	return ""
}

func child(pkg, folder string) string {
	rest, ok := strings.CutPrefix(pkg, folder+"/")
	if !ok || under(rest, "internal") { // what siblings share
		return ""
	}
	return path.Join(folder, strings.Split(rest, "/")[0])
}

func TestImportDirections(t *testing.T) {
	require.Empty(t, violations(imports(t)))
}

// inversions lists the imports that a table allows against the order of stack.
func inversions(table []layer) []string {
	height := func(pkg string) int {
		folder, _, _ := strings.Cut(strings.TrimPrefix(pkg, "="), "/")
		return slices.Index(stack, folder)
	}
	var bad []string
	for _, l := range table {
		if height(l.of) < 0 {
			bad = append(bad, l.of+" is in no folder of the stack")
		}
		for _, may := range l.may {
			if height(may) > height(l.of) && !slices.Contains(outsideStack, l.of) {
				bad = append(bad, l.of+" is below "+may+", which it may import: move it up")
			}
		}
	}
	return bad
}

func TestLayersFollowTheStack(t *testing.T) {
	require.Empty(t, inversions(layers))
	require.Len(t, inversions([]layer{{of: "internal/testcluster", may: []string{"=harness", "internal/netsim"}}}), 1)
	require.Len(t, inversions([]layer{{of: "somewhere"}}), 1)
}

// What judges a run has no code of a system or of a cluster in it, however far down.
func TestJudgesAreIndependent(t *testing.T) {
	for _, pkg := range []string{"checker/judge", "report", "harness/target/reference/promise"} {
		for _, dep := range list(t, "-deps", module+"/"+pkg) {
			local, ok := strings.CutPrefix(dep[0], module+"/")
			if !ok {
				continue
			}
			for _, not := range []string{"broker", "=harness", "harness/cluster", "harness/fakecluster", "nemesis", "workloads", "experiment"} {
				require.False(t, under(local, not), "%s needs %s", pkg, local)
			}
		}
	}
}

// knowsModes says whether a file that is no test may import a mode of replication.
func knowsModes(file string) bool {
	return file == "broker/node/modes.go" || under(file, "broker/replication") || under(file, "harness/target/reference")
}

// Whoever else knew a mode would have to be changed for the next one.
func TestModesAreKnownInOnePlace(t *testing.T) {
	mode := regexp.MustCompile(`"` + module + `/broker/replication/[a-z]+"`)
	importers := 0
	for file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") || !strings.Contains(file, "/") {
			continue
		}
		b, err := os.ReadFile(filepath.Join("..", "..", file))
		require.NoError(t, err)
		if mode.Match(bytes.ReplaceAll(b, []byte("replication/options"), nil)) {
			importers++
			require.True(t, knowsModes(file), "%s imports a mode of replication", file)
		}
	}
	require.Greater(t, importers, 1, "it can fail")
	require.False(t, knowsModes("broker/node/node.go"))
}

func TestImportRulesCanFail(t *testing.T) {
	for pkg, imp := range map[string]string{
		"broker/node":                      module + "/harness",
		"histories":                        "github.com/stretchr/testify",
		"histories/histtest":               module + "/checker",
		"checker/order":                    module + "/checker/delivery",
		"checker/judge":                    module + "/harness",
		"checker/contract":                 module + "/checker/judge",
		"checker/recorded":                 module + "/checker/order",
		"harness":                          module + "/harness/cluster/sim",
		"harness/target":                   module + "/harness/target/reference",
		"harness/target/reference":         module + "/harness/cluster/sim",
		"harness/target/reference/promise": module + "/broker/node",
		"harness/target/kafka":             module + "/harness/target/reference",
		"harness/cluster/sim":              module + "/harness/target/reference",
		"harness/cluster/docker":           module + "/harness/cluster/sim",
		"workloads/internal/partitions":    module + "/workloads/log",
		"internal/dockertest":              module + "/experiment",
		"cli":                              module + "/ci/night",
		"workloads/log":                    module + "/harness/target",
		"nemesis":                          module + "/checker/contract",
		"report":                           module + "/harness",
		"experiment":                       module + "/broker/node",
		"assaytest":                        module + "/cli",
		"cmd/assay":                        module + "/broker/node",
		"harness/target/nats":              module + "/harness/target/internal/realtest",
		"somewhere":                        "fmt",
	} {
		require.Len(t, violations(map[string][]string{pkg: {"fmt", imp}}), 1, "%s imports %s", pkg, imp)
	}
	require.Empty(t, violations(map[string][]string{
		"checker/order": {module + "/checker", module + "/checker/recorded"},
		"harness":       {module + "/checker", module + "/histories"},
		"workloads/log": {module + "/checker/judge", module + "/checker/order", module + "/harness"},
		"cmd/assay":     {module + "/cli"},
	}))
}
