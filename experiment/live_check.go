package experiment

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/workloads/log"
)

// LiveCheck is the Monitor of a run on an existing cluster. It prints anomalies as they are found.
// Each check covers a window: a self-contained history of the recent operations. The verdict comes
// from the whole history, in which retention may have hidden a loss that a window showed.
type LiveCheck struct {
	unmonitored
	Counters *live.Counters
}

// NewLiveCheck returns the live check of a run.
func NewLiveCheck(rec *Recording) *LiveCheck {
	return &LiveCheck{unmonitored: unmonitored{rec}, Counters: live.NewCounters()}
}

// Execute implements Monitor.
func (l *LiveCheck) Execute(ctx context.Context, c harness.Cluster, history io.Writer, log *slog.Logger) (harness.Execution, error) {
	monitor := live.New(l.Config(c))
	t, err := l.rec.NewTest(c, io.MultiWriter(history, monitor), log)
	if err != nil {
		return harness.Execution{}, err
	}
	t.Workload = live.Workload{Workload: t.Workload, Monitor: monitor}
	return l.rec.RunTest(ctx, t)
}

// Config returns the configuration of a live.Monitor that checks and announces each window.
func (l *LiveCheck) Config(c harness.Cluster) live.Config {
	start := l.rec.historyStart
	return live.Config{
		Open: c.Open, Clock: func() time.Duration { return time.Since(start) },
		Retention: l.rec.guarantee.Retention, Counters: l.Counters, Unavailable: l.announceOutages,
		Check: func(w *live.Window) []checker.Anomaly {
			j := l.CheckWindow(w)
			if cluster, ok := c.(*external.Cluster); ok && slices.ContainsFunc(j.Anomalies, JustifiesKeepingTopic) {
				if err := cluster.KeepTopic(); err != nil {
					l.Printf("%s", judge.OneLine(err))
				}
			}
			return l.Announce(j)
		},
		Unreadable: func(part int32, err error) {
			l.Printf("partition %d cannot be checked at present: %s", part, judge.OneLine(err))
		},
	}
}

// CheckWindow runs the checkers on one window.
func (l *LiveCheck) CheckWindow(w *live.Window) *judge.Judgement {
	m, run := *l.rec.Manifest, recorded.Of(w.History)
	in, err := l.rec.catalog.rulesForRun(&m, nil, run)
	in.History, in.Rules, in.Faults, in.Timeout, in.Err = run, log.Judging, []string{}, l.rec.CheckTimeout, err
	return new(judge.Judge(context.Background(), in))
}

// Announce counts and prints the lost and duplicated messages of a window. It returns all
// anomalies.
func (l *LiveCheck) Announce(j *judge.Judgement) []checker.Anomaly {
	for i := range j.Anomalies {
		if a := &j.Anomalies[i]; a.Class == checker.LostWrite || a.Class == checker.Duplicate {
			l.Counters.CountAnomalies(a)
		}
	}
	all := j.Report.Anomalies()
	l.announceMessages(all, checker.LostWrite, "LOST", "acknowledged message")
	l.announceMessages(all, checker.Duplicate, "DUPLICATED", "message")
	return all
}

// announceMessages prints one line for each partition with anomalies of a class.
func (l *LiveCheck) announceMessages(all []checker.Anomaly, class checker.Class, label, noun string) {
	offsets := make(map[int32][]int64)
	for i := range all {
		if a := &all[i]; a.Class == class && len(a.Offsets) > 0 {
			offsets[a.Part] = append(offsets[a.Part], a.Offsets[0])
		}
	}
	for _, part := range slices.Sorted(maps.Keys(offsets)) {
		first, last := slices.Min(offsets[part]), slices.Max(offsets[part])
		where := fmt.Sprintf("offsets %d to %d", first, last)
		if first == last {
			where = fmt.Sprintf("offset %d", first)
		}
		l.Printf("%s: %s in partition %d, %s", label, text.Count(len(offsets[part]), noun), part, where)
	}
}

// announceOutages prints the partitions that are unavailable now.
func (l *LiveCheck) announceOutages(o live.Outages) {
	var found []string
	add := func(symptom string, parts []int32) {
		if len(parts) > 0 {
			var ids []string
			for _, id := range parts {
				ids = append(ids, fmt.Sprint(id))
			}
			found = append(found, symptom+" in partition "+strings.Join(ids, ","))
		}
	}
	add("no write is acknowledged", o.Writes)
	add("reads fail", o.Reads)
	if len(found) == 0 {
		l.Printf("all partitions are available again")
		return
	}
	l.Printf("UNAVAILABLE: %s", strings.Join(found, "; "))
}

// Printf prints a line with the time, if the run has a Remote.Seen.
func (l *LiveCheck) Printf(format string, args ...any) {
	if seen := l.rec.Remote.Seen; seen != nil {
		seen(time.Now().Format(time.TimeOnly) + "  " + fmt.Sprintf(format, args...))
	}
}

// Complete implements Monitor.
func (l *LiveCheck) Complete(res *Result) {
	totals := l.Counters.Totals()
	res.announced = map[checker.Class]int64{checker.LostWrite: totals.Lost, checker.Duplicate: totals.Duplicated}
	missed := totals.Lost
	for i := range res.Summary.Anomalies {
		if a := &res.Summary.Anomalies[i]; a.Class == checker.LostWrite {
			missed -= a.Count
		}
	}
	if missed <= 0 {
		return
	}
	res.Summary.Linearizability.Add(checker.Linearizability{
		Result: checker.Unchecked, Reason: "the final read does not confirm a loss that was announced during the run",
	})
	why := fmt.Sprintf("the final read does not confirm %s announced during the run: "+
		"the messages have returned, or retention has removed their offsets", text.Count(missed, "lost write"))
	if missed == totals.Lost { // the verdict reflects no loss at all
		res.MarkInconclusive(judge.ReasonMissingEvidence, why)
	} else {
		res.Warnings = append(res.Warnings, why)
	}
}
