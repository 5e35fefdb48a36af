package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/internal/trials"
)

var update = flag.Bool("update", false, "regenerate the output that the manual quotes")

// The questions in two languages.
const (
	questions   = "../docs/questions.md"
	questionsZH = "../docs/questions.zh.md"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(b)
}

// TestManualExactly runs the commands whose output the manual quotes. They still print what the
// pages show, and what their text relies on.
func TestManualExactly(t *testing.T) {
	trials.ExactReplay(t, sim.Repeatable().Why)
	for _, c := range []struct {
		pages    []string // all have the same commands
		commands int      // at least
		seeds    int      // after a change of the broker, a seed may miss what it showed
	}{
		{[]string{"../README.md"}, 1, 1},
		{[]string{"../docs/running.md"}, 1, 5},
		{[]string{"../docs/runbook.md"}, 2, 5},
		{[]string{questions, questionsZH}, 31, 5},
	} {
		t.Run(filepath.Base(c.pages[0]), func(t *testing.T) {
			if c.pages[0] != "../README.md" {
				trials.Integration(t, "runs every command of a page")
			}
			all := shownIn(readPage(t, c.pages[0]))
			require.GreaterOrEqual(t, len(all), c.commands)
			t.Cleanup(func() { // when the parallel tests are done
				if *update && !t.Failed() {
					rewrite(t, all, c.pages...)
				}
			})
			runShown(t, all, c.seeds)
		})
	}
}

// runShown runs each experiment of a page in a parallel test, with up to so many seeds.
func runShown(t *testing.T, all []shown, seeds int) {
	runs := make(map[string][]*shown)
	for i := range all {
		runs[all[i].run] = append(runs[all[i].run], &all[i])
	}
	for run, about := range runs {
		t.Run(run, func(t *testing.T) {
			t.Parallel()
			for try := 1; ; try++ {
				err := printed(t, run, about)
				if err == nil {
					return
				}
				require.False(t, try == seeds || *update || !strings.Contains(run, "--seed"), "%v", err)
				run = strings.Join(nextSeed(t, strings.Fields(run)), " ")
			}
		})
	}
}

// rewrite writes the outputs into pages.
func rewrite(t *testing.T, all []shown, pages ...string) {
	t.Helper()
	var outputs []string
	for i := range all {
		outputs = append(outputs, all[i].output)
	}
	for _, name := range pages {
		require.NoError(t, os.WriteFile(name, []byte(showAnew(readPage(t, name), outputs)), 0o644))
	}
}

// printed runs a command and those about its run, and compares what they print with what the page
// shows. With -update, the page is to show that.
func printed(t *testing.T, run string, about []*shown) error {
	t.Helper()
	store := t.TempDir()
	made, outputs := execute(t, run, store), make(map[string]string)
	for _, s := range about {
		output := made // of another seed, maybe
		if s.command != s.run {
			if outputs[s.command] == "" {
				kept, err := filepath.Glob(filepath.Join(store, "*"))
				require.NoError(t, err)
				require.Len(t, kept, 1, "%s keeps no run", run)
				outputs[s.command] = execute(t, strings.Replace(s.command, "RUN", kept[0], 1), "")
			}
			output = outputs[s.command]
		}
		got, err := s.compare(output, *update || strings.HasPrefix(run, "assay bench"))
		if err != nil {
			return err
		}
		if *update {
			s.output = got
		}
	}
	return nil
}

// execute returns what a command prints. Its exit code is the one that it prints, or 0.
func execute(t *testing.T, command, store string) string {
	t.Helper()
	args := strings.Fields(command)[1:]
	if args[0] == "run" || args[0] == "compare" {
		args = append(args, "--store", store)
	}
	r := runCLI(t, args...)
	want := "0"
	if m := regexp.MustCompile(`\(exit (\d)\)`).FindStringSubmatch(r.stdout); m != nil {
		want = m[1]
	}
	require.Equal(t, want, fmt.Sprint(r.code), "%s\n%s", command, r.stdout+r.stderr)
	require.Contains(t, []int{0, 4}, r.code, "%s\n%s", command, r.stdout+r.stderr)
	return r.stdout
}

// TestQuestionsInTwoLanguages: each question is in both pages, with the same commands and outputs,
// at the same place. M1 to M9 are about how the modes work, Q1 to Q30 about what follows from that.
func TestQuestionsInTwoLanguages(t *testing.T) {
	page, zh := readPage(t, questions), readPage(t, questionsZH)
	require.Equal(t, shownIn(page), shownIn(zh))
	ids := func(page string) (all []string) {
		for _, m := range regexp.MustCompile(`<a id="([mq]\d+[ab]?)"></a>`).FindAllStringSubmatch(page, -1) {
			all = append(all, m[1])
		}
		return all
	}
	require.Equal(t, ids(page), ids(zh))
	var want []string
	for i := range 9 {
		want = append(want, fmt.Sprint("m", i+1))
	}
	for i := range 30 {
		want = append(want, fmt.Sprint("q", i+1))
	}
	want = slices.DeleteFunc(want, func(id string) bool { return id == "q19" || id == "q29" }) // they have two parts
	require.ElementsMatch(t, append(want, "q19a", "q19b", "q29a", "q29b"), ids(page))
}
