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

// sources are the client programs and their lock files.
const sources = "clients"

// jvm starts the Java clients quickly.
var jvm = []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp"}

// installPrograms returns all clients that this machine can run. What is missing is said, and is a
// failure in CI.
func installPrograms(t *testing.T) []program {
	t.Helper()
	var all []program
	if jars, classes := installJava(t); classes != "" {
		all = javaPrograms(jars, classes)
	}
	script := func(name string) string { return filepath.Join(sources, "python", name+".py") }
	if needs(t, "clients from PyPI", "python3", "-m", "pip", "--version") {
		path := cached(t, "python", []string{"python/requirements.txt"}, func(dir string) {
			run(t, "python3", "-m", "pip", "install", "-q", "--disable-pip-version-check", "--root-user-action=ignore", "--target", dir, "-r", filepath.Join(sources, "python/requirements.txt"))
		})
		for name, file := range map[string]string{"confluent-kafka": "confluent", "kafka-python": "kafkapython", "aiokafka": "aio"} {
			all = append(all, program{name: name, args: []string{"python3", script(file)}, env: []string{"PYTHONPATH=" + path}})
		}
	}
	if needs(t, "Debian's confluent-kafka (apt-get install python3-confluent-kafka)", debianPython, "-c", "import confluent_kafka") {
		all = append(all, program{name: "confluent-kafka of Debian", args: []string{debianPython, script("confluent")}})
	}
	if needs(t, "kcat (apt-get install kcat)", "kcat", "-V") {
		all = append(all, program{name: "kcat", args: []string{debianPython, script("kcat")}})
	}
	if modules := installKafkaJS(t); modules != "" {
		all = append(all, program{name: "kafkajs", args: []string{"node", filepath.Join(sources, "javascript/kafkajs.js")}, env: []string{modules}})
	}
	all = append(all, buildGo(t)...)
	all = slices.DeleteFunc(all, func(p program) bool { return !regexp.MustCompile(*only).MatchString(p.name) })
	slices.SortFunc(all, func(a, b program) int { return strings.Compare(strings.ToLower(a.name), strings.ToLower(b.name)) })
	return all
}

func javaPrograms(jars, classes string) []program {
	path := classes + ":" + filepath.Join(jars, "*")
	return []program{
		{name: javaName, args: append(slices.Clone(jvm), path, "Client")},
		{name: toolsName, args: append(slices.Clone(jvm), path, "Tools")},
	}
}

// installKafkaJS returns the variable by which Node.js finds kafkajs; "" without Node.js.
func installKafkaJS(t *testing.T) string {
	t.Helper()
	if !needs(t, "kafkajs (Node.js with npm)", "npm", "--version") {
		return ""
	}
	path := cached(t, "javascript", []string{"javascript/package.json", "javascript/package-lock.json"}, func(dir string) {
		for _, name := range []string{"package.json", "package-lock.json"} {
			text, err := os.ReadFile(filepath.Join(sources, "javascript", name))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o644))
		}
		run(t, "npm", "ci", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund")
	})
	return "NODE_PATH=" + filepath.Join(path, "node_modules")
}

// debianPython is the interpreter that has Debian's packages, where another one may be the first in
// PATH.
const debianPython = "/usr/bin/python3"

// installJava returns the folders of Kafka's jars and of Java's programs; none without Java.
func installJava(t *testing.T) (jars, classes string) {
	t.Helper()
	if !needs(t, "Apache's Java client, Kafka's tools and Kafka itself (Java 17 with Maven)", "mvn", "--version") {
		return "", ""
	}
	return buildJava(t, "java")
}

// buildJava fetches the dependencies of a Maven project under sources, and compiles its classes.
func buildJava(t *testing.T, project string) (jars, classes string) {
	t.Helper()
	pom := project + "/pom.xml"
	jars = cached(t, "kafka", []string{pom}, func(dir string) {
		run(t, "mvn", "-q", "-B", "-f", filepath.Join(sources, pom), "dependency:copy-dependencies",
			"-DincludeScope=runtime", "-DoutputDirectory="+dir)
	})
	code, err := filepath.Glob(filepath.Join(sources, project, "*.java"))
	require.NoError(t, err)
	files := []string{pom}
	for _, file := range code {
		files = append(files, project+"/"+filepath.Base(file))
	}
	return jars, cached(t, project, files, func(dir string) {
		run(t, "javac", append([]string{"-nowarn", "-cp", filepath.Join(jars, "*"), "-d", dir}, code...)...)
	})
}

// buildGo builds the clients in Go. Those that are not of the versions in go.mod have module files
// of their own. Optimising them would take much longer than they compute.
func buildGo(t *testing.T) []program {
	t.Helper()
	dir := t.TempDir()
	var all []program
	for _, p := range []struct{ name, source, versions string }{
		{"franz-go", "franz", "newest"}, {"franz-go 1.18", "franz", "franz-1.18"}, {"sarama", "sarama", "newest"}, {"kafka-go", "kafkago", "newest"},
	} {
		file := filepath.Join(dir, p.source+p.versions)
		run(t, "go", "build", "-modfile="+filepath.Join(sources, p.versions+".mod"), "-tags="+strings.ReplaceAll(p.versions, "-", ""),
			"-gcflags=github.com/...=-N -l -dwarf=false", "-ldflags=-s -w", "-o", file, "./"+filepath.Join(sources, p.source))
		all = append(all, program{name: p.name, args: []string{file}})
	}
	return all
}

// needs says whether a command works here. If not, what cannot be tested is said, and fails in CI.
func needs(t *testing.T, what string, command ...string) bool {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		why := fmt.Sprintf("NOT TESTED: %s: %s: %v %s", what, strings.Join(command, " "), err, out)
		require.Empty(t, os.Getenv("CI"), why)
		fmt.Fprintln(os.Stderr, why)
	}
	return err == nil
}

// cached returns a folder of the user that install has filled, once for each content of the files.
func cached(t *testing.T, name string, files []string, install func(dir string)) string {
	t.Helper()
	base, err := os.UserCacheDir()
	if err != nil { // a user without a home
		base, err = filepath.Abs(filepath.Join("..", "..", "bin"))
		require.NoError(t, err)
	}
	hash := sha256.New()
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(sources, file))
		require.NoError(t, err)
		hash.Write(text)
	}
	base = filepath.Join(base, "assay-clients")
	dir := filepath.Join(base, fmt.Sprintf("%s-%x", name, hash.Sum(nil)[:6]))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	require.NoError(t, os.MkdirAll(base, 0o755))
	fresh, err := os.MkdirTemp(base, name+"-*.part")
	require.NoError(t, err)
	defer func() { _ = os.RemoveAll(fresh) }()
	install(fresh)
	if err := os.Rename(fresh, dir); err != nil {
		require.DirExists(t, dir, "another test has installed it meanwhile, or not: %v", err)
	}
	return dir
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	require.NoError(t, err, "%s %s: %s", name, strings.Join(args, " "), out)
}
