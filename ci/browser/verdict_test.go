package browser

import (
	"os"
	"path/filepath"
	"regexp"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

func replaceInFile(u user, path, pattern, replacement string) {
	u.Helper()
	content, err := os.ReadFile(path)
	require.NoError(u, err)
	re := regexp.MustCompile(pattern)
	require.True(u, re.Match(content), pattern)
	require.NoError(u, os.WriteFile(path, re.ReplaceAllLiteral(content, []byte(replacement)), 0o600))
}

// testOlderAndMissingVerdicts serves a run for which another build stored another verdict and cause, and
// a run without a verdict. The list and the reports must show those of a new check.
func testOlderAndMissingVerdicts(u user, program string, run summary) {
	store, cause := u.TempDir(), run.Causes[0].Text
	older, killed := filepath.Join(store, "older"), filepath.Join(store, "killed")
	require.NoError(u, os.CopyFS(older, os.DirFS(run.Run)))
	replaceInFile(u, filepath.Join(older, "manifest.json"), `"build": *"[^"]*"`, `"build": "older"`)
	replaceInFile(u, filepath.Join(older, "verdict.json"), `"verdict": *"permitted"`, `"verdict": "unknown"`)
	for _, name := range []string{"verdict.json", "report.html"} {
		replaceInFile(u, filepath.Join(older, name), regexp.QuoteMeta(cause), "An outdated cause.")
	}
	require.NoError(u, os.CopyFS(killed, os.DirFS(run.Run)))
	require.NoError(u, os.Remove(filepath.Join(killed, "verdict.json")))
	require.NoError(u, os.Remove(filepath.Join(killed, "report.html")))

	u.do(chromedp.Navigate(startServer(u.T, program, store)))
	for _, name := range []string{"older", "killed"} {
		u.click(`.runs [href="runs/` + name + `/"]`)
		u.await(querySelector("#axis[data-ready]"))
		require.Equal(u, "PERMITTED", u.text(".verdict b"))
		require.Equal(u, cause, u.text("h1"))
		require.Contains(u, u.requireOrderedWithinPeriod(), "log")
		if name == "older" {
			u.awaitText("header", "The stored verdict is UNKNOWN with 1 incident, but this version finds PERMITTED")
		}
		u.click(".links a")
		u.awaitText("main", "2 of 2 runs")
	}
	u.await(`document.querySelectorAll(".runs .permitted").length === 2`)
	require.NotContains(u, u.text(".runs"), "An outdated cause.")
	u.saveScreenshot("list", 1280, "light")
}
