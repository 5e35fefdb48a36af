package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
)

var update = flag.Bool("update", false, "regenerate the output that the manual quotes")

// The English and Chinese versions of the questions page.
const (
	questionsPage   = "../examples/questions.md"
	questionsPageZH = "../examples/questions.zh.md"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(b)
}

// TestManualExactly runs the commands that the manual quotes, and checks that their output still
// matches the quoted output.
func TestManualExactly(t *testing.T) {
	trials.ExactReplay(t, sim.Repeatable().Why)
	for _, c := range []struct {
		pages       []string // translations of one page, with the same commands
		minCommands int
		maxSeeds    int // after a broker change, the documented seed may no longer reproduce the result
	}{
		{[]string{"../README.md"}, 1, 1},
		{[]string{"../docs/broker.md"}, 1, 5},
		{[]string{questionsPage, questionsPageZH}, 31, 5},
	} {
		t.Run(filepath.Base(c.pages[0]), func(t *testing.T) {
			if c.pages[0] != "../README.md" {
				trials.Integration(t, "runs every command of a page")
			}
			all := parseExamples(readPage(t, c.pages[0]))
			require.GreaterOrEqual(t, len(all), c.minCommands)
			t.Cleanup(func() { // when the parallel tests are done
				if *update && !t.Failed() {
					updatePages(t, all, c.pages...)
				}
			})
			runExamples(t, all, c.maxSeeds)
		})
	}
}

// runExamples verifies each run of a page in a parallel subtest, trying up to maxSeeds consecutive
// seeds.
func runExamples(t *testing.T, all []manualExample, maxSeeds int) {
	runs := make(map[string][]*manualExample)
	for i := range all {
		runs[all[i].run] = append(runs[all[i].run], &all[i])
	}
	for run, examples := range runs {
		t.Run(run, func(t *testing.T) {
			t.Parallel()
			for attempt := 1; ; attempt++ {
				err := verifyExamples(t, run, examples)
				if err == nil {
					return
				}
				require.False(t, attempt == maxSeeds || *update || !strings.Contains(run, "--seed"), "%v", err)
				run = strings.Join(withNextSeed(t, strings.Fields(run)), " ")
			}
		})
	}
}

// updatePages replaces the quoted outputs in the given pages.
func updatePages(t *testing.T, all []manualExample, pages ...string) {
	t.Helper()
	var outputs []string
	for i := range all {
		outputs = append(outputs, all[i].output)
	}
	for _, name := range pages {
		require.NoError(t, os.WriteFile(name, []byte(replaceOutputs(readPage(t, name), outputs)), 0o644))
	}
}

// verifyExamples executes a run and the commands that inspect it, and compares their output with
// the quoted output. With -update, it stores the actual output in the examples.
func verifyExamples(t *testing.T, run string, examples []*manualExample) error {
	t.Helper()
	store := t.TempDir()
	runOutput, outputs := runExampleCommand(t, run, store), make(map[string]string)
	for _, example := range examples {
		output := runOutput // possibly from a later seed than the documented one
		if example.command != example.run {
			if outputs[example.command] == "" {
				runDirs, err := filepath.Glob(filepath.Join(store, "*"))
				require.NoError(t, err)
				require.Len(t, runDirs, 1, "%s saved no run", run)
				outputs[example.command] = runExampleCommand(t, strings.Replace(example.command, "RUN", runDirs[0], 1), "")
			}
			output = outputs[example.command]
		}
		isBenchmark := strings.HasPrefix(run, "assay bench") // its figures depend on the machine
		got, err := example.compare(output, *update || isBenchmark)
		if err != nil {
			return err
		}
		if *update && !isBenchmark {
			example.output = got
		}
	}
	return nil
}

// runExampleCommand runs a command and returns its standard output. The exit code must match the
// one in the output, or be 0 if the output has none. `assay show` only quotes that of its run.
func runExampleCommand(t *testing.T, command, store string) string {
	t.Helper()
	args := strings.Fields(command)[1:]
	if args[0] == "run" || args[0] == "compare" {
		args = append(args, "--store", store)
	}
	r := runCLI(t, args...)
	want := "0"
	if m := regexp.MustCompile(`\(exit (\d)\)`).FindStringSubmatch(r.stdout); m != nil && args[0] != "show" {
		want = m[1]
	}
	require.Equal(t, want, fmt.Sprint(r.code), "%s\n%s", command, r.stdout+r.stderr)
	require.Contains(t, []int{0, 4}, r.code, "%s\n%s", command, r.stdout+r.stderr)
	return r.stdout
}

// Both pages have as many questions, and the same commands and outputs in the same order.
func TestQuestionsTranslationIsInSync(t *testing.T) {
	page, zh := readPage(t, questionsPage), readPage(t, questionsPageZH)
	require.Equal(t, parseExamples(page), parseExamples(zh))
	require.Equal(t, strings.Count(page, "\n### "), strings.Count(zh, "\n### "))
}
