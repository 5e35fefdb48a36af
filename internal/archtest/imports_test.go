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

// layer lists the packages of this module that the packages under root may import. "x" matches x
// and its subpackages, and "=x" matches only x. Imports within a layer are also allowed.
type layer struct {
	root       string
	allowed    []string
	reason     string
	thirdParty bool // may import other modules
}

// layers must cover every package. The first matching entry applies. Imports may only point down
// folderOrder.
var layers = []layer{
	{root: "histories/histtest", allowed: []string{"histories"}, reason: "it makes histories for tests"},
	{root: "histories/jepsen", allowed: []string{"=histories"}, reason: "it reads and writes a format, and checks nothing", thirdParty: true},
	{root: "histories", allowed: []string{"internal/files/atomicfile", "internal/files/textfile"}, reason: "every checker imports it, so it only reads and writes files", thirdParty: true},

	{root: "checker/recorded", allowed: []string{"histories", "checker/internal/epochs", "checker/timeline", "internal/files/rows"}, reason: "it holds the records of a run, and checks nothing", thirdParty: true},
	{root: "checker/timeline", allowed: []string{"histories", "checker/internal/intervals"}, reason: "the timeline describes faults, and checks nothing"},
	{root: "checker/replay/replaytest", allowed: []string{"=checker/replay", "checker/recorded", "checker/timeline", "histories"}, reason: "it derives histories for tests"},
	{root: "checker/replay", allowed: []string{"checker/internal/intervals", "histories", "checker/internal/epochs", "checker/recorded", "checker/timeline", "internal/files/rows"}, reason: "the replay derives state, and checks nothing", thirdParty: true},
	{root: "checker/contract", allowed: []string{"checker/internal/intervals", "=checker", "checker/internal/search", "checker/recorded", "checker/timeline", "histories"}, reason: "a guarantee is data about anomalies and events", thirdParty: true},
	{root: "checker/judge", allowed: []string{"checker", "histories"}, reason: "verdicts are pure: they depend only on histories, checkers and contracts", thirdParty: true},
	{root: "checker/cause", allowed: []string{"=checker", "checker/cause/internal", "checker/contract", "checker/fates", "checker/internal", "checker/judge", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, reason: "a cause is derived from records, after the verdict", thirdParty: true},
	{root: "checker/internal/retention", allowed: []string{"=checker", "checker/contract", "checker/internal", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, reason: "it checks a guarantee's retention rules"},
	{root: "checker/internal", allowed: []string{"internal/testing/trials", "=checker", "checker/internal", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, reason: "checkers are pure and depend only on histories", thirdParty: true},
	{root: "checker", allowed: []string{"=checker", "checker/internal", "checker/recorded", "checker/replay", "checker/timeline", "histories"}, reason: "checkers are pure and depend only on histories", thirdParty: true},
	{root: "report", allowed: []string{"checker", "histories"}, reason: "reports only present results", thirdParty: true},

	{root: "broker/replication/internal/conformance", allowed: []string{"broker", "internal/simulation/vfs", "internal/kafka/kafkaproxy", "internal/simulation/netsim", "internal/testing/trials"}, reason: "it is for tests", thirdParty: true},
	{root: "broker/bench", allowed: []string{"broker", "internal/process/exactproc", "internal/process/launch", "internal/process/osproc"}, reason: "it measures the broker, and checks nothing", thirdParty: true},
	{root: "broker", allowed: []string{"broker", "internal/simulation/vfs"}, reason: "the system under test must not depend on its checkers", thirdParty: true},

	{root: "internal/output", allowed: nil, reason: "every package may import it"},
	{root: "internal/files", allowed: nil, reason: "it only reads and writes files", thirdParty: true},
	{root: "internal/trends", allowed: []string{"internal/files"}, reason: "it compares results, and runs no experiment"},
	{root: "internal/kafka", allowed: nil, reason: "it depends only on the Kafka protocol", thirdParty: true},
	{root: "internal/records", allowed: []string{"internal/kafka", "internal/process/owner"}, reason: "nodes write these formats, and checkers read them", thirdParty: true},
	{root: "internal/process", allowed: nil, reason: "it builds and runs any program, so it imports none", thirdParty: true},
	{root: "internal/simulation", allowed: nil, reason: "the disk and the network must not depend on their users", thirdParty: true},
	{root: "internal/nodes", allowed: []string{"internal/process", "internal/records"}, reason: "a node's machine must not depend on a cluster", thirdParty: true},
	{root: "internal/testing", allowed: []string{"internal"}, reason: "it helps tests", thirdParty: true},
	{root: "internal/archtest", allowed: nil, reason: "it has tests only", thirdParty: true},

	{root: "harness/internal/extraops", allowed: []string{"histories"}, reason: "both the harness and its clients use it"},
	{root: "harness/internal/pinned", allowed: nil, reason: "both the harness and its clients use it"},
	{root: "=harness", allowed: []string{"checker", "harness/internal/extraops", "harness/internal/pinned", "histories"}, reason: "the harness must not depend on an environment or a target", thirdParty: true},
	{root: "harness/fakecluster", allowed: []string{"=harness", "histories"}, reason: "it fakes a cluster", thirdParty: true},
	{root: "=harness/target", allowed: []string{"=harness", "checker/contract", "histories", "internal/simulation/vfs"}, reason: "the target interface must not depend on an implementation", thirdParty: true},
	{root: "harness/target/reference/promise", allowed: []string{"=checker", "checker/contract", "checker/invariants", "checker/recorded", "checker/replay", "checker/timeline", "harness/target/internal/exempt", "histories"}, reason: "guarantees must not import the system that they describe", thirdParty: true},
	{root: "harness/target/internal/exempt", allowed: []string{"=checker", "checker/contract", "histories"}, reason: "shared exemptions import no code of any system", thirdParty: true},
	{root: "harness/target/internal/realtest", allowed: []string{"=assaytest", "=experiment", "checker", "=harness/target", "harness/env/linux", "internal/testing/trials"}, reason: "it is for tests", thirdParty: true},
	{root: "harness/target", allowed: []string{"=harness", "harness/internal/extraops", "harness/internal/pinned", "=harness/target", "=checker", "checker/contract", "checker/timeline", "histories", "broker", "internal/records/eventlog", "internal/files/filelock", "internal/kafka/kafkacodec", "internal/kafka/kafkaproxy", "internal/nodes/ownadmin", "internal/files/userfile", "internal/files/usertemplate", "internal/nodes/wallclock", "internal/process/osproc"}, reason: "a target must not depend on an environment", thirdParty: true},
	{root: "harness/env", allowed: []string{"=harness", "=harness/target", "histories", "internal"}, reason: "an environment must not depend on a target", thirdParty: true},
	{root: "workloads/internal", allowed: []string{"=harness", "checker", "histories"}, reason: "shared workload code must not depend on a workload", thirdParty: true},
	{root: "workloads", allowed: []string{"=harness", "checker", "histories"}, reason: "a workload sees the system through harness interfaces", thirdParty: true},
	{root: "nemesis", allowed: []string{"=harness", "histories"}, reason: "a fault sees the system through harness interfaces", thirdParty: true},

	{root: "cluster/testcluster", allowed: []string{"=harness", "=harness/target", "=harness/target/reference", "harness/env/sim", "internal/kafka/kafkacodec", "internal/kafka/kafkaproxy", "internal/simulation/netsim"}, reason: "it must stay light: users' tests import it", thirdParty: true},
	{root: "cluster", allowed: []string{"internal/testing/reprocmd", "internal/testing/testcache"}, reason: "it must stay light: users' tests import it", thirdParty: true},

	{root: "experiment/series", allowed: []string{"=checker", "checker/judge", "=report", "internal/files/atomicfile", "internal/process/osproc"}, reason: "its callers decide what to run"},
	{root: "experiment", allowed: []string{"checker", "harness", "histories", "nemesis", "report", "workloads", "internal/records/datadirs", "internal/records/disktrace", "internal/records/eventlog", "internal/files/filelock", "internal/trends/memory", "internal/process/osproc", "internal/process/program", "internal/testing/testcache"}, reason: "it wires the components together, and imports no system under test", thirdParty: true},
	{root: "assaytest", allowed: []string{"experiment", "=checker", "checker/judge", "=harness", "=harness/env/docker", "histories", "=nemesis", "=report", "=workloads/log", "=workloads/register", "internal/testing/reprocmd", "internal/testing/testcache"}, reason: "it is built on experiment", thirdParty: true},
	{root: "cli/internal/nodemetrics", allowed: []string{"broker"}, reason: "it only measures a node", thirdParty: true},
	{root: "cli/internal/userlog/view", allowed: []string{"=cli/internal/userlog", "=report"}, reason: "reports only present results", thirdParty: true},
	{root: "cli/internal/userlog", allowed: []string{"checker/judge", "internal/files"}, reason: "it depends only on files and exit codes", thirdParty: true},
	{root: "cli/internal/service", allowed: []string{"cluster/testcluster", "checker/judge", "=harness", "=histories", "=report", "internal/kafka/kafkaproxy", "internal/files", "internal/process/osproc", "internal/process/seccomp"}, reason: "it accesses the brokers only through the test cluster", thirdParty: true},
	{root: "cli/internal/assess", allowed: []string{"checker/contract", "=experiment", "experiment/findings", "=workloads/log", "=harness", "harness/target", "internal/files"}, reason: "it evaluates guarantees, and runs no experiment", thirdParty: true},
	{root: "cli/internal/canary", allowed: []string{"checker", "=experiment", "experiment/live", "experiment/summaries", "harness", "histories", "=report", "=workloads/log", "internal/files"}, reason: "it monitors a run of experiment", thirdParty: true},
	{root: "cli/internal/table", allowed: []string{"checker", "=cli/internal/assess", "experiment", "=harness", "=harness/target/reference", "histories", "=report", "internal/files"}, reason: "it is built on experiment", thirdParty: true},
	{root: "cli", allowed: []string{"experiment", "report", "checker", "harness", "histories", "nemesis", "broker", "cluster/testcluster", "internal"}, reason: "the command line is built on experiment", thirdParty: true},
	{root: "systems/internal/ownclient", allowed: []string{"checker/contract", "=harness", "=harness/target", "harness/target/targetfile", "histories", "internal/nodes/ownadmin"}, reason: "a target must not depend on an environment"},
	{root: "systems", allowed: []string{"=experiment", "=harness", "harness/target", "internal/nodes/ownadmin", "workloads"}, reason: "it only lists targets and workloads", thirdParty: true},
	{root: "cmd", allowed: []string{"cli", "systems"}, reason: "a main package only calls cli", thirdParty: true},
	{root: "ci/bench/large", allowed: []string{"=harness", "histories"}, reason: "it rewrites the files of a run, and times the binary"},
	{root: "ci/bench/internal/losses", allowed: nil, reason: "it has tests only"},
	{root: "ci/bench/peers", allowed: []string{"cli", "systems", "harness", "broker/bench", "broker/partitions", "internal/process/program"}, reason: "it starts systems as a run does", thirdParty: true},
	{root: "ci/night", allowed: []string{"internal/files/filelock", "internal/trends/memory", "internal/process/listflag", "internal/process/owner", "=histories", "=harness/target", "=experiment", "experiment/hunt", "experiment/coverage", "experiment/series", "=checker", "checker/invariants", "checker/judge", "=report", "=systems"}, reason: "it runs assay as a subprocess, and identifies its failures as a hunt does", thirdParty: true},
	{root: "ci/mutants", allowed: []string{"=experiment", "experiment/hunt", "experiment/series", "harness/env/sim", "checker", "histories"}, reason: "it runs assay as a subprocess, and checks the stored runs again", thirdParty: true},
	{root: "ci", allowed: []string{"internal/process/launch"}, reason: "it tests from outside", thirdParty: true},
	{root: "docs", allowed: []string{"assaytest", "experiment", "harness", "histories", "checker", "nemesis", "workloads", "cli", "cluster"}, reason: "examples use only public packages", thirdParty: true},
	{root: "examples", allowed: nil, reason: "it has tests only"},
}

// utilities may be imported by every package.
var utilities = []string{
	"internal/output", "internal/process/goflags", "internal/records/crashsteps", "=internal/records/disktrace", "internal/records/earlyack",
	"internal/records/payload", "internal/records/serverlog", "internal/trends/semver", "internal/trends/stats",
}

// fileUtilities may be imported by every package that may import other modules.
var fileUtilities = []string{"internal/files/atomicfile", "internal/files/privatedir", "internal/files/textfile", "internal/files/yamlfile"}

func isUtility(pkg string) bool {
	return slices.ContainsFunc(utilities, func(utility string) bool { return isUnder(pkg, utility) })
}

// folderOrder lists the top-level folders, lowest first. No entry of layers may allow an import
// from a higher folder: a package that needs one is in the wrong folder.
var folderOrder = []string{
	"internal", "histories", "checker", "report", "broker", "harness", "workloads", "nemesis",
	"cluster", "experiment", "assaytest", "systems", "cli", "cmd", "ci", "docs", "examples",
}

// orderExceptions are the packages that import from a higher folder: a test helper. It causes
// no inversion, because only tests may import it.
var orderExceptions = []string{"harness/target/internal/realtest"}

// siblingRoots lists the folders whose direct subfolders must not import each other.
var siblingRoots = []string{"broker/replication", "workloads", "checker", "harness/target", "harness/env"}

// sharedSiblings lists the subfolders of siblingRoots that are exempt from that rule.
var sharedSiblings = []string{"checker/contract", "checker/fates", "checker/recorded", "checker/replay", "checker/timeline", "checker/judge", "broker/replication/options", "harness/target/atomicity"}

func isUnder(pkg, prefix string) bool {
	if exact, ok := strings.CutPrefix(prefix, "="); ok {
		return pkg == exact
	}
	return pkg == prefix || strings.HasPrefix(pkg, prefix+"/")
}

// goList runs go list over packages of the module, and returns its lines, split into words.
func goList(t *testing.T, args ...string) [][]string {
	t.Helper()
	out, err := exec.Command("go", append([]string{"list"}, args...)...).Output()
	require.NoError(t, err)
	var lines [][]string
	for line := range strings.Lines(string(out)) {
		lines = append(lines, strings.Fields(line))
	}
	return lines
}

// importsByPackage returns the imports of each package of the module, excluding tests.
func importsByPackage(t *testing.T) map[string][]string {
	t.Helper()
	m := map[string][]string{}
	for _, f := range goList(t, "-f", `{{.ImportPath}} {{join .Imports " "}}`, module+"/...") {
		m[strings.TrimPrefix(f[0], module+"/")] = f[1:]
	}
	require.Greater(t, len(m), 15, "go list found suspiciously few packages")
	return m
}

func importViolations(pkgs map[string][]string) []string {
	var bad []string
	for pkg, imps := range pkgs {
		i := slices.IndexFunc(layers, func(l layer) bool { return isUnder(pkg, l.root) })
		if i < 0 {
			bad = append(bad, pkg+" is in no layer: add it to layers")
			continue
		}
		for _, imp := range imps {
			if violation := layers[i].checkImport(pkg, imp); violation != "" {
				bad = append(bad, violation)
			}
		}
	}
	return bad
}

// checkImport describes the violation if pkg may not import imp, and otherwise returns "".
func (l layer) checkImport(pkg, imp string) string {
	local, ok := strings.CutPrefix(imp, module+"/")
	if isUtility(pkg) { // histories may import it
		l.allowed, l.root, l.thirdParty, l.reason = nil, pkg, false, "every package may import it"
	}
	if !ok {
		if !l.thirdParty && strings.Contains(strings.Split(imp, "/")[0], ".") {
			return pkg + " imports " + imp + ": " + l.reason
		}
		return ""
	}
	if isUtility(local) || slices.Contains(fileUtilities, local) && l.thirdParty {
		return ""
	}
	if slices.Contains(orderExceptions, local) {
		return pkg + " imports " + local + ": only tests may"
	}
	if !isUnder(local, l.root) && !slices.ContainsFunc(l.allowed, func(allowed string) bool { return isUnder(local, allowed) }) {
		return pkg + " imports " + local + ": " + l.reason
	}
	for _, s := range siblingRoots {
		a, b := directSubfolder(pkg, s), directSubfolder(local, s)
		if a != "" && b != "" && a != b && !slices.Contains(sharedSiblings, b) && !slices.Contains(sharedSiblings, a) {
			return pkg + " imports its sibling " + local
		}
	}
	return ""
}

func directSubfolder(pkg, folder string) string {
	rest, ok := strings.CutPrefix(pkg, folder+"/")
	if !ok || isUnder(rest, "internal") { // siblings may share internal packages
		return ""
	}
	return path.Join(folder, strings.Split(rest, "/")[0])
}

func TestImportDirections(t *testing.T) {
	require.Empty(t, importViolations(importsByPackage(t)))
}

// orderInversions returns the imports that a table allows although they contradict folderOrder.
func orderInversions(table []layer) []string {
	rank := func(pkg string) int {
		folder, _, _ := strings.Cut(strings.TrimPrefix(pkg, "="), "/")
		return slices.Index(folderOrder, folder)
	}
	var bad []string
	for _, l := range table {
		if rank(l.root) < 0 {
			bad = append(bad, l.root+" is in no folder of folderOrder")
		}
		for _, allowed := range l.allowed {
			if rank(allowed) > rank(l.root) && !slices.Contains(orderExceptions, l.root) {
				bad = append(bad, l.root+" is below "+allowed+", which it may import: move it up")
			}
		}
	}
	return bad
}

func TestLayersFollowFolderOrder(t *testing.T) {
	require.Empty(t, orderInversions(layers))
	require.Len(t, orderInversions([]layer{{root: "internal/testcluster", allowed: []string{"=harness", "internal/simulation/netsim"}}}), 1)
	require.Len(t, orderInversions([]layer{{root: "somewhere"}}), 1)
}

// The code that checks a run must not depend on a system under test or on a cluster, even
// transitively.
func TestCheckersAreIndependent(t *testing.T) {
	for _, pkg := range []string{"checker/judge", "report", "harness/target/reference/promise"} {
		for _, dep := range goList(t, "-deps", module+"/"+pkg) {
			local, ok := strings.CutPrefix(dep[0], module+"/")
			if !ok {
				continue
			}
			for _, forbidden := range []string{"broker", "=harness", "harness/env", "harness/fakecluster", "nemesis", "workloads", "experiment"} {
				require.False(t, isUnder(local, forbidden), "%s needs %s", pkg, local)
			}
		}
	}
}

// mayImportMode reports whether a non-test file may import a replication mode.
func mayImportMode(file string) bool {
	return file == "broker/node/modes.go" || isUnder(file, "broker/replication") || isUnder(file, "harness/target/reference")
}

// Any other importer of a replication mode would have to change whenever a mode is added.
func TestReplicationModesAreImportedInOnePlace(t *testing.T) {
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
			require.True(t, mayImportMode(file), "%s imports a replication mode", file)
		}
	}
	require.Greater(t, importers, 1, "the pattern must match the known importers")
	require.False(t, mayImportMode("broker/node/node.go"))
}

func TestImportRulesCanFail(t *testing.T) {
	for pkg, imp := range map[string]string{
		"broker/node":                      module + "/harness",
		"histories":                        module + "/checker",
		"histories/histtest":               "github.com/stretchr/testify",
		"checker/order":                    module + "/checker/delivery",
		"checker/judge":                    module + "/harness",
		"checker/contract":                 module + "/checker/judge",
		"checker/recorded":                 module + "/checker/order",
		"harness":                          module + "/harness/env/sim",
		"harness/target":                   module + "/harness/target/reference",
		"harness/target/reference":         module + "/harness/env/sim",
		"harness/target/reference/promise": module + "/broker/node",
		"harness/target/kafka":             module + "/harness/target/reference",
		"harness/env/sim":                  module + "/harness/target/reference",
		"harness/env/docker":               module + "/harness/env/sim",
		"workloads/internal/partitions":    module + "/workloads/log",
		"internal/testing/dockertest":      module + "/experiment",
		"internal/records/payload":         "github.com/stretchr/testify",
		"internal/records/disktrace":       module + "/internal/kafka/kafkacodec",
		"internal/misc":                    "fmt",
		"internal/simulation/vfs":          module + "/internal/nodes/powerfs",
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
		require.Len(t, importViolations(map[string][]string{pkg: {"fmt", imp}}), 1, "%s imports %s", pkg, imp)
	}
	require.Empty(t, importViolations(map[string][]string{
		"checker/order": {module + "/checker", module + "/checker/recorded"},
		"harness":       {module + "/checker", module + "/histories"},
		"workloads/log": {module + "/checker/judge", module + "/checker/order", module + "/harness"},
		"cmd/assay":     {module + "/cli"},
	}))
}

// The side tools are internal to cli, which the compiler enforces. Their libraries must not come
// back by another path.
func TestUsersTestsCompileNoCommandLine(t *testing.T) {
	deps := goList(t, "-deps", module+"/assaytest", module+"/systems", module+"/cluster")
	require.Contains(t, deps, []string{module + "/experiment"})
	for _, dep := range deps {
		for _, forbidden := range []string{module + "/cli", "github.com/prometheus", "github.com/spf13/cobra"} {
			require.False(t, isUnder(dep[0], forbidden), dep[0])
		}
	}
}
