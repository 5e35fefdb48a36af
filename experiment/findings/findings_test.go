//go:build unix

package findings

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestBuiltInFindingsAreCompleteAndMeasured(t *testing.T) {
	all, err := All()
	require.NoError(t, err)
	for _, f := range all {
		require.True(t, strings.HasPrefix(f.Name, f.System()+"-"), f.Name)
		require.LessOrEqual(t, len(f.Title), 74, f.Name)
		require.True(t, strings.HasPrefix(f.Source, "https://") || f.Page != "", "%s needs a source or a page", f.Name)
		if f.Tried != "" {
			continue
		}
		require.NotEmpty(t, f.Why, f.Name)
		require.NotEmpty(t, f.Taught, f.Name)
		var reproduced, runs int
		_, err := fmt.Sscanf(f.Bad.Seen, "%d/%d", &reproduced, &runs)
		require.NoError(t, err, f.Name)
		require.GreaterOrEqual(t, 10*reproduced, 8*runs, f.Name)
		require.Regexp(t, `^0/[1-9]`, f.Fixed.Seen, f.Name)
	}
}

const customFinding = `title: Mine
kind: bug
run: --time 5s
plan: {strikes: [{fault: kill, at: 1s}]}
shows: [lost-write]
symptom: loss
bad: {target: sys@1.0.0}
fixed: {target: sys@1.0.1, run: --set a=b}
`

func writeFinding(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "mine.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

func TestPick(t *testing.T) {
	picked, err := Pick([]string{"NATS-6888", "nats-68*", writeFinding(t, "\ufeff"+strings.ReplaceAll(customFinding, "\n", "\r\n"))})
	require.NoError(t, err)
	require.Len(t, picked, 2)
	require.Equal(t, "mine", picked[1].Name)
	for selector, want := range map[string]string{
		"nats-1":                                 `unknown finding "nats-1" (want nats-`,
		"[":                                      `unknown finding "["`,
		"absent.yaml":                            "no such file",
		writeFinding(t, ""):                      "title is missing",
		writeFinding(t, customFinding+"show: a"): `line 9: unknown key "show"`,
		writeFinding(t, customFinding+"\tx"):     "line 9",
		writeFinding(t, strings.Repeat("#", maxFileBytes+1)):                     "exceeds the 64 KiB limit",
		writeFinding(t, strings.Replace(customFinding, "bug", "flaw", 1)):        `unknown kind "flaw"`,
		writeFinding(t, strings.Replace(customFinding, "lost-write", "lost", 1)): `unknown class "lost"`,
		writeFinding(t, strings.Replace(customFinding, "1.0.1", "1.0.0", 1)):     "give each a label",
	} {
		_, err := Pick([]string{selector})
		require.ErrorContains(t, err, want)
	}
}

// fakeAssayScript imitates `assay run --json`. The target's version selects which runs fail.
const fakeAssayScript = `#!/bin/sh
lost() { echo '{"run":"r","exit":'$1',"verdict":"'$3'","ops":{"ok":1},"faults":[{"name":"kill","nodes":["n1"],"at_ms":1200}],
	"anomalies":[{"class":"lost-write","count":8,"permitted":'$2',"explanation":"gone"}]}'; exit $1; }
phantom() { echo '{"run":"r","exit":3,"verdict":"invalid","ops":{"ok":1},"anomalies":['$1'{"class":"phantom"}]}'; exit 3; }
case ${6#*@} in
once) [ $4 != 1 ] || lost 3 false invalid ;;
late) [ $4 != 15 ] || lost 3 false invalid ;;
phantom) [ $4 != 2 ] || phantom ;;
mixed) [ $4 != 2 ] || phantom; lost 3 false invalid ;;
together) [ $4 != 2 ] || phantom; phantom '{"class":"lost-write"},' ;;
crash) [ $4 != 1 ] || phantom; exit 1 ;;
stops) [ $4 -le 10 ] || { echo '{"exit":2,"verdict":"unknown","unknown":["idle"]}'; exit 2; } ;;
always) lost 3 false invalid ;;
most) [ $4 = 4 ] || lost 3 false invalid ;;
half) [ $(($4 % 2)) = 1 ] || lost 3 false invalid ;;
permitted) lost 4 true permitted ;;
idle) echo '{"exit":2,"verdict":"unknown","unknown":["idle"]}'; exit 2 ;;
esac
echo '{"exit":0,"verdict":"valid","ops":{"ok":1}}'
`

func fakeOptions(t *testing.T) *Options {
	dir := t.TempDir()
	o := &Options{Program: filepath.Join(dir, "assay"), Seed: 1, Seeds: 10, Jobs: 2, Store: dir, Progress: func(string) {}}
	require.NoError(t, os.WriteFile(o.Program, []byte(fakeAssayScript), 0o755))
	o.Fetch = func(_ context.Context, target string) error {
		if target == "sys@absent" {
			return errors.New("cannot fetch it")
		}
		return nil
	}
	return o
}

func TestVerdicts(t *testing.T) {
	o := fakeOptions(t)
	for name, c := range map[string]struct {
		kind, seen, bad, fixed string
		exit, violations       int
	}{
		"an insignificant drop":                {KindBug, "8/10", "half", "never", judge.ExitValid, 0},
		"a significant drop":                   {KindBug, "10/10", "once", "never", judge.ExitInvalid, 0},
		"a drop from a precise rate":           {KindBug, "100/100", "half", "never", judge.ExitInvalid, 0},
		"an uncertain rate gets more runs":     {KindBug, "1/1", "late", "never", judge.ExitValid, 0},
		"it never reproduces":                  {KindBug, "1/1", "never", "never", judge.ExitInvalid, 0},
		"the extra runs are inconclusive":      {KindBug, "1/1", "stops", "never", judge.ExitUnknown, 0},
		"one reproduction on the fixed side":   {KindBug, "8/10", "always", "once", judge.ExitInvalid, 1},
		"another anomaly on the fixed side":    {KindBug, "8/10", "always", "phantom", judge.ExitInvalid, 1},
		"another anomaly on the bad side":      {KindBug, "8/10", "mixed", "never", judge.ExitInvalid, 1},
		"another symptom of the bug":           {KindBug, "8/10", "together", "never", judge.ExitValid, 0},
		"a setting explains no violation":      {KindSetting, "8/10", "half", "never", judge.ExitInvalid, 5},
		"a violation before an error":          {KindBug, "8/10", "always", "crash", judge.ExitInvalid, 1},
		"a violation and an inconclusive side": {KindBug, "8/10", "idle", "phantom", judge.ExitInvalid, 1},
	} {
		f, err := parse("mine", []byte(customFinding))
		require.NoError(t, err)
		f.Kind, f.Bad.Seen, f.Bad.Target, f.Fixed.Target = c.kind, c.seen, "sys@"+c.bad, "sys@"+c.fixed
		r := f.Measure(t.Context(), o)
		require.Equal(t, c.exit, r.Exit, "%s: %s", name, r.Why)
		require.Len(t, r.Violations, c.violations, name)
	}
}

func TestOtherKnownFindingsAreListed(t *testing.T) {
	o := fakeOptions(t)
	o.Seeds = 2
	for name, c := range map[string]struct {
		bad, fixed, resembles string
		exit, known, unknown  int
	}{
		"on both sides":                 {"mixed", "phantom", "other", judge.ExitValid, 2, 0},
		"no signature matches":          {"mixed", "phantom", "", judge.ExitInvalid, 0, 2},
		"the fixed side has this bug":   {"always", "phantom", "mine other", judge.ExitInvalid, 0, 1},
		"the sides no longer differ":    {"always", "always", "other", judge.ExitInvalid, 2, 0},
		"only the other bug reproduces": {"phantom", "never", "other", judge.ExitInvalid, 1, 0},
	} {
		f, err := parse("mine", []byte(customFinding))
		require.NoError(t, err)
		f.Bad.Target, f.Fixed.Target = "sys@"+c.bad, "sys@"+c.fixed
		o.Recognize = func(string) []string { return strings.Fields(c.resembles) }
		r := f.Measure(t.Context(), o)
		require.Equal(t, c.exit, r.Exit, "%s: %s", name, r.Why)
		require.Len(t, r.KnownViolations, c.known, name)
		require.Len(t, r.Violations, c.unknown, name)
	}
}

func TestClassOfABuiltInSignatureExcusesNoRun(t *testing.T) {
	o := fakeOptions(t)
	o.Seeds, o.Recognize = 2, func(string) []string { return nil }
	for name, want := range map[string]int{"mine": 0, "nats-6888": 1} {
		f, err := parse(name, []byte(customFinding))
		require.NoError(t, err)
		f.Bad.Target, f.Fixed.Target = "sys@mixed", "sys@never"
		f.Signatures = []Signature{{Class: "phantom", Workload: "another"}}
		require.Len(t, f.Measure(t.Context(), o).Violations, want, name)
	}
}

func TestExtraRunsEndAtTheFirstReproduction(t *testing.T) {
	o := fakeOptions(t)
	o.Seeds, o.Jobs = 2, 1
	f, err := parse("mine", []byte(customFinding))
	require.NoError(t, err)
	for bad, runs := range map[string]int{"once": 2, "late": 15} {
		f.Bad.Seen, f.Bad.Target = "1/1", "sys@"+bad
		r := f.Measure(t.Context(), o)
		require.Equal(t, runs, r.Bad.Conclusive(), bad)
		require.Equal(t, o.Seeds, r.Fixed.Conclusive(), bad)
	}
}

func TestMeasure(t *testing.T) {
	o := fakeOptions(t)
	dir := o.Store
	f, err := parse("mine", []byte(customFinding))
	require.NoError(t, err)
	measure := func(bad, fixed string) *Result {
		f.Bad.Target, f.Fixed.Target = "sys@"+bad, "sys@"+fixed
		return f.Measure(t.Context(), o)
	}
	r := measure("most", "never")
	require.Equal(t, judge.ExitValid, r.Exit, r.Why)
	require.Equal(t, "most: loss in 9 of 10; never: 0 of 10 (1 in 17,000 by chance)", r.Rates(f.Symptom))
	require.Equal(t, []string{"at 1.2 s: kill n1", "8 lost-write: gone"}, r.Story)
	require.Equal(t, judge.ExitInvalid, measure("always", "half").Exit)
	require.Equal(t, judge.ExitInvalid, measure("permitted", "never").Exit, "an allowed anomaly does not reproduce a bug")
	require.Equal(t, judge.ExitUnknown, measure("always", "idle").Exit)
	require.Equal(t, judge.ExitError, measure("always", "absent").Exit)
	f.Kind = KindSetting
	require.Equal(t, judge.ExitValid, measure("permitted", "never").Exit)
	o.Side = SideFixed
	require.Equal(t, "never: loss in 0 of 10", measure("absent", "never").Rates(f.Symptom))
	o.Side, o.Seeds, o.Jobs = SideBad, 1, 1
	require.Equal(t, "half: loss in 1 of 2", measure("half", "absent").Rates(f.Symptom))

	side, err := f.Series(SideFixed, o)
	require.NoError(t, err)
	plan := filepath.Join(dir, "plans", "mine-fixed.yaml")
	require.Equal(t, []string{"--target", "sys@absent", "--store", dir, "--time", "5s", "--set", "a=b", "--plan", plan}, side.Flags)
	text, err := os.ReadFile(plan)
	require.NoError(t, err)
	require.Equal(t, "strikes: [{fault: kill, at: 1s}]\n", string(text))
}

func TestPickRejectsDifferentFindingsWithSameName(t *testing.T) {
	var files []string
	for _, title := range []string{"one", "two"} {
		files = append(files, filepath.Join(t.TempDir(), "mine.YAML"))
		require.NoError(t, os.WriteFile(files[len(files)-1], []byte("{title: "+title+", kind: bug, bad: {target: nats}, tried: all}"), 0o644))
	}
	picked, err := Pick([]string{files[0], files[0]})
	require.NoError(t, err)
	require.Len(t, picked, 1)
	_, err = Pick(files)
	require.ErrorContains(t, err, "two different findings are called mine")
}

func TestSignatureWithABadPatternIsRejected(t *testing.T) {
	for _, key := range []string{"dropped", "unlinked"} {
		_, err := parse("mine", []byte(customFinding+"\nsignatures: [{class: stall, "+key+": '['}]\n"))
		require.ErrorContains(t, err, key+` "[": syntax error in pattern`)
	}
}

func TestSignatureWithAnUnknownStepIsRejected(t *testing.T) {
	_, err := parse("mine", []byte(customFinding+"\nsignatures: [{class: stall, needs: [crush]}]\n"))
	require.ErrorContains(t, err, `unknown step "crush"`)
}

func TestSignatureWithABadLineBeforeAnAckIsRejected(t *testing.T) {
	for keys, want := range map[string]string{
		"not_followed_by: done": "not_followed_by needs log_before_ack",
		"log_before_ack: '['":   "log_before_ack: error parsing regexp",
	} {
		_, err := parse("mine", []byte(customFinding+"\nsignatures: [{class: stall, "+keys+"}]\n"))
		require.ErrorContains(t, err, want)
	}
}

func TestBuiltInSignaturesNeedEvidenceOfTheirMechanism(t *testing.T) {
	all, err := All()
	require.NoError(t, err)
	for _, f := range all {
		for _, s := range f.Signatures {
			hasRecord := s.Log+s.LogDuring+s.LogBeforeAck+s.RecentLog+s.LastLog+s.Dropped+s.Unlinked != "" || len(s.Needs) > 0 || s.TruncatedTail
			quotesPanic := len(s.Detail) == 1 && strings.HasPrefix(s.Detail[0], "no-panic: ")
			citesRequest := s.Cause == "late-request" // that cause needs the delayed request in the history
			require.True(t, hasRecord || quotesPanic || citesRequest, "%s: %+v", f.Name, s)
		}
	}
}
