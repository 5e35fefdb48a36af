package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/testing/trials"
)

// nightlyCommand returns the command for a small nightly run: 16 matrix parts and 8 batches of
// seeds.
func nightlyCommand(ctx context.Context, bin, dir string, args ...string) *exec.Cmd {
	args = append([]string{"--bin", bin, "--out", filepath.Join(dir, "out"), "--past", filepath.Join(dir, "past.json"), "--seeds", strconv.Itoa(8 * seedsPerHunt), "--seed", "1000"}, args...)
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "night"), args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), envJournal+"="+filepath.Join(dir, "journal"), "PATH=") // no Docker, no git
	return cmd
}

// runToExit runs a command, logs its output and returns its exit code.
func runToExit(t *testing.T, cmd *exec.Cmd) int {
	t.Helper()
	out, err := cmd.CombinedOutput()
	require.NotNil(t, cmd.ProcessState, err)
	t.Logf("%s\n%s", cmd.ProcessState, out)
	return cmd.ProcessState.ExitCode()
}

func recordedCalls(t *testing.T, dir string) []string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "journal"))
	require.NoError(t, err)
	return strings.Fields(string(b))
}

// The linux matrix is skipped only if the machine does not support that environment, and not if the
// probe run fails for another reason.
func TestMatrixInLinux(t *testing.T) {
	trials.Integration(t, "starts many processes")
	const skipNotice = "- matrix in linux: 16 of 16 parts (--env linux: there is no /dev/fuse)\n"
	for probeOutput, wantRun := range map[string]bool{
		"": false, `{"exit":0}`: true, `{"exit":1,"error":"--env linux: no reason code"}`: true,
		`{"exit":1,"reasons":["unsupported"],"error":"--env linux: a node ended","run":"runs/1"}`: true, "panic": true,
	} {
		dir := t.TempDir()
		cmd := nightlyCommand(t.Context(), fakeBinaries(t), dir)
		cmd.Env = append(cmd.Env, envLinuxProbe+"="+probeOutput)
		require.Equal(t, 0, runToExit(t, cmd))
		page, err := os.ReadFile(filepath.Join(dir, "out", "summary.md"))
		require.NoError(t, err)
		require.Equal(t, wantRun, slices.Contains(recordedCalls(t, dir), "matrix-linux-16"), probeOutput)
		require.Equal(t, !wantRun, strings.Contains(string(page), skipNotice), probeOutput)
	}
}

// After a kill at any point, --resume completes the nightly run. Finished results are kept, and
// only the interrupted command runs twice.
func TestResumeAfterKill(t *testing.T) {
	trials.Integration(t, "starts many processes")
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	bin, referenceDir := fakeBinaries(t), t.TempDir()
	require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, referenceDir)))
	want := recordedCalls(t, referenceDir)
	require.Len(t, want, 24)
	for _, kill := range []string{"before 1", "after 2", "before 17", "after 24"} {
		t.Run(kill, func(t *testing.T) {
			dir := t.TempDir()
			killed := nightlyCommand(ctx, bin, dir)
			killed.Env = append(killed.Env, envKillAt+"="+kill)
			require.Equal(t, -1, runToExit(t, killed))
			callsBeforeKill := recordedCalls(t, dir)
			_, callNumber, _ := strings.Cut(kill, " ")
			require.Equal(t, callNumber, strconv.Itoa(len(callsBeforeKill)))
			require.NoFileExists(t, filepath.Join(dir, "out", "summary.md"))

			require.Equal(t, 1, runToExit(t, nightlyCommand(ctx, bin, dir)), "a restart without --resume must be rejected")
			require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, dir, "--resume")))
			require.Equal(t, want, slices.Concat(callsBeforeKill[:len(callsBeforeKill)-1], recordedCalls(t, dir)[len(callsBeforeKill):]))
			require.Equal(t, storedOutcomes(t, referenceDir), storedOutcomes(t, dir))

			require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, dir, "--resume")), "resuming a finished run must do nothing")
			require.Len(t, recordedCalls(t, dir), len(want)+1)
		})
	}
}

// After SIGTERM, a nightly run reports its partial results, and does not pass.
func TestInterruptedNightlyRunIsInconclusive(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	bin, dir := fakeBinaries(t), t.TempDir()
	cmd := nightlyCommand(ctx, bin, dir)
	cmd.Env = append(cmd.Env, envKillAt+"=asks 18")
	require.Equal(t, 2, runToExit(t, cmd))
	require.Len(t, storedOutcomes(t, dir), 16*2+seedsPerHunt, "the interrupted command's output must be discarded")
	page, err := os.ReadFile(filepath.Join(dir, "out", "summary.md"))
	require.NoError(t, err)
	require.Contains(t, string(page), "- swarm: 980 of 1120 seeds (the run was interrupted)\n")
	require.NoError(t, os.Remove(filepath.Join(bin, "assay"))) // the resumed run uses its snapshot of the binaries
	require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, dir, "--resume")))
}

// The test kills the nightly process right after it reports a finished item.
func TestResumeAfterKillBetweenItems(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	bin, dir := fakeBinaries(t), t.TempDir()
	done := 0
	for range 3 {
		cmd := nightlyCommand(ctx, bin, dir, "--resume")
		stderr, err := cmd.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		for scanner := bufio.NewScanner(stderr); done%5 < 4 && scanner.Scan(); done++ {
		}
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait()
		done++
	}
	require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, dir, "--resume")))
	all := recordedCalls(t, dir)
	require.LessOrEqual(t, len(all), 24+3)
	slices.Sort(all)
	require.Len(t, slices.Compact(all), 24)
	require.Len(t, storedOutcomes(t, dir), 16*2+8*seedsPerHunt)
}

// storedOutcomes lists the saved outcomes of a nightly run.
func storedOutcomes(t *testing.T, dir string) []string {
	t.Helper()
	_, done, err := store(filepath.Join(dir, "out")).load()
	require.NoError(t, err)
	var all []string
	for _, o := range done.filterOutcomes(func(*outcome) bool { return true }) {
		all = append(all, o.ID+" "+o.Name+" "+string(o.Kind))
	}
	return all
}

func TestOutputDirectoryIsLocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first, err := lockDir(dir)
		require.NoError(t, err)
		_, err = lockDir(dir)
		require.ErrorContains(t, err, "another process is using the nightly run in "+dir)
		time.AfterFunc(time.Second, func() { _ = first() }) // like the child of a killed process, release the lock late
		second, err := lockDir(dir)
		require.NoError(t, err)
		require.NoError(t, second())
	})
}

// Together, the shards run the same items as an unsharded run, each exactly once.
func TestShardsAndMerge(t *testing.T) {
	trials.Integration(t, "runs a night whole and in three shards")
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	bin, dir, referenceDir := fakeBinaries(t), t.TempDir(), t.TempDir()
	require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, referenceDir, "--seeds", strconv.Itoa(12*seedsPerHunt))))
	shards := []string{"--merge"}
	for _, shard := range []string{"1/3", "2/3", "3/3"} {
		out := filepath.Join(dir, "shard"+shard[:1])
		require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, dir, "--seeds", strconv.Itoa(12*seedsPerHunt), "--shard", shard, "--out", out)))
		shards = append(shards, out)
	}
	all := recordedCalls(t, dir)
	slices.Sort(all)
	want := recordedCalls(t, referenceDir)
	slices.Sort(want)
	require.Equal(t, want, all)
	require.NoFileExists(t, filepath.Join(dir, "past.json"), "a single shard must not write the failure history")

	require.Equal(t, 2, runToExit(t, nightlyCommand(ctx, bin, dir, shards[:3]...)), "a shard is missing")
	page, err := os.ReadFile(filepath.Join(dir, "out", "summary.md"))
	require.NoError(t, err)
	require.Contains(t, string(page), "- shard 3/3 has no results\n")
	require.Equal(t, 0, runToExit(t, nightlyCommand(ctx, bin, dir, shards...)))
	require.Equal(t, storedOutcomes(t, referenceDir), storedOutcomes(t, dir))
	require.FileExists(t, filepath.Join(dir, "past.json"))

	require.NoDirExists(t, filepath.Join(shards[1], "bin-under-test"))

	require.Equal(t, 1, runToExit(t, nightlyCommand(ctx, bin, dir, append(shards, shards[1])...)), "a shard is given twice")
	p, _, err := store(shards[2]).load()
	require.NoError(t, err)
	p.History = historyOf("run --seed 7")
	require.NoError(t, series.WriteJSON(filepath.Join(shards[2], "plan.json"), p))
	require.Equal(t, 2, runToExit(t, nightlyCommand(ctx, bin, dir, shards...)), "a failure in only one shard's history was never retried")
	page, err = os.ReadFile(filepath.Join(dir, "out", "summary.md"))
	require.NoError(t, err)
	require.Contains(t, string(page), "- shard 2/3 had a different failure history (give all shards the same --past)\n")
	require.Contains(t, string(page), "- reruns of earlier failures: 1 of 1 parts (")
	p.Commit = "abc1234"
	require.NoError(t, series.WriteJSON(filepath.Join(shards[2], "plan.json"), p))
	require.Equal(t, 1, runToExit(t, nightlyCommand(ctx, bin, dir, shards...)), "the shards tested different versions")
}

// TestPages checks the Markdown, HTML and JUnit reports of a run with several kinds of outcome.
func TestPages(t *testing.T) {
	dir := store(t.TempDir())
	failure := outcome{
		ID: "swarm-isr-log-00000.3", Name: "seed 3", Mode: "isr", Kind: series.Fail, Classes: []string{"lost-write"},
		RerunArgs: strings.Fields("run --mode isr --seed 3"), Rate: "1 of 2 attempts (95 % interval: 9 to 91 %)",
	}
	item := workItem{ID: "swarm-isr-log-00000", Stage: stageSwarm, Args: failure.RerunArgs}
	done := results{item.ID: {Item: item, Outcomes: []outcome{failure}}}
	run := dir.path("runs", "swarm-isr-log-00000", "a run")
	require.NoError(t, os.MkdirAll(run, 0o755))
	r := done["swarm-isr-log-00000"]
	r.Outcomes[0].Runs, r.Outcomes[0].Reason = []string{run}, "a | b <i>"
	similar := r.Outcomes[0]
	similar.ID, similar.Name = "swarm-isr-log-00000.4", "seed 4"
	r.Outcomes = append(r.Outcomes, similar,
		outcome{ID: "a", Name: "seed 5", Mode: "isr", Kind: series.Inconclusive, Reason: "idle"}, outcome{ID: "b", Name: "seed 6", Mode: "isr", Kind: series.Pass},
		outcome{ID: "c", Name: "VRF-15", Mode: "isr", Kind: series.Skipped, Reason: "no frozen process in sim"}, outcome{ID: "d", Name: "VRF-16", Mode: "isr", Kind: series.Skipped, Reason: "no frozen process in sim"})
	require.NoError(t, dir.saveResult(&r))
	done[r.Item.ID] = r
	s := summarize(&plan{StartTime: time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC), Budget: time.Hour, Shards: 1, Finished: true, Commit: "abc1234"}, done)
	text, err := s.write(dir)
	require.NoError(t, err)
	for _, want := range []string{
		"# Nightly run of 2026-03-01: guarantee violated\n\n- **Did a system violate its guarantee?** Yes",
		"at most 1 night in 50",
		"Exit code 3. Commit abc1234, budget 1h0m0s, seeds from 0.",
		`| guarantee violated | isr | swarm: seed 3 and 1 similar | lost-write: a \| b \<i\> | 1 of 2 attempts (95 % interval: 9 to 91 %) | ` + "`assay run --mode isr --seed 3` |\n| unknown |",
		"| swarm | 4 | 1 | 0 | 1 | 2 | 0 | 2 |\n",
		": no frozen process in sim: VRF-15, VRF-16\n",
		"| 2026-03-01 | abc1234 | guarantee violated | 4 | 1 | 2 | 0 | 0 |\n",
	} {
		require.Contains(t, text, want)
	}
	html, err := os.ReadFile(dir.path("index.html"))
	require.NoError(t, err)
	require.Contains(t, string(html), `<a href="runs/swarm-isr-log-00000/a%20run/report.html">report</a>`)
	require.Contains(t, string(html), "a | b &lt;i&gt;")
	cases, err := os.ReadFile(dir.path("junit.xml"))
	require.NoError(t, err)
	require.Contains(t, string(cases), `tests="6" failures="2" errors="0" skipped="3"`)
	require.Contains(t, string(cases), `<failure message="lost-write: a | b &lt;i&gt;">lost-write: a | b &lt;i&gt;&#xA;assay run --mode isr --seed 3</failure>`)
}

// Passing runs are deleted, and the number of retained runs is limited.
func TestRunRetentionIsBounded(t *testing.T) {
	dir := store(t.TempDir())
	retainedRuns := func(id string, kinds ...series.Outcome) []string {
		r := result{Item: workItem{ID: id, Stage: stageSwarm}}
		for i, k := range kinds {
			run := dir.path("runs", id, strconv.Itoa(i))
			require.NoError(t, os.MkdirAll(run, 0o755))
			r.Outcomes = append(r.Outcomes, outcome{Kind: k, Runs: []string{run}})
		}
		require.NoError(t, dir.saveResult(&r))
		remaining, err := filepath.Glob(dir.path("runs", id, "*"))
		require.NoError(t, err)
		for i := range remaining {
			remaining[i] = filepath.Base(remaining[i])
		}
		return remaining
	}
	require.Equal(t, []string{"2", "3", "4"}, retainedRuns("a", series.Pass, series.Permitted, series.Inconclusive, series.Fail, series.Error))
	require.Len(t, retainedRuns("b", slices.Repeat([]series.Outcome{series.Fail}, 200)...), maxRunDirs-3)
	require.Empty(t, retainedRuns("c", series.Fail))

	for i := range maxLeftoverDirs + 1 { // commands that failed without naming a run
		r := result{Item: workItem{ID: fmt.Sprint("hung", i), Stage: stageSwarm}, Outcomes: []outcome{{Kind: series.Error}}}
		require.NoError(t, os.MkdirAll(dir.path("runs", r.Item.ID, "half a run"), 0o755))
		require.NoError(t, dir.saveResult(&r))
		require.Equal(t, i < maxLeftoverDirs, r.Outcomes[0].LeftoverDir != "")
	}
	remaining, err := filepath.Glob(dir.path("left", "*", "half a run"))
	require.NoError(t, err)
	require.Len(t, remaining, maxLeftoverDirs)

	require.NoError(t, series.WriteJSON(dir.path("plan.json"), &plan{Shard: 1, Shards: 2}))
	other := store(t.TempDir())
	require.NoError(t, os.CopyFS(string(other), os.DirFS(string(dir))))
	require.NoError(t, series.WriteJSON(other.path("plan.json"), &plan{Shard: 2, Shards: 2}))
	merged := store(t.TempDir())
	require.NoError(t, merged.merge(t.Context(), []string{string(dir), string(other)}))
	runs, leftovers := merged.remainingQuota("")
	require.Equal(t, []int{0, 0}, []int{runs, leftovers}, "a merged run must have the same quotas as one shard")
}

func TestGroupOfAnOlderHuntLinksItsMarkdownReport(t *testing.T) {
	st := store(t.TempDir())
	require.NoError(t, atomicfile.Write(st.path("group", "report.md"), nil))
	require.Equal(t, "group/report.md", st.reportIn("group"))
}
