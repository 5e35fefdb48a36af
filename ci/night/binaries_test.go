package main

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/trends/memory"
)

func TestShardKeepsTheBinaryOnlyAfterAFailure(t *testing.T) {
	bin := fakeBinaries(t)
	for _, rule := range []string{"", "commit-quorum"} {
		t.Setenv(envBrokenRule, rule)
		dir := t.TempDir()
		runToExit(t, nightlyCommand(t.Context(), bin, dir, "--seeds", "4", "--shard", "1/16"))
		kept, err := filepath.Glob(filepath.Join(dir, "out", binariesDir, "*"))
		require.NoError(t, err)
		summary := readFile(t, dir, "out", "summary.md")
		if rule == "" {
			require.Empty(t, kept)
			require.NotContains(t, summary, "assay replay")
			continue
		}
		require.Equal(t, []string{filepath.Join(dir, "out", binariesDir, "assay")}, kept)
		const commands = `chmod \+x bin-under-test/assay\nbin-under-test/assay replay runs/[\w-]+/` + lossGroup + `/run\n`
		require.Regexp(t, commands, summary)
		require.Regexp(t, commands, readFile(t, dir, "out", "index.html"))
	}
}

func TestMergeKeepsEachBuildThatRecordedAFailure(t *testing.T) {
	out := store(t.TempDir())
	var shards []string
	for i, build := range []string{"passed", "first", "first", "other"} {
		st, p, r := store(t.TempDir()), planForDay(0, memory.History{}), swarmResult(strconv.Itoa(i), series.Fail)
		p.Shard, p.Shards = i+1, 4
		r.Outcomes[0].Runs = []string{r.Item.dir() + "/1"}
		if build == "passed" {
			r.Outcomes[0].Kind = series.Inconclusive
		}
		require.NoError(t, series.WriteJSON(st.path("plan.json"), p))
		require.NoError(t, st.writeResult(&r))
		require.NoError(t, atomicfile.Write(st.path(r.Outcomes[0].Runs[0], "verdict.json"), nil))
		// Like an artifact, it is not executable.
		require.NoError(t, atomicfile.Write(st.path(binariesDir, "assay"), []byte(build)))
		shards = append(shards, string(st))
	}
	require.NoError(t, out.merge(t.Context(), shards))
	done := out.loadResults()
	require.Len(t, done, len(shards), "no shard had an error")
	require.Equal(t, &replayAdvice{"bin-under-test/assay", []string{"bin-under-test/assay-shard-4"}, "runs/1/1"}, out.replayAdvice(done))
	require.Equal(t, "first", readFile(t, out.path(binariesDir, "assay")))
	info, err := os.Stat(out.path(binariesDir, "assay"))
	require.NoError(t, err)
	require.NotZero(t, info.Mode()&0o100)

	require.NoError(t, out.merge(t.Context(), shards[:1]))
	require.NoDirExists(t, out.path(binariesDir))
}
