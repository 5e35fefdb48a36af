// Package canary gives verdicts on an existing cluster while a run is in progress. A LiveCheck
// checks each window that package live builds, and prints its anomalies. A Canary extends that to a
// run without a time limit or a full history, which survives outages, lost topics and its own restarts.
//
// The caller resolves and runs the experiment, and writes its verdict.
package canary

import (
	"context"
	"log/slog"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/internal/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// Settings are the parts of a resolved experiment that its checks need.
type Settings struct {
	Target       *target.Target
	Nodes        int
	Stated       map[string]string // the options that were given
	Options      map[string]string // the effective options
	Retention    contract.Retention
	Workload     harness.Workload
	Time         time.Duration
	CheckTimeout time.Duration

	// experiment.Remote documents these.
	Topic, TopicPrefix, Metrics string
	Seen                        func(line string)
}

// Rules returns the guarantee against which a window is checked.
type Rules func(m *harness.Manifest, window *recorded.Run) (judge.Input, error)

// Experiment resolves, runs and checks the experiment of a canary.
type Experiment interface {
	// Resolve resolves it again, for an inspected cluster.
	Resolve(cluster *external.Config) (Settings, error)
	// RunAgain runs the workload with new clients. Times in its history count from start.
	RunAgain(ctx context.Context, start time.Time, log *slog.Logger) (harness.Execution, error)
	// SaveIncident checks a window, and writes its verdict and report to run.
	SaveIncident(run *histories.Run, m *harness.Manifest, window *recorded.Run) (*judge.Summary, error)
}

// Result is the result of a run's saved history, which LiveCheck.Complete amends.
type Result struct {
	*report.Document
	Stats *report.Stats

	// These are the evidence for --fail-on and --max-unavailable.
	Gaps         []judge.Reason
	Availability *live.Availability
	Announced    map[checker.Class]int64

	// Inconclusive lists the gaps for which the caller must make the verdict UNKNOWN, unless it is worse.
	Inconclusive []Gap
}

// Gap describes missing evidence.
type Gap struct {
	Reason      judge.Reason
	Explanation string
}

func (r *Result) addInconclusive(reason judge.Reason, explanation string) {
	r.Inconclusive = append(r.Inconclusive, Gap{reason, explanation})
}
