package cli

// This file serves the pages of a hunt at their paths in the served directory, so that their relative
// links work as they do on disk.

import (
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

func (r runFiles) isHunt() bool { return r.has(hunt.ResultFile) && r.has(hunt.IndexFile) }

func (r runFiles) parent() runFiles { return runFiles{r.root, path.Dir(r.dir)} }

// huntURL returns the address of a hunt's index, relative to the list of runs.
func huntURL(dir string) string { return (&url.URL{Path: path.Join(dir, hunt.IndexFile)}).String() }

// runURL returns the address of a run's report, relative to the list of runs.
func runURL(dir string) string { return "runs/" + url.PathEscape(dir) + "/" }

// linksBack returns the links from a run's report to the list, and to the hunt that kept the run.
func linksBack(run runFiles) []report.Link {
	const toList = "../../"
	links := []report.Link{{Text: "All runs", URL: toList}}
	for dir := run; dir.dir != "."; {
		if dir = dir.parent(); dir.isHunt() {
			return append(links, report.Link{Text: "All failures of this hunt", URL: toList + huntURL(dir.dir)})
		}
	}
	return links
}

// handleHuntFile responds with a hunt's index, or with a report or plan of one of its failures. It
// redirects a link to a run's saved report to the served one.
func (s *runSite) handleHuntFile(w http.ResponseWriter, r *http.Request) {
	file := r.PathValue("file")
	dir, name := runFiles{s.root, path.Dir(file)}, path.Base(file)
	if name == histories.ReportFile && dir.isRun() {
		// http.Redirect would make the address absolute, without the token.
		w.Header().Set("Location", strings.Repeat("../", strings.Count(r.URL.EscapedPath(), "/")-1)+runURL(dir.dir))
		w.WriteHeader(http.StatusFound)
		return
	}
	isIndex := name == hunt.IndexFile && dir.isHunt()
	isOfFailure := slices.Contains(hunt.LinkedFiles(), name) && dir.parent().isHunt()
	if !isIndex && !isOfFailure {
		http.NotFound(w, r)
		return
	}
	sendFile(w, r, dir, name)
}

// sendFile responds with a page, or with any other file as plain text.
func sendFile(w http.ResponseWriter, r *http.Request, dir runFiles, name string) {
	f, err := dir.Open(name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	defer f.Close()
	contentType := "text/plain; charset=utf-8"
	if path.Ext(name) == ".html" {
		contentType = "text/html; charset=utf-8"
	}
	w.Header().Set("Content-Type", contentType)
	_, _ = io.Copy(w, f) // fails if the client has disconnected
}
