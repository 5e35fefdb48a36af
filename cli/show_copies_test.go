package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/report"
)

func TestShowAndServeReadTheDiskTrace(t *testing.T) {
	store := t.TempDir()
	got := runCLI(t, strings.Fields("run --mode dledger --nemesis none --time 3s --seed 1 --keep always --store "+store)...)
	require.Zero(t, got.code, got.stdout)
	dir, err := latestRun(store)
	require.NoError(t, err)
	run, err := experiment.ReadRecorded(dir)
	require.NoError(t, err)
	value := fmt.Sprint(run.Sends[len(run.Sends)/2].Value)

	require.Contains(t, runCLI(t, "show", dir, "--message", value).stdout, "n3: written at")
	var view report.MessageView
	require.NoError(t, json.Unmarshal([]byte(runCLI(t, "show", dir, "--message", value, "--json").stdout), &view))
	require.Len(t, view.Disks.Copies, 3)
	syncedInTime := 0
	for _, c := range view.Disks.Copies {
		if *c.SyncedMS <= *view.AcknowledgedMS {
			syncedInTime++
		}
	}
	require.GreaterOrEqual(t, syncedInTime, 2)

	root, err := os.OpenRoot(store)
	require.NoError(t, err)
	defer root.Close()
	site := newRunSite(root, experiment.Standard())
	for path, want := range map[string]string{"/messages/" + value: "n3: written at", "/?incident=1": "third copy"} {
		w := httptest.NewRecorder()
		site.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/runs/"+filepath.Base(dir)+path, nil))
		require.True(t, strings.Contains(w.Body.String(), want), path)
	}

	// Without its syncs, the trace proves an early-ack.
	tracePath := filepath.Join(dir, disktrace.FileName)
	trace, err := os.ReadFile(tracePath)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(tracePath, bytes.ReplaceAll(trace, []byte(" sync "), []byte(" alive ")), 0o644))
	require.NoError(t, os.Remove(filepath.Join(dir, histories.VerdictFile)))
	require.Contains(t, runCLI(t, "show", dir, "--anomaly", "early-ack").stdout, "no sync seen in this run")
	got = runCLI(t, "corpus", "add", dir, "--to", t.TempDir())
	require.Zero(t, got.code, got.stderr)

	require.NoError(t, os.Remove(tracePath))
	require.Contains(t, runCLI(t, "show", dir, "--message", value).stdout, "Copies not measured: the run has no disks.trace")
}
