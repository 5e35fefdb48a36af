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
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/report/topology"
)

// maxServedEntries limits the entries of one window.
const maxServedEntries = 30_000

// loadedRun is a run whose history is in memory.
type loadedRun struct {
	version   fileVersion // of the history
	run       *recorded.Run
	recording *report.Recording
}

func (s *runSite) filesOf(r *http.Request) runFiles { return runFiles{s.root, r.PathValue("run")} }

func (s *runSite) load(files runFiles) (*loadedRun, error) {
	current := files.version(files.recordedName(histories.HistoryFile))
	s.loadedMu.Lock()
	defer s.loadedMu.Unlock()
	if s.loaded == nil || s.loaded.version != current {
		s.loaded = nil
		run, err := files.readRecords()
		if err != nil {
			return nil, fmt.Errorf("reading the history: %w", err)
		}
		disktrace.Attach(run, files.readDiskTrace())
		s.loaded = &loadedRun{current, run, report.NewRecording(nil, run, files)}
	}
	return s.loaded, nil
}

// handleReport responds with the saved report. It renders a new one instead if the saved one is
// missing or older than this program, or if the query asks for the details of an incident.
func (s *runSite) handleReport(w http.ResponseWriter, r *http.Request) {
	files := s.filesOf(r)
	incident, _ := strconv.Atoi(r.URL.Query().Get("incident")) // an invalid number selects none
	var page bytes.Buffer
	savedErr := copySavedReport(&page, files)
	if savedErr != nil || incident > 0 || !report.IsCurrent(bytes.NewReader(page.Bytes())) {
		var fresh bytes.Buffer
		switch err := s.renderReport(r.Context(), &fresh, files, incident); {
		case err == nil:
			page = fresh
		case savedErr != nil:
			http.Error(w, fmt.Sprintf("run %q has no report, and none can be rendered: %v", files.dir, err), http.StatusNotFound)
			return
		}
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = page.WriteTo(w) // fails only if the client has disconnected
}

func copySavedReport(w io.Writer, files runFiles) error {
	f, err := files.Open(histories.ReportFile)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}

// readVerdict returns a run's stored verdict. An older one gets its incidents from a new check, as
// in `assay show`. That check reads files by their paths, so it is skipped unless they all stay
// within the served directory; the report then shows the stored causes.
func (s *runSite) readVerdict(ctx context.Context, files runFiles) (*report.Document, error) {
	current := files.version(histories.VerdictFile)
	s.verdictMu.Lock()
	defer s.verdictMu.Unlock()
	if s.verdict != nil && s.verdictVersion == current {
		return s.verdict, nil
	}
	d := new(report.Document)
	err := files.readJSON(histories.VerdictFile, d)
	lacksIncidents := len(d.Summary.Incidents) == 0 && len(d.Summary.Anomalies) > 0
	if err == nil && lacksIncidents && files.isSelfContained() {
		d, err = s.catalog.ReadVerdict(ctx, filepath.Join(s.root.Name(), files.dir), experiment.JudgeOptions{})
	} else {
		d.Upgrade()
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, fmt.Errorf("reading the verdict: %w", err)
	}
	d.Program = s.catalog.Program
	s.verdict, s.verdictVersion = d, current
	return d, nil
}

func (s *runSite) renderReport(ctx context.Context, w io.Writer, files runFiles, incident int) error {
	d, err := s.readVerdict(ctx, files)
	if err != nil {
		return err
	}
	loaded, err := s.load(files)
	if err != nil {
		return err
	}
	return report.HTML(w, d, loaded.run, report.Figures{Topology: topology.Of(loaded.run), Files: files, Incident: incident})
}

// handleWindow responds with a report.Window.
func (s *runSite) handleWindow(w http.ResponseWriter, r *http.Request) {
	query, err := parseWindowURL(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	loaded, err := s.load(s.filesOf(r))
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	windows, err := loaded.recording.Windows(r.Context(), query)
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
	loaded, err := s.load(s.filesOf(r))
	if err == nil {
		err = report.MessageJSON(&b, loaded.run, value)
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
