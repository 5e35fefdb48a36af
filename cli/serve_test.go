package cli

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServedPages(t *testing.T) {
	top := t.TempDir()
	put := func(name, content string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(top, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(top, name), []byte(content), 0o644))
	}
	history, err := os.ReadFile("../report/testdata/topology-isr/history.jsonl")
	require.NoError(t, err)
	put("runs/a b/verdict.json", `{"findings":[],"summary":{"verdict":"permitted","causes":[{"text":"<gone>"}]}}`)
	put("runs/a b/report.html", "the report")
	put("runs/a b/history.jsonl", string(history))
	put("runs/going/manifest.json", "{}")
	put("runs/torn/verdict.json", `{"summary":{`)
	put("runs/other/notes.txt", "")
	put("private/report.html", "secret")
	put("private/verdict.json", `{"summary":{"verdict":"error","error":"secret"}}`)
	require.NoError(t, os.Symlink("../private", filepath.Join(top, "runs/link")))
	require.NoError(t, os.Symlink("../../private/report.html", filepath.Join(top, "runs/going/report.html")))
	root, err := os.OpenRoot(filepath.Join(top, "runs"))
	require.NoError(t, err)
	defer root.Close()
	site := newRunSite(root)
	ask := func(method, url string, code int) string {
		t.Helper()
		w := httptest.NewRecorder()
		site.ServeHTTP(w, httptest.NewRequest(method, url, nil))
		require.Equal(t, code, w.Code, url)
		require.NotContains(t, w.Body.String(), "secret", url)
		return w.Body.String()
	}
	const here = "http://127.0.0.1:8080"
	require.Regexp(t, `3 of 3 runs.*verdict.json cannot be read.*no verdict.*<a href="/runs/a%20b/">&lt;gone&gt;</a>`, ask("GET", here+"/", http.StatusOK))
	put("runs/torn/verdict.json", `{"summary":{"verdict":"error","error":"mended"}}`)
	require.Contains(t, ask("GET", "http://localhost/", http.StatusOK), "mended (no report)", "a verdict that changed is read again")
	require.Equal(t, "the report", ask("GET", here+"/runs/a%20b/", http.StatusOK))
	require.Contains(t, ask("GET", here+"/runs/a%20b/messages/40000001", http.StatusOK), "send 40000000,40000001")
	ask("GET", here+"/runs/a%20b/messages/987654321", http.StatusNoContent)
	ask("GET", here+"/runs/a%20b/messages/x", http.StatusBadRequest)
	for _, path := range []string{"link/", "going/", "..%2Fprivate/", "%2E%2E/", "a%20b/verdict.json", "going/messages/1"} {
		ask("GET", here+"/runs/"+path, http.StatusNotFound)
	}
	ask("POST", here+"/runs/a%20b/", http.StatusMethodNotAllowed)
	for _, host := range []string{"example.test", "localhost.example.test:8080"} {
		ask("GET", "http://"+host+"/", http.StatusForbidden)
	}
}

func TestServeRefuses(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "run"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "run", "manifest.json"), nil, 0o644))
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	for want, args := range map[string][]string{
		"does not exist":           {filepath.Join(dir, "none")},
		"is a single run":          {filepath.Join(dir, "run")},
		"want a directory of runs": {filepath.Join(dir, "run", "manifest.json")},
		"takes one directory":      {dir, dir},
		"bad --port":               {dir, "--port", "70000"},
		"omit --port":              {dir, "--port", strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)},
	} {
		got := runCLI(t, append([]string{"serve"}, args...)...)
		require.Equal(t, 1, got.code, want)
		require.Contains(t, got.stderr, want)
	}
}
