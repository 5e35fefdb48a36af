package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

var update = flag.Bool("update", false, "regenerate the example output in cli/explain_causes.yaml")

// causeExample matches an entry of cli/explain_causes.yaml, and captures its name, mutant, flags,
// seed and cause text.
var causeExample = regexp.MustCompile(`(?m)^([a-z-]+):\n(?:  .*\n|\n)*?(?:  mutant: (\S+)\n)?` +
	`  command: run (.*) --seed (\d+)\n  example: >-\n((?:    .*\n)+)`)

// normalizeCause removes the details of a cause text that vary between builds: numbers, node IDs,
// and wording that depends on the number of messages or timestamps.
func normalizeCause(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	text = regexp.MustCompile(`[\d.]*\d`).ReplaceAllString(text, "#")
	return strings.NewReplacer("from # s to # s", "at # s", ", # of them as follows", "").Replace(text)
}

// foldedBlock wraps text as the indented lines of a YAML block.
func foldedBlock(text string) string {
	out, line := "", "   "
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > 100 {
			out, line = out+line+"\n", "   "
		}
		line += " " + word
	}
	return out + line + "\n"
}

// runForCauses runs one seed and returns the reported causes.
func runForCauses(t *testing.T, binary, mutant, flags string, seed uint64) []judge.Cause {
	args := append([]string{"run", "--json", "--store", t.TempDir(), "--seed", strconv.FormatUint(seed, 10)}, strings.Fields(flags)...)
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Env = append(os.Environ(), mutantEnvVar+"="+mutant)
	out, _ := cmd.Output() // the exit code is the verdict
	var s judge.Summary
	require.NoError(t, json.Unmarshal(out, &s))
	require.Empty(t, s.Error)
	return s.Causes
}

// firstCause returns the first cause, or the zero value. Causes of transaction anomalies are listed
// after those of lost writes, so a transaction cause named want is returned regardless of its
// position.
func firstCause(all []judge.Cause, want string) judge.Cause {
	i := slices.IndexFunc(all, func(c judge.Cause) bool { return c.Name == want && len(c.Txns) > 0 })
	return append(all, judge.Cause{})[max(i, 0)]
}

func TestEveryCauseExampleIsRun(t *testing.T) {
	b, err := os.ReadFile(filepath.Join("..", "..", "cli", "explain_causes.yaml"))
	require.NoError(t, err)
	require.Len(t, causeExample.FindAll(b, -1), strings.Count(string(b), "  command: run "))
}

// testCauseExamples runs the examples of cli/explain_causes.yaml. One of ten seeds must produce the
// documented text.
func testCauseExamples(t *testing.T, root string, shared sharedBinary) {
	file := filepath.Join(root, "cli", "explain_causes.yaml")
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	page := string(b)
	for _, m := range causeExample.FindAllStringSubmatch(page, -1) {
		t.Run("causes/"+m[1], func(t *testing.T) {
			first, _ := strconv.ParseUint(m[4], 10, 64) // the regexp matches only digits
			var got []judge.Cause
			for _, seed := range seedRange(first, 10) {
				c := firstCause(runForCauses(t, shared.binary, m[2], m[3], seed), m[1])
				got = append(got, c)
				if c.Name == m[1] && *update {
					head, _, _ := strings.Cut(m[0], " --seed ")
					page = strings.Replace(page, m[0], fmt.Sprintf("%s --seed %d\n  example: >-\n%s", head, seed, foldedBlock(c.Text)), 1)
					require.NoError(t, os.WriteFile(file, []byte(page), 0o644))
					return
				}
				if c.Name == m[1] && normalizeCause(c.Text) == normalizeCause(m[5]) {
					return
				}
			}
			t.Fatalf("no seed produces the documented text (-update regenerates it): %+v", got)
		})
	}
}
