package cli

// The pages of `assay serve`. They are the list, the reports and the lives of messages: no other
// file is served. All files are opened through an os.Root, so no name and no link leads out of it.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"sync"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/service"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// sitePolicy lets a page run its own scripts, and load nothing from anywhere else.
const sitePolicy = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// fileVersion tells whether a file is still the one that was read.
type fileVersion struct {
	name          string
	size, changed int64
}

func fileVersionOf(name string, info fs.FileInfo) fileVersion {
	return fileVersion{name, info.Size(), info.ModTime().UnixNano()}
}

// runSite is the http.Handler for a directory of runs.
type runSite struct {
	root *os.Root
	mux  *http.ServeMux

	listing sync.Mutex // guards lines, and is held while the directory is read
	lines   map[fileVersion]report.RunLine

	searching sync.Mutex // guards what follows, and is held while a history is read
	searched  fileVersion
	history   *recorded.Run // only the last one: a long history takes gigabytes
}

func newRunSite(root *os.Root) *runSite {
	s := &runSite{root: root, mux: http.NewServeMux()}
	s.mux.HandleFunc("GET /{$}", s.list)
	s.mux.HandleFunc("GET /runs/{run}/{$}", s.report)
	s.mux.HandleFunc("GET /runs/{run}/messages/{value}", s.message)
	return s
}

// ServeHTTP refuses other names of the host: a page from anywhere can point its own name at this
// machine. The port is free, so that a tunnel works.
func (s *runSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	if !slices.Contains([]string{"127.0.0.1", "localhost", "::1"}, host) {
		http.Error(w, fmt.Sprintf("bad host %q (want 127.0.0.1 or localhost)", host), http.StatusForbidden)
		return
	}
	w.Header().Set("Content-Security-Policy", sitePolicy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-cache")
	s.mux.ServeHTTP(w, r)
}

func (s *runSite) list(w http.ResponseWriter, r *http.Request) {
	runs, err := s.runs()
	if err != nil {
		http.Error(w, "listing the runs: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = report.RunsHTML(w, s.root.Name(), runs, r.URL.Query()) // fails only when the browser has left
}

// runs returns the runs, the newest first by name. It reads each verdict once.
func (s *runSite) runs() ([]report.RunLine, error) {
	s.listing.Lock()
	defer s.listing.Unlock()
	entries, err := fs.ReadDir(s.root.FS(), ".")
	if err != nil {
		return nil, err
	}
	var all []report.RunLine
	lines := make(map[fileVersion]report.RunLine, len(entries))
	for _, e := range slices.Backward(entries) {
		name, readLine := e.Name(), s.readLine
		info, err := s.root.Stat(path.Join(name, histories.VerdictFile))
		if err != nil {
			readLine = s.readServiceLine
			info, err = s.root.Stat(path.Join(name, service.ResultFile))
		}
		if err != nil {
			if s.has(name, histories.ManifestFile) || s.has(name, histories.HistoryFile) {
				all = append(all, report.NewRunLine(name, nil, "no verdict: the run is in progress, or was killed"))
			}
			continue
		}
		line, ok := s.lines[fileVersionOf(name, info)]
		if !ok {
			line = readLine(name)
		}
		if line.Report == "" && s.has(name, histories.ReportFile) { // it is written after the verdict
			line.Report = "/runs/" + url.PathEscape(name) + "/"
		}
		lines[fileVersionOf(name, info)], all = line, append(all, line)
	}
	s.lines = lines
	return all, nil
}

func (s *runSite) has(run, file string) bool {
	_, err := s.root.Stat(path.Join(run, file))
	return err == nil
}

func (s *runSite) readLine(run string) report.RunLine {
	var summary *judge.Summary
	f, _, err := s.open(run, histories.VerdictFile)
	if err == nil {
		defer f.Close()
		summary, err = readSummary(f)
	}
	if err != nil {
		return report.NewRunLine(run, nil, fmt.Sprintf("%s cannot be read: %v", histories.VerdictFile, err))
	}
	return report.NewRunLine(run, summary, "")
}

func (s *runSite) readServiceLine(run string) report.RunLine {
	var result report.Service
	f, _, err := s.open(run, service.ResultFile)
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(f).Decode(&result)
	}
	if err != nil {
		return report.NewRunLine(run, nil, fmt.Sprintf("%s cannot be read: %v", service.ResultFile, err))
	}
	return result.Line(run)
}

// readSummary reads a verdict as far as its summary. The findings after it may have megabytes.
func readSummary(r io.Reader) (*judge.Summary, error) {
	d := json.NewDecoder(r)
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return nil, err
		}
		if key == "summary" {
			var s judge.Summary
			return &s, d.Decode(&s)
		}
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("it has no summary")
}

// open opens a plain file of a run.
func (s *runSite) open(run, file string) (*os.File, fs.FileInfo, error) {
	name := run + "/" + file
	info, err := s.root.Stat(name)
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a file", name)
	}
	if err != nil {
		return nil, nil, err
	}
	f, err := s.root.Open(name)
	return f, info, err
}

func (s *runSite) report(w http.ResponseWriter, r *http.Request) {
	f, info, err := s.open(r.PathValue("run"), histories.ReportFile)
	if err != nil {
		http.Error(w, fmt.Sprintf("run %q has no report", r.PathValue("run")), http.StatusNotFound)
		return
	}
	defer f.Close()
	http.ServeContent(w, r, histories.ReportFile, info.ModTime(), f)
}

// message answers with the life of a message, or with no content if the run has no such message.
func (s *runSite) message(w http.ResponseWriter, r *http.Request) {
	value, err := strconv.ParseInt(r.PathValue("value"), 10, 64)
	if err != nil {
		http.Error(w, fmt.Sprintf("bad message %q (want a 64-bit integer)", r.PathValue("value")), http.StatusBadRequest)
		return
	}
	var b bytes.Buffer
	run, err := s.historyOf(r.PathValue("run"))
	if err == nil {
		err = report.MessageJSON(&b, run, value)
	}
	switch {
	case errors.Is(err, report.ErrNoMessage):
		w.WriteHeader(http.StatusNoContent)
	case err != nil:
		http.Error(w, "reading the history: "+err.Error(), http.StatusNotFound)
	default:
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(b.Bytes()) // fails only when the browser has left
	}
}

func (s *runSite) historyOf(run string) (*recorded.Run, error) {
	name := histories.HistoryFile
	if !s.has(run, name) && s.has(run, name+histories.PackedSuffix) {
		name += histories.PackedSuffix
	}
	f, info, err := s.open(run, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	s.searching.Lock()
	defer s.searching.Unlock()
	if s.history == nil || s.searched != fileVersionOf(run, info) {
		s.history = nil
		h, _, err := recorded.ReadPacked(f)
		if err != nil {
			return nil, err
		}
		s.history, s.searched = h, fileVersionOf(run, info)
	}
	return s.history, nil
}
