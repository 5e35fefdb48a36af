package cli

// This file has the list of runs of `assay serve`.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/service"
	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// maxListCheckTime is how long one request for the list may begin to check runs. The next request
// continues with the others.
const maxListCheckTime = 3 * time.Second

// runRow is a run's line in the list.
type runRow struct {
	report.RunLine
	files runFiles
	// isCurrent means that the line needs no check: it has this build's verdict, or cannot get it.
	isCurrent bool
}

func (s *runSite) handleList(w http.ResponseWriter, r *http.Request) {
	found, err := findRuns(s.root)
	if err != nil {
		http.Error(w, "listing the runs: "+err.Error(), http.StatusInternalServerError)
		return
	}
	list := report.RunList{Dir: s.root.Name(), Runs: s.linesOf(r.Context(), found.runs)}
	if found.isPartial {
		list.Dir += " (it has too many subdirectories to search them all; serve one of them)"
	}
	for _, dir := range found.hunts {
		list.Hunts = append(list.Hunts, report.Link{Text: "Hunt in " + dir + "/", URL: huntURL(dir)})
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = report.RunsHTML(w, list, r.URL.Query()) // fails only if the client has disconnected
}

// linesOf returns one line per run, newest first. It caches each until the run's files change.
func (s *runSite) linesOf(ctx context.Context, runs []runFiles) (lines []report.RunLine) {
	s.rowsMu.Lock()
	defer s.rowsMu.Unlock()
	cache, rows := make(map[runVersion]*runRow, len(runs)), make([]*runRow, len(runs))
	for i, run := range runs {
		key := run.runVersion()
		if rows[i] = s.rows[key]; rows[i] == nil {
			rows[i] = readRow(run)
		}
		cache[key] = rows[i]
	}
	s.rows = cache
	slices.SortStableFunc(rows, func(a, b *runRow) int { return b.Start.Compare(a.Start) })
	began := time.Now()
	for _, row := range rows {
		if !row.isCurrent && ctx.Err() == nil && time.Since(began) < s.listCheckTime {
			s.checkRow(ctx, row)
		}
		line := row.RunLine
		if !row.isCurrent {
			line.Note = "This version has not checked the run yet: reload the list, or open the report."
		}
		if row.files.has(histories.ReportFile) || row.files.hasHistory() {
			line.Report = runURL(row.files.dir)
		}
		lines = append(lines, line)
	}
	return lines
}

// checkRow gives a row the verdict that the run's report has.
func (s *runSite) checkRow(ctx context.Context, row *runRow) {
	switch opened, err := s.open(ctx, row.files); {
	case ctx.Err() != nil:
		return
	case err != nil:
		row.Note = "The run cannot be checked: " + oneLine(err)
	default:
		start := row.Start
		row.RunLine = report.NewRunLine(row.files.dir, &opened.Summary, "")
		row.Start, row.Note = start, opened.Note
	}
	row.isCurrent = true
}

// readRow returns a run's row as its files state it.
func readRow(run runFiles) *runRow {
	var manifest struct {
		Start     time.Time
		Recording struct{ Build string }
	}
	_ = run.readJSON(histories.ManifestFile, &manifest) // without one, the time and the build are unknown
	row := &runRow{files: run, isCurrent: !run.hasHistory()}
	switch {
	case run.has(histories.VerdictFile):
		row.RunLine = readRunLine(run)
		row.isCurrent = row.isCurrent || experiment.IsThisBuild(manifest.Recording.Build)
	case run.has(service.ResultFile):
		row.RunLine, row.isCurrent = readServiceLine(run), true
	default:
		row.RunLine = report.NewRunLine(run.dir, nil, "no verdict: the run is in progress, or was killed")
	}
	row.Start = manifest.Start
	if info, err := run.Stat("."); err == nil {
		row.Start = cmp.Or(manifest.Start, info.ModTime())
	}
	return row
}

func readRunLine(run runFiles) report.RunLine {
	var summary *judge.Summary
	f, err := run.Open(histories.VerdictFile)
	if err == nil {
		defer f.Close()
		summary, err = readSummary(f)
	}
	if err != nil {
		return report.NewRunLine(run.dir, nil, fmt.Sprintf("%s cannot be read: %v", histories.VerdictFile, err))
	}
	report.UpgradeSummary(summary)
	return report.NewRunLine(run.dir, summary, "")
}

func readServiceLine(run runFiles) report.RunLine {
	var result view.Result
	if err := run.readJSON(service.ResultFile, &result); err != nil {
		return report.NewRunLine(run.dir, nil, fmt.Sprintf("%s cannot be read: %v", service.ResultFile, err))
	}
	return result.Line(run.dir)
}

// readSummary decodes a verdict file only up to its summary, because the anomalies that follow may
// take megabytes.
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
