// This file makes windows from the recording of a service test.

package view

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/serverlog"
	"github.com/assay-project/assay/report"
)

// maxIncidentLogBytes is how much of each log is read for the window around an anomaly.
const maxIncidentLogBytes = 4 << 20

// Recording is everything that a service test recorded.
type Recording struct {
	Result   *Result
	Messages []Message
	Files    fs.FS // the run's directory, or nil
	// LogMarks is the field "log_marks" of the saved result, which says when each log grew. Older runs lack it.
	LogMarks json.RawMessage
}

// Incident is an anomaly of a service, with the window around its example.
type Incident struct {
	Incident *Anomaly `json:"incident"`
	report.Window
}

// example returns the example of an anomaly. It has no events if it was not recorded.
func (r *Recording) example(a *Anomaly) *Message {
	if i := slices.IndexFunc(r.Messages, func(m Message) bool { return m.ID == a.Example }); i >= 0 {
		return &r.Messages[i]
	}
	return &Message{ID: a.Example}
}

// IncidentWindow returns the query for the period around an anomaly's example. It extends to the end
// of the round, because the fault that loses an input may come long after its commit.
func (r *Recording) IncidentWindow(a *Anomaly) report.WindowQuery {
	events := r.example(a).Events
	if len(events) == 0 {
		return report.WindowQuery{ToMS: -1}
	}
	q := report.IncidentWindow(&judge.Incident{FromMS: events[0].AtMS, ToMS: events[len(events)-1].AtMS})
	for _, round := range r.Result.Rounds {
		if a.isIn(round.Name, round.StartMS) {
			q.ToMS = max(q.ToMS, round.StartMS+round.DurationMS)
		}
	}
	return q
}

// Incident is like Window, but its only input is the anomaly's example. If there are too many log
// entries, it keeps those that name the example, and those nearest to its events.
func (r *Recording) Incident(ctx context.Context, a *Anomaly, q report.WindowQuery) (*Incident, error) {
	b, m := report.NewWindowBuilder(q), r.example(a)
	for i, event := range m.Events {
		e := inputEntry(m, event)
		e.Order = int64(i)
		e.Rank = 1 + min(int64(i), int64(len(m.Events)-1-i)) // its first and last events matter more than its retries
		report.WindowBuilders{b}.Add(e, report.ClassExample)
	}
	w, err := r.complete(ctx, b, newLogFocus(m))
	if err != nil {
		return nil, err
	}
	return &Incident{Incident: a, Window: *w}, nil
}

// Window lists the faults, the events of all inputs, and the service's log. Its nodes are the
// instances, such as service-0. It rejects an unknown node, and a filter by partition.
func (r *Recording) Window(ctx context.Context, q report.WindowQuery) (*report.Window, error) {
	b := report.NewWindowBuilder(q)
	for i := range r.Messages {
		for _, event := range r.Messages[i].Events {
			report.WindowBuilders{b}.Add(inputEntry(&r.Messages[i], event), report.ClassInput)
		}
	}
	return r.complete(ctx, b, nil)
}

func inputEntry(m *Message, e Event) report.WindowEntry {
	return report.WindowEntry{AtMS: float64(e.AtMS), Kind: report.KindOp, Text: text.Printable(m.ID + ": " + e.Text)}
}

// complete adds the faults and the logs to a window. focus may be nil.
func (r *Recording) complete(ctx context.Context, b *report.WindowBuilder, focus *logFocus) (*report.Window, error) {
	var paths map[string]string
	if r.Files != nil {
		paths = serverlog.Files(r.Files, histories.NodesDir)
	}
	if len(b.Query.Parts) > 0 {
		return nil, errors.New("the entries of a service test have no partitions: filter by node or by text")
	}
	if err := report.CheckNodes(b.Query.Nodes, slices.Sorted(maps.Keys(paths))); err != nil {
		return nil, err
	}
	addFault := func(atMS int64, what string) {
		report.WindowBuilders{b}.Add(report.WindowEntry{AtMS: float64(atMS), Kind: report.KindFault, Text: text.Printable(what)}, report.ClassFault)
	}
	for _, round := range r.Result.Rounds {
		if round.Inputs > 0 {
			addFault(round.StartMS, "round "+round.Name+" began")
		}
	}
	for _, e := range r.Result.Events {
		addFault(e.AtMS, e.Text)
	}
	notes := r.addLogs(ctx, b, paths, focus)
	w := b.Finish()
	w.Notes = append(w.Notes, notes...)
	if w.FromMS > r.Result.WallMS {
		w.Notes = append(w.Notes, "The run ends at "+report.FormatPreciseTime(r.Result.WallMS)+".")
	}
	if w.ToMS < 0 {
		w.ToMS = max(w.FromMS, r.Result.WallMS)
	}
	return w, ctx.Err()
}

func (r *Recording) addLogs(ctx context.Context, b *report.WindowBuilder, paths map[string]string, focus *logFocus) (notes []string) {
	if len(r.LogMarks) == 0 {
		return []string{"The service's log is omitted, because this run did not record the times of its lines."}
	}
	var marks map[string]serverlog.Marks
	if err := json.Unmarshal(r.LogMarks, &marks); err != nil {
		return []string{text.Printable(fmt.Sprintf("The service's log is omitted, because its times cannot be read: %v.", err))}
	}
	for _, node := range slices.Sorted(maps.Keys(marks)) {
		log := instanceLog{files: r.Files, node: node, path: paths[node], marks: marks[node]}
		if problem := log.addTo(ctx, b, focus); problem != "" {
			notes = append(notes, text.Printable(fmt.Sprintf("The log of %s %s.", node, problem)))
		}
	}
	return append(notes, "A log line has the time at which assay saw it, which is late if the service buffers its output.")
}

// instanceLog is the log of one instance.
type instanceLog struct {
	files      fs.FS
	node, path string
	marks      serverlog.Marks
}

func (l *instanceLog) addTo(ctx context.Context, b *report.WindowBuilder, focus *logFocus) (problem string) {
	if !strings.HasSuffix(l.path, ".log") {
		return "is missing or compressed"
	}
	file, err := l.files.Open(l.path)
	if err != nil {
		return "cannot be opened: " + err.Error()
	}
	defer file.Close()
	reader := serverlog.MarkedReader{Log: file, Marks: l.marks, From: l.marks.SizeAt(b.Query.FromMS - 1), To: l.marks.SizeAt(math.MaxInt64)}
	if b.Query.ToMS >= 0 {
		reader.To = l.marks.SizeAt(b.Query.ToMS)
	}
	if focus != nil && reader.To-reader.From > maxIncidentLogBytes {
		centered := l.marks.SizeAt(focus.events[len(focus.events)-1].AtMS) - maxIncidentLogBytes/2
		reader.From = min(max(reader.From, centered), reader.To-maxIncidentLogBytes)
		reader.To = reader.From + maxIncidentLogBytes
		problem = fmt.Sprintf("is large, so only %d MiB were read, from %s to %s", maxIncidentLogBytes>>20,
			report.FormatPreciseTime(l.marks.TimeOf(reader.From)), report.FormatPreciseTime(l.marks.TimeOf(reader.To-1)))
	}
	order := int64(0)
	for logged := range serverlog.Entries(reader.Lines) {
		if ctx.Err() != nil {
			break
		}
		order++
		logged.At = max(0, logged.At-time.Microsecond) // it was written before it was seen, and so before events of that instant
		e := report.LogEntry(l.node, &logged)
		e.Order, e.Rank = order, focus.rank(&e)
		report.WindowBuilders{b}.Add(e, focus.classOf(&e))
	}
	if reader.Err != nil {
		return "cannot be read to its end: " + reader.Err.Error()
	}
	return problem
}

// logFocus rates log entries by their relevance to one input. A nil focus prefers none.
type logFocus struct {
	id     *regexp.Regexp
	events []Event // in order of time; not empty
}

func newLogFocus(m *Message) *logFocus {
	if len(m.Events) == 0 {
		return nil
	}
	return &logFocus{id: regexp.MustCompile(regexp.QuoteMeta(text.Printable(m.ID)) + `(\D|$)`), events: m.Events}
}

// rank grows with the time between an entry and the nearest event of the input.
func (f *logFocus) rank(e *report.WindowEntry) int64 {
	if f == nil {
		return 0
	}
	atMS := int64(math.Round(e.AtMS))
	next := sort.Search(len(f.events), func(i int) bool { return f.events[i].AtMS >= atMS })
	distance := func(i int) int64 { return max(f.events[i].AtMS-atMS, atMS-f.events[i].AtMS) }
	return 1 + min(distance(max(next-1, 0)), distance(min(next, len(f.events)-1)))
}

func (f *logFocus) classOf(e *report.WindowEntry) report.EntryClass {
	switch {
	case f != nil && f.id.MatchString(e.Text):
		return report.ClassExampleLog
	case e.Warning:
		return report.ClassLogWarning
	}
	return report.ClassLog
}
