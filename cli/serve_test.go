package cli

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

func TestServedPages(t *testing.T) {
	dir := t.TempDir()
	writeFile := func(name, content string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	history, err := os.ReadFile("../report/testdata/topology-isr/history.jsonl")
	require.NoError(t, err)
	writeFile("runs/a b/verdict.json", `{"findings":[],"summary":{"verdict":"permitted","ops":{"ok":1000000},"causes":[{"text":"<gone>"}]}}`)
	writeFile("runs/a b/report.html", "the report")
	writeFile("runs/a b/history.jsonl", string(history))
	writeFile("runs/a b/manifest.json", `{"format":4,"start":"2020-01-02T03:04:05Z"}`)
	writeFile("runs/running/manifest.json", `{"start":"2021-01-01T00:00:00Z"}`)
	writeFile("runs/torn/verdict.json", `{"summary":{`)
	writeFile("runs/other/notes.txt", "")
	writeFile("private/report.html", "secret")
	writeFile("private/verdict.json", `{"summary":{"verdict":"error","error":"secret"}}`)
	require.NoError(t, os.Symlink("../private", filepath.Join(dir, "runs/link")))
	require.NoError(t, os.Symlink("../../private/report.html", filepath.Join(dir, "runs/running/report.html")))
	root, err := os.OpenRoot(filepath.Join(dir, "runs"))
	require.NoError(t, err)
	defer root.Close()
	site := newRunSite(root, experiment.Standard())
	request := func(method, url string, code int) string {
		t.Helper()
		w := httptest.NewRecorder()
		site.ServeHTTP(w, httptest.NewRequest(method, url, nil))
		require.Equal(t, code, w.Code, url)
		require.NotContains(t, w.Body.String(), "secret", url)
		return w.Body.String()
	}
	const baseURL = "http://127.0.0.1:8080"
	require.Regexp(t, `3 of 3 runs.*verdict.json cannot be read.*no verdict.*<a href="runs/a%20b/">&lt;gone&gt;</a>.*2020-01-02 03:04:05 UTC`, request("GET", baseURL+"/", http.StatusOK))
	writeFile("runs/torn/verdict.json", `{"summary":{"verdict":"error","error":"repaired"}}`)
	require.Contains(t, request("GET", "http://localhost/", http.StatusOK), "repaired (no report)", "a verdict that changed is read again")
	require.Contains(t, request("GET", baseURL+"/runs/a%20b/", http.StatusOK), `id="window"`, "an older report is rendered again")
	require.Contains(t, request("GET", baseURL+"/runs/a%20b/messages/40000001", http.StatusOK), "send 40000000,40000001")
	request("GET", baseURL+"/runs/a%20b/messages/987654321", http.StatusNoContent)
	request("GET", baseURL+"/runs/a%20b/messages/x", http.StatusBadRequest)
	for _, path := range []string{"link/", "running/", "..%2Fprivate/", "%2E%2E/", "a%20b/verdict.json", "running/messages/1"} {
		request("GET", baseURL+"/runs/"+path, http.StatusNotFound)
	}
	request("GET", baseURL+"/a%20b/verdict.json", http.StatusNotFound)
	request("POST", baseURL+"/runs/a%20b/", http.StatusMethodNotAllowed)
	for _, host := range []string{"example.test", "localhost.example.test:8080"} {
		request("GET", "http://"+host+"/", http.StatusForbidden)
	}
}

// A nightly run's directory has runs at several depths, and some are compressed.
func TestServesNestedRunsAndTheirWindows(t *testing.T) {
	dir := t.TempDir()
	writeFile := func(name string, content []byte) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	history, err := os.ReadFile("../report/testdata/topology-isr/history.jsonl")
	require.NoError(t, err)
	var compressed bytes.Buffer
	z := gzip.NewWriter(&compressed)
	_, err = z.Write(history)
	require.NoError(t, errors.Join(err, z.Close()))
	const run = "night/hunt/problems/2"
	verdict := []byte(`{"summary":{"verdict":"valid"}}`)
	writeFile(run+"/verdict.json", verdict)
	writeFile(run+"/history.jsonl.gz", compressed.Bytes())
	writeFile(run+"/manifest.json", []byte(`{"format":4,"env":"linux","start":"2026-01-01T00:00:00Z"}`))
	writeFile(run+"/nodes/n1.log", []byte("2026-01-01T00:00:01.000Z WARN <b>disk is slow\n"))
	writeFile("night/1/verdict.json", verdict)
	writeFile("secret.log", []byte("2026-01-01T00:00:01.000Z WARN secret\n"))
	require.NoError(t, os.Symlink(filepath.Join(dir, "secret.log"), filepath.Join(dir, run, "nodes/n2.log")))
	require.NoError(t, os.Symlink("..", filepath.Join(dir, "night/hunt/cycle")))
	root, err := os.OpenRoot(filepath.Join(dir, "night"))
	require.NoError(t, err)
	defer root.Close()
	site := newRunSite(root, experiment.Standard())
	get := func(path string, code int) string {
		t.Helper()
		w := httptest.NewRecorder()
		site.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil))
		require.Equal(t, code, w.Code, path)
		require.NotContains(t, w.Body.String(), "secret", path)
		return w.Body.String()
	}
	const runURL = "/runs/hunt%2Fproblems%2F2/"
	require.Regexp(t, `2 of 2 runs.*href="`+runURL[1:]+`"`, get("/", http.StatusOK))
	require.Contains(t, get(runURL, http.StatusNotFound), "a symlink out of the served directory")
	get(runURL+"window?from=0&to=2000", http.StatusNotFound)
	require.NoError(t, os.Remove(filepath.Join(dir, run, "nodes/n2.log")))
	require.Contains(t, get(runURL, http.StatusOK), `id="window"`, "a run without a report gets one")

	var window report.Window
	require.NoError(t, json.Unmarshal([]byte(get(runURL+"window?from=0&to=2000&text=WARN", http.StatusOK)), &window))
	require.Len(t, window.Entries, 1)
	require.Contains(t, window.Entries[0].Text, "<b>disk is slow")
	require.NotContains(t, get(runURL+"window?from=0&to=2000&node=n3", http.StatusOK), "disk is slow")
	for _, query := range []string{"", "from=2&to=1", "from=0&to=x", "from=0&to=1&partition=p"} {
		get(runURL+"window?"+query, http.StatusBadRequest)
	}
	get("/runs/1/window?from=0&to=1", http.StatusNotFound)

	writeFile("night/"+strings.Repeat("d/", maxRunDepth+1)+"verdict.json", verdict)
	require.Regexp(t, `too many subdirectories.*2 of 2 runs`, get("/", http.StatusOK))
}

func TestServeNeedsItsToken(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "hunt", "1"), os.DirFS("../report/testdata/topology-isr")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "hunt", "1", "verdict.json"), []byte(`{"summary":{"verdict":"valid"}}`), 0o600))
	root, err := os.OpenRoot(dir)
	require.NoError(t, err)
	defer root.Close()
	server := httptest.NewServer(requireToken("TOKEN", newRunSite(root, experiment.Standard())))
	defer server.Close()
	status := func(path string) int {
		resp, err := server.Client().Get(server.URL + path) //nolint:noctx // a local server
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	for _, path := range []string{"", "/", "/runs/hunt%2F1", "/runs/hunt%2F1/", "/runs/hunt%2F1/window?from=0&to=1"} {
		require.Equal(t, http.StatusOK, status("/TOKEN"+path), path)
		for _, wrong := range []string{"", "/TOKE", "/TOKENS"} {
			require.Equal(t, http.StatusForbidden, status(wrong+path), wrong+path)
		}
	}
}

func TestServesTheCurrentVerdictOfEveryRun(t *testing.T) {
	store := t.TempDir()
	s := runJSON(t, strings.Fields("--mode dledger --time 20s --rate 20 --seed 1 --set flush=async --plan one-power-loss --store "+store)...)
	require.Equal(t, "permitted", s.Verdict)
	older, d := copyAsOlderRun(t, s.Run, filepath.Join(store, "older"))
	d.Summary.Verdict, d.Summary.Incidents[0].Cause.Text = "unknown", "An outdated cause."
	require.NoError(t, older.WriteJSON(histories.VerdictFile, &d))
	killed, _ := copyAsOlderRun(t, s.Run, filepath.Join(store, "killed"))
	require.NoError(t, errors.Join(os.Remove(killed.Path(histories.VerdictFile)), os.Remove(killed.ReportPath())))
	root, err := os.OpenRoot(store)
	require.NoError(t, err)
	defer root.Close()
	site := newRunSite(root, experiment.Standard())
	get := func(path string) string {
		w := httptest.NewRecorder()
		site.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil))
		require.Equal(t, http.StatusOK, w.Code, path)
		return w.Body.String()
	}
	cause := html.EscapeString(s.Incidents[0].Cause.Text)

	site.listCheckTime = 0
	require.Equal(t, 2, strings.Count(get("/"), "has not checked the run yet"), "this build's own run needs no check")
	site.listCheckTime = time.Hour
	list := get("/")
	require.Equal(t, 3, strings.Count(list, `<li class="permitted">`))
	require.Equal(t, 3, strings.Count(list, cause+"</a>"))
	require.NotContains(t, list, "has not checked the run yet")
	for _, name := range []string{filepath.Base(s.Run), "older", "killed"} {
		page := get("/runs/" + name + "/")
		require.True(t, strings.Contains(page, `<header class="permitted">`) && strings.Contains(page, "<h1>"+cause), name)
		require.Equal(t, name == "older", strings.Contains(page, "The stored verdict is UNKNOWN"), name)
	}
}

func TestServesTheLinkedFilesOfAHunt(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "a hunt/id/run"), os.DirFS("../report/testdata/topology-isr")))
	for _, name := range []string{"hunt.json", "index.html", "id/report.html", "id/report.md", "id/plan.yaml", "id/other", "../index.html"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "a hunt", name), []byte("file "+name), 0o600))
	}
	root, err := os.OpenRoot(dir)
	require.NoError(t, err)
	defer root.Close()
	server := httptest.NewServer(requireToken("TOKEN", newRunSite(root, experiment.Standard())))
	defer server.Close()
	for path, want := range map[string]string{
		"":                              `href="a%20hunt/index.html"`,
		"a%20hunt/index.html":           "file index.html",
		"a%20hunt/id/report.html":       "file id/report.html",
		"a%20hunt/id/report.md":         "file id/report.md",
		"a%20hunt/id/plan.yaml":         "file id/plan.yaml",
		"a%20hunt/id/run/report.html":   `href="../../a%20hunt/index.html"`,
		"a%20hunt/id/run/history.jsonl": "404 page not found",
		"a%20hunt/id/other":             "404 page not found",
		"a%20hunt/hunt.json":            "404 page not found",
		"index.html":                    "404 page not found",
	} {
		resp, err := server.Client().Get(server.URL + "/TOKEN/" + path) //nolint:noctx // a local server
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
		require.True(t, strings.Contains(string(body), want), path)
	}
}

func TestServeRejectsBadArguments(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "run"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "run", "manifest.json"), nil, 0o644))
	occupied, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer occupied.Close()
	for want, args := range map[string][]string{
		"does not exist":           {filepath.Join(dir, "none")},
		"is a single run":          {filepath.Join(dir, "run")},
		"want a directory of runs": {filepath.Join(dir, "run", "manifest.json")},
		"takes one directory":      {dir, dir},
		"bad --port":               {dir, "--port", "70000"},
		"omit --port":              {dir, "--port", strconv.Itoa(occupied.Addr().(*net.TCPAddr).Port)},
	} {
		got := runCLI(t, append([]string{"serve"}, args...)...)
		require.Equal(t, 1, got.code, want)
		require.Contains(t, got.stderr, want)
	}
}
