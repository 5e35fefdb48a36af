package cli

// This file has the handlers of `assay serve` for one run: its report, its windows and its
// messages.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// maxServedEntries limits the entries of one window.
const maxServedEntries = 30_000

// openedRun is a run whose history is in memory.
type openedRun struct {
	*experiment.Result
	version   runVersion
	recording *report.Recording
}

func (s *runSite) filesOf(r *http.Request) runFiles { return runFiles{s.root, r.PathValue("run")} }

// open opens a run as `assay show` does. That reads files by their paths, so they must all be within
// the served directory.
func (s *runSite) open(ctx context.Context, files runFiles) (*openedRun, error) {
	current := files.runVersion()
	s.openedMu.Lock()
	defer s.openedMu.Unlock()
	if s.opened != nil && s.opened.version == current {
		return s.opened, nil
	}
	if !files.hasHistory() {
		return nil, errors.New("it has no history")
	}
	if !files.isSelfContained() {
		return nil, errors.New("it has a special file, or a symlink out of the served directory")
	}
	s.opened = nil
	res, err := s.catalog.Open(ctx, filepath.Join(s.root.Name(), files.dir), experiment.JudgeOptions{})
	if err = cmp.Or(err, ctx.Err()); err != nil { // a canceled check has no verdict
		return nil, err
	}
	s.opened = &openedRun{res, current, report.NewRecording(nil, res.Recorded(), files)}
	return s.opened, nil
}

// handleReport renders a run's report. It sends the saved one only if the run cannot be opened, such
// as a service test, or a run that ended before it recorded anything.
func (s *runSite) handleReport(w http.ResponseWriter, r *http.Request) {
	files := s.filesOf(r)
	incident, _ := strconv.Atoi(r.URL.Query().Get("incident")) // an invalid number selects none
	var page bytes.Buffer
	opened, err := s.open(r.Context(), files)
	if err == nil {
		err = opened.WriteHTML(&page, report.Figures{Files: files, Incident: incident, Links: linksBack(files)})
	}
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = page.WriteTo(w) // fails only if the client has disconnected
	case files.has(histories.ReportFile):
		sendFile(w, r, files, histories.ReportFile)
	default:
		http.Error(w, fmt.Sprintf("run %q has no report, and none can be rendered: %v", files.dir, err), http.StatusNotFound)
	}
}

// handleWindow responds with a report.Window.
func (s *runSite) handleWindow(w http.ResponseWriter, r *http.Request) {
	query, err := parseWindowURL(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	opened, err := s.open(r.Context(), s.filesOf(r))
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	windows, err := opened.recording.Windows(r.Context(), query)
	if err != nil {
		return // the client has disconnected
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(windows[0]) // fails only if the client has disconnected
}

// parseWindowURL reads the parameters from and to, in milliseconds, and the optional filters node,
// partition and text.
func parseWindowURL(values url.Values) (report.WindowQuery, error) {
	q := report.WindowQuery{Text: values.Get("text"), Limit: maxServedEntries}
	var fromErr, toErr error
	q.FromMS, fromErr = strconv.ParseInt(values.Get("from"), 10, 64)
	q.ToMS, toErr = strconv.ParseInt(values.Get("to"), 10, 64)
	if fromErr != nil || toErr != nil || q.FromMS > q.ToMS {
		return q, fmt.Errorf("bad period from %q to %q (want milliseconds, in ascending order)", values.Get("from"), values.Get("to"))
	}
	if node := values.Get("node"); node != "" {
		q.Nodes = []string{node}
	}
	if partition := values.Get("partition"); partition != "" {
		n, err := strconv.ParseInt(partition, 10, 32)
		if err != nil {
			return q, fmt.Errorf("bad partition %q (want a number)", partition)
		}
		q.Parts = []int32{int32(n)}
	}
	return q, nil
}

// handleMessage responds with a message's timeline, or with 204 No Content if the run has no such
// message.
func (s *runSite) handleMessage(w http.ResponseWriter, r *http.Request) {
	value, err := strconv.ParseInt(r.PathValue("value"), 10, 64)
	if err != nil {
		http.Error(w, fmt.Sprintf("bad message %q (want a 64-bit integer)", r.PathValue("value")), http.StatusBadRequest)
		return
	}
	var b bytes.Buffer
	opened, err := s.open(r.Context(), s.filesOf(r))
	if err == nil {
		err = report.MessageJSON(&b, opened.Recorded(), value)
	}
	switch {
	case errors.Is(err, report.ErrNoMessage):
		w.WriteHeader(http.StatusNoContent)
	case err != nil:
		http.Error(w, err.Error(), http.StatusNotFound)
	default:
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(b.Bytes()) // fails only if the client has disconnected
	}
}
