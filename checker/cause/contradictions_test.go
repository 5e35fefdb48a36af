package cause_test

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/systems"
)

// These match what a reader is told, so that the check shares nothing with the analysis.
var (
	neverHadClause  = regexp.MustCompile(`(n\d+), [^,]+, never had`)
	unflushedClause = regexp.MustCompile(`((?:n\d+, )*n\d+ and n\d+|n\d+)? ?lost power at ([\d.]+) s before (?:it was|they were) flushed`)
	retryClause     = regexp.MustCompile(`a retry of it|retries of them`)
	openingClause   = regexp.MustCompile(`(n\d+) acknowledged`)
	nodeName        = regexp.MustCompile(`n\d+`)
)

// contradictions returns the disk steps of a message's timeline that its cause denies.
func contradictions(run *recorded.Run, anomalies []checker.Anomaly, c *judge.Cause) (found []string) {
	i := slices.IndexFunc(anomalies, func(a checker.Anomaly) bool {
		return a.Class == c.Class && len(c.Values) > 0 && slices.Contains(a.Values, c.Values[0])
	})
	if i < 0 {
		return nil
	}
	isWrite := regexp.MustCompile(fmt.Sprintf(`^n\d+ (wrote|had written) %d `, c.Values[0]))
	writers, lastSync := make(map[string]string), make(map[string]cause.Step)
	for _, step := range cause.NewTimelines(run, anomalies, cause.System{}).Of(&anomalies[i], c).Steps {
		if isWrite.MatchString(step.Text) {
			writers[step.Node] = step.Text
		}
		if step.Text == fmt.Sprint(step.Node, " synced ", c.Values[0]) {
			lastSync[step.Node] = step
		} else if strings.HasPrefix(step.Text, fmt.Sprint(step.Node, " wrote ", c.Values[0], " again")) {
			delete(lastSync, step.Node)
		}
	}
	if m := neverHadClause.FindStringSubmatch(c.Text); m != nil && writers[m[1]] != "" {
		found = append(found, writers[m[1]])
	}
	if c.Name == cause.NeverCopied && len(writers) > 1 && !retryClause.MatchString(c.Text) {
		found = append(found, slices.Sorted(maps.Values(writers))...)
	}
	for _, m := range unflushedClause.FindAllStringSubmatch(c.Text, -1) {
		subject := cmp.Or(m[1], openingClause.FindString(c.Text)) // the sentence does not repeat its first subject
		at, _ := strconv.ParseFloat(m[2], 64)
		for _, node := range nodeName.FindAllString(subject, -1) {
			sync, ok := lastSync[node]
			untilFault := timeline.Between(sync.At, int64(seconds(at-0.05))) // the sentence rounds its times
			if ok && sync.At < untilFault.To && !run.Timeline.Any(untilFault, timeline.On(node), erasesSyncedData) {
				found = append(found, sync.Text)
			}
		}
	}
	return found
}

// erasesSyncedData selects the faults after which a node may have fetched a message again, without syncing it.
func erasesSyncedData(fault *histories.Strike) bool {
	return fault.Harm.DestroysFlushedData() || fault.RemovesReplica()
}

// ASSAY_STORED_RUNS names a directory of runs to check in place of the corpus and the released runs.
func TestNoCauseOfAStoredRunContradictsItsTimeline(t *testing.T) {
	roots := []string{os.Getenv("ASSAY_STORED_RUNS")}
	if roots[0] == "" {
		roots = []string{"../../histories/corpus/found", unpackReleased(t, "own-log"), unpackReleased(t, "hunt-own")}
	}
	detected := 0
	for _, root := range roots {
		require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.Name() != histories.ManifestFile {
				return err
			}
			res, anomalies := checkStored(t, filepath.Dir(path))
			for i := range res.Summary.Incidents {
				c := &res.Summary.Incidents[i].Cause
				assert.Empty(t, contradictions(res.Recorded(), anomalies, c), "%s: %s", path, c.Text)
				for node := range c.Fates { // the bad twin denies each copy
					denial := *c
					denial.Text = node + ", elected by 1.0 s, never had them."
					detected += len(contradictions(res.Recorded(), anomalies, &denial))
				}
			}
			return nil
		}))
	}
	require.Positive(t, detected, "no loss has disk steps that its cause could contradict")
}

// unpackReleased returns the directory of a run that the first release with disk traces stored.
func unpackReleased(t *testing.T, name string) string {
	t.Helper()
	dir, archive := t.TempDir(), "../../ci/released/testdata/runs/42f284bc-"+name+".tar.gz"
	out, err := exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

func checkStored(t *testing.T, dir string) (res *experiment.Result, anomalies []checker.Anomaly) {
	t.Helper()
	res, err := systems.Catalog().Judge(t.Context(), dir, experiment.JudgeOptions{})
	require.NoError(t, err, dir)
	for i := range res.Findings {
		anomalies = append(anomalies, res.Findings[i].Anomaly)
	}
	return res, anomalies
}
