package models_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/histories/jepsen"
)

// externalData returns the directory that an environment variable names, or skips the test. The
// test data of other tools has other licences, so it is not in the repository.
func externalData(t *testing.T, variable string) string {
	t.Helper()
	dir := os.Getenv(variable)
	if dir == "" {
		t.Skipf("NOT TESTED: other tools' histories, because %s is not set (see CONTRIBUTING.md)", variable)
	}
	require.DirExists(t, dir, variable)
	return dir
}

func checkPath(t *testing.T, path, model string) (*models.Result, error) {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	h, err := jepsen.Read(data, nil)
	require.NoError(t, err, path)
	isFromKnossos := strings.Contains(filepath.ToSlash(path), "/knossos/") // its verdicts ignore reads of nil
	return models.Check(t.Context(), h, models.Options{Model: model, IgnoreNilReads: isFromKnossos})
}

// observesNothing reports whether a history passes in the other tool only because nothing in it can be
// checked: no op succeeded, a counter was never read, or a bank was read once.
func observesNothing(path string) bool {
	return slices.Contains([]string{
		"mongodb-v0-ack-rollback-.edn", "mongodb-v0-ack-rollback-9.edn", "mongodb-v0-ack-rollback-10.edn",
		"mongodb-v0-ack-rollback-11.edn", "counter.edn", "counter.json", "bank-neg.edn",
	}, filepath.Base(path))
}

func verdictOf(good bool) checker.Verdict {
	if good {
		return checker.Valid
	}
	return checker.Invalid
}

// assertVerdicts requires that n files match a pattern, and checks the verdict of each.
func assertVerdicts(t *testing.T, pattern string, n int, model string, good bool) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.Len(t, files, n, pattern)
	for _, file := range files {
		res, err := checkPath(t, file, model)
		require.NoError(t, err, file)
		want := verdictOf(good)
		if observesNothing(file) {
			want = checker.Unknown
		}
		assert.Equal(t, want, res.Verdict(), "%s: %+v", file, res)
	}
}

func TestKnownVerdicts(t *testing.T) {
	dir := externalData(t, "ASSAY_GROUNDTRUTH")
	for _, c := range []struct {
		pattern string
		n       int
		model   string // empty: it is inferred
		good    bool
	}{
		{"knossos/cas-register/good/*", 113, "cas-register", true},
		{"knossos/cas-register/bad/*.edn", 7, "", false},
		{"knossos/mutex/bad/etcd.edn", 1, "", false},
		{"knossos/multi-register/good/*", 1, "", true},
		{"elle-cli/knossos/cas-register/good/*.json", 1, "", true},
		{"elle-cli/knossos/mutex/bad/*.json", 1, "", false},
		{"elle-cli/jepsen/counter.*", 2, "counter", true},
		{"elle-cli/jepsen/set.edn", 1, "", true},
		{"elle-cli/jepsen/set_full.*", 2, "set-full", false},
		{"elle-cli/jepsen/bank.*", 2, "", true},
		{"elle-cli/jepsen/bank-neg.edn", 1, "", true},
		{"elle-cli/jepsen/bank-negative-balances.json", 1, "", false},
		{"elle-cli/jepsen/bank-tidb.edn", 1, "", false},
	} {
		assertVerdicts(t, filepath.Join(dir, c.pattern), c.n, c.model, c.good)
	}
	for _, pattern := range []string{
		"elle/huge-scc.edn", "elle/paper-example.edn", "elle/si-without-g-single.edn",
		"elle-cli/elle/*", "elle-cli/jepsen/long-fork.edn",
	} {
		files, _ := filepath.Glob(filepath.Join(dir, pattern))
		require.NotEmpty(t, files)
		for _, file := range files {
			_, err := checkPath(t, file, "")
			require.ErrorContains(t, err, "assay does not check transactions", file)
		}
	}
}

// Each line of checker_cases.jsonl is a case from Jepsen's checker tests, converted to JSON.
func TestJepsenCheckerCases(t *testing.T) {
	data, err := os.ReadFile(filepath.Join(externalData(t, "ASSAY_JEPSEN_CASES"), "checker_cases.jsonl"))
	require.NoError(t, err)
	n := 0
	for line := range strings.Lines(string(data)) {
		var c struct {
			Case    string
			Query   string
			Expect  any
			History json.RawMessage
		}
		require.NoError(t, json.Unmarshal([]byte(line), &c))
		model := strings.FieldsFunc(c.Query, func(r rune) bool { return strings.ContainsRune(": .", r) })[1]
		h, err := jepsen.Read(c.History, nil)
		require.NoError(t, err, line)
		res, err := models.Check(t.Context(), h, models.Options{Model: model})
		require.NoError(t, err, line)
		if results, ok := c.Expect.(map[string]any); ok {
			c.Expect = results["valid?"]
			for name, class := range map[string]checker.Class{"lost-count": checker.LostWrite, "unexpected-count": checker.Phantom} {
				if want, ok := results[name]; ok {
					assert.EqualValues(t, want, countOf(res, class), "%s of %s", name, line)
				}
			}
		}
		if c.Case == "empty" || strings.HasSuffix(c.Case, "but no dequeue") { // Jepsen passes these, which observe nothing
			c.Expect = "unknown"
		}
		assert.Equal(t, map[any]checker.Verdict{true: checker.Valid, false: checker.Invalid, "unknown": checker.Unknown}[c.Expect], res.Verdict(), line)
		n++
	}
	require.Equal(t, 32, n)
}

func countOf(res *models.Result, class checker.Class) (n int) {
	for _, a := range res.Anomalies {
		if a.Class == class {
			n += a.Count
		}
	}
	return n
}

// The verdicts are those of Porcupine's own tests. Its module has the files.
func TestPorcupineTestData(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/anishathalye/porcupine").Output()
	require.NoError(t, err)
	dir := filepath.Join(strings.TrimSpace(string(out)), "test_data")
	good := []int{2, 5, 7, 18, 25, 31, 38, 45, 48, 49, 51, 53, 56, 67, 75, 76, 80, 87, 92, 98, 100, 101, 102}
	for i := range 103 {
		if i != 95 { // empty: the cluster did not start
			assertVerdicts(t, filepath.Join(dir, "jepsen", fmt.Sprintf("etcd_%03d.log", i)), 1, "", slices.Contains(good, i))
		}
	}
	assertVerdicts(t, filepath.Join(dir, "kv", "*-ok.txt"), 3, "", true)
	assertVerdicts(t, filepath.Join(dir, "kv", "*-bad.txt"), 3, "", false)
}
