package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// clientsDir contains the client programs and their lock files.
const clientsDir = "clients"

// javaCommand starts a JVM tuned for fast startup. The class path must follow it.
var javaCommand = []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp"}

// installPrograms installs and returns all client programs that this machine can run. A missing
// client is reported, and fails the test in CI.
func installPrograms(t *testing.T) []program {
	t.Helper()
	var all []program
	if jars, classes := installJava(t); classes != "" {
		all = javaPrograms(jars, classes)
	}
	script := func(name string) string { return filepath.Join(clientsDir, "python", name+".py") }
	if checkDependency(t, "clients from PyPI", "python3", "-m", "pip", "--version") {
		path := installCached(t, "python", []string{"python/requirements.txt"}, func(dir string) {
			mustRun(t, "python3", "-m", "pip", "install", "-q", "--disable-pip-version-check", "--root-user-action=ignore", "--target", dir, "-r", filepath.Join(clientsDir, "python/requirements.txt"))
		})
		for name, file := range map[string]string{"confluent-kafka": "confluent", "kafka-python": "kafkapython", "aiokafka": "aio"} {
			all = append(all, program{name: name, args: []string{"python3", script(file)}, env: []string{"PYTHONPATH=" + path}})
		}
	}
	if checkDependency(t, "Debian's confluent-kafka (apt-get install python3-confluent-kafka)", debianPython, "-c", "import confluent_kafka") {
		all = append(all, program{name: "confluent-kafka of Debian", args: []string{debianPython, script("confluent")}})
	}
	if checkDependency(t, "kcat (apt-get install kcat)", "kcat", "-V") {
		all = append(all, program{name: "kcat", args: []string{debianPython, script("kcat")}})
	}
	if modules := installKafkaJS(t); modules != "" {
		all = append(all, program{name: "kafkajs", args: []string{"node", filepath.Join(clientsDir, "javascript/kafkajs.js")}, env: []string{modules}})
	}
	all = append(all, buildGoClients(t)...)
	all = slices.DeleteFunc(all, func(p program) bool { return !regexp.MustCompile(*clientFilter).MatchString(p.name) })
	slices.SortFunc(all, func(a, b program) int { return strings.Compare(strings.ToLower(a.name), strings.ToLower(b.name)) })
	return all
}

func javaPrograms(jars, classes string) []program {
	path := classes + ":" + filepath.Join(jars, "*")
	return []program{
		{name: javaName, args: append(slices.Clone(javaCommand), path, "Client")},
		{name: toolsName, args: append(slices.Clone(javaCommand), path, "Tools")},
	}
}

// installKafkaJS installs kafkajs and returns the NODE_PATH environment entry for it, or "" if
// Node.js is missing.
func installKafkaJS(t *testing.T) string {
	t.Helper()
	if !checkDependency(t, "kafkajs (Node.js with npm)", "npm", "--version") {
		return ""
	}
	path := installCached(t, "javascript", []string{"javascript/package.json", "javascript/package-lock.json"}, func(dir string) {
		for _, name := range []string{"package.json", "package-lock.json"} {
			text, err := os.ReadFile(filepath.Join(clientsDir, "javascript", name))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o644))
		}
		mustRun(t, "npm", "ci", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund")
	})
	return "NODE_PATH=" + filepath.Join(path, "node_modules")
}

// debianPython is the interpreter that sees Debian's packages. A different one may come first in
// PATH.
const debianPython = "/usr/bin/python3"

// installJava returns the directories of Kafka's jars and of the compiled Java client programs.
// Both are empty if Java is missing.
func installJava(t *testing.T) (jars, classes string) {
	t.Helper()
	if !checkDependency(t, "Apache's Java client, Kafka's tools and Kafka itself (Java 25 with Maven)", "mvn", "--version") {
		return "", ""
	}
	return buildJava(t, "java", "-nowarn")
}

// buildJava fetches the dependencies of a Maven project in clientsDir, and compiles its classes.
func buildJava(t *testing.T, project string, javacFlags ...string) (jars, classes string) {
	t.Helper()
	pom := project + "/pom.xml"
	jars = installCached(t, "kafka", []string{pom}, func(dir string) {
		mustRun(t, "mvn", "-q", "-B", "-f", filepath.Join(clientsDir, pom), "dependency:copy-dependencies",
			"-DincludeScope=runtime", "-DoutputDirectory="+dir)
	})
	code, err := filepath.Glob(filepath.Join(clientsDir, project, "*.java"))
	require.NoError(t, err)
	files := []string{pom}
	for _, file := range code {
		files = append(files, project+"/"+filepath.Base(file))
	}
	return jars, installCached(t, project, files, func(dir string) {
		mustRun(t, "javac", slices.Concat(javacFlags, []string{"-cp", filepath.Join(jars, "*"), "-d", dir}, code)...)
	})
}

// buildGoClients builds the Go client programs. Library versions that differ from go.mod have
// separate module files. Compiler optimization is off, because it would cost far more time than it
// saves.
func buildGoClients(t *testing.T) []program {
	t.Helper()
	dir := t.TempDir()
	var all []program
	for _, p := range []struct{ name, source, versions string }{
		{"franz-go", "franz", "newest"}, {"franz-go 1.18", "franz", "franz-1.18"}, {"sarama", "sarama", "newest"}, {"kafka-go", "kafkago", "newest"},
	} {
		file := filepath.Join(dir, p.source+p.versions)
		mustRun(t, "env", "GOWORK=off", "go", "build", // a workspace does not allow -modfile
			"-modfile="+filepath.Join(clientsDir, p.versions+".mod"), "-tags="+strings.ReplaceAll(p.versions, "-", ""),
			"-gcflags=github.com/...=-N -l -dwarf=false", "-ldflags=-s -w", "-o", file, "./"+filepath.Join(clientsDir, p.source))
		all = append(all, program{name: p.name, args: []string{file}})
	}
	return all
}

// checkDependency reports whether a command succeeds on this machine. If not, it prints that the
// feature is untested, or fails the test in CI.
func checkDependency(t *testing.T, feature string, command ...string) bool {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		notice := fmt.Sprintf("NOT TESTED: %s: %s: %v %s", feature, strings.Join(command, " "), err, out)
		require.Empty(t, os.Getenv("CI"), notice)
		fmt.Fprintln(os.Stderr, notice)
	}
	return err == nil
}

// installCached returns a directory in the user's cache that install has populated. The cache key
// is a hash of the given files.
func installCached(t *testing.T, name string, files []string, install func(dir string)) string {
	t.Helper()
	base, err := os.UserCacheDir()
	if err != nil { // the user has no home directory
		base, err = filepath.Abs(filepath.Join("..", "..", "bin"))
		require.NoError(t, err)
	}
	hash := sha256.New()
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(clientsDir, file))
		require.NoError(t, err)
		hash.Write(text)
	}
	base = filepath.Join(base, "assay-clients")
	dir := filepath.Join(base, fmt.Sprintf("%s-%x", name, hash.Sum(nil)[:6]))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	require.NoError(t, os.MkdirAll(base, 0o755))
	tempDir, err := os.MkdirTemp(base, name+"-*.part")
	require.NoError(t, err)
	defer func() { _ = os.RemoveAll(tempDir) }()
	install(tempDir)
	if err := os.Rename(tempDir, dir); err != nil {
		require.DirExists(t, dir, "the rename failed, and no concurrent test installed the directory: %v", err)
	}
	return dir
}

func mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	require.NoError(t, err, "%s %s: %s", name, strings.Join(args, " "), out)
}
