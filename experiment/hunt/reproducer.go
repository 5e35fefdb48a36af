// Saves a failing run with the fault plan and the command that repeat it. The files go into the
// directory of the run's group, which is the set of failing runs with the same symptom.

package hunt

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/nemesis/planfile"
	"github.com/assay-project/assay/report"
)

// Reproducer is a failing run, with a plan file and a command that repeat its experiment.
type Reproducer struct {
	Run         string `json:"run"`
	Plan        string `json:"plan"`
	Command     string `json:"command"` // to be run in the group's directory
	Workload    string `json:"workload"`
	Explanation string `json:"explanation"`
	Faults      int    `json:"faults"` // in the plan
	// Reruns counts the runs of Command that began after the plan was chosen. Recurred counts those
	// with this failure, and FailedOtherwise those with only other violations.
	Reruns          int `json:"reruns"`
	Recurred        int `json:"recurred"`
	FailedOtherwise int `json:"failed_otherwise"`
	// FarLarger counts the recurrences that may be another bug; see Occurrence.FarLarger.
	FarLarger int `json:"far_larger,omitempty"`

	spec     experiment.Resolved // with the plan as read back from the file
	target   string              // the value of --target in Command, if it is a file
	planText string
	duration time.Duration
	failure  failure
	evidence string // the sections of the report that describe Run
}

func (p *Reproducer) describeRecurrence() string {
	if p.Reruns == 0 {
		return "not rerun"
	}
	s := fmt.Sprintf("recurred in %d of %s", p.Recurred, text.Count(p.Reruns, "rerun"))
	if p.FarLarger > 0 {
		s += fmt.Sprintf(", in %d with a far larger failure", p.FarLarger)
	}
	if p.FailedOtherwise > 0 {
		s += fmt.Sprintf(" (%d more had another violation)", p.FailedOtherwise)
	}
	return s
}

// saveReproducer copies a run to the given name in its group's directory, and writes plan.yaml. If
// only writing fails, it returns the reproducer too.
func (h *hunter) saveReproducer(g *Group, res *experiment.Result, f *failure, name string) (*Reproducer, error) {
	spec, err := experiment.RerunSpec(res.Summary.Run)
	if err != nil {
		return nil, err
	}
	if !g.isViolation() {
		spec.Gate = h.Spec.Gate
	}
	resolved, err := h.catalog.ResolveOffline(spec) // it states its environment
	if err != nil {
		return nil, err
	}
	p := &Reproducer{
		Run: path.Join(g.ID, name), Workload: spec.Workload,
		Explanation: f.anomaly.Explanation, Faults: len(spec.Plan.Plan.Strikes),
		spec: resolved, failure: *f, duration: time.Duration(res.Summary.WallMS+res.Summary.CheckMS) * time.Millisecond,
		planText: string(planfile.Marshal(*spec.Plan.Plan)),
	}
	p.evidence = h.describeRun(res, f, &spec) + describeRestarts(res, f, name)
	var targetErr error
	if file := spec.TargetFile; file != nil {
		if p.target, targetErr = copyTarget(h.path(g.ID), file); targetErr != nil {
			p.target = file.Path
			targetErr = errors.Join(targetErr, os.RemoveAll(h.path(g.ID, targetDir)))
		}
		p.evidence += targetNote(p.target, file)
	}
	p.Run, err = h.copyRun(res, p.Run, h.commandInRun(spec, p.target))
	return p, errors.Join(err, targetErr, h.savePlan(g, p, planFile))
}

// commandInRun returns the command that repeats a kept run from its own directory. targetFile is
// absolute, relative to the run's parent directory, or empty for the spec's own target.
func (su *setup) commandInRun(spec experiment.Spec, targetFile string) string {
	spec.Plan.File = report.OwnPlan
	switch {
	case spec.TargetFile == nil:
	case filepath.IsLocal(targetFile):
		spec.Target = filepath.Join("..", targetFile)
	default:
		spec.Target = spec.TargetFile.Path
	}
	if isPath := filepath.Base(spec.Program) != spec.Program; isPath && spec.Program != "" {
		if abs, err := filepath.Abs(spec.Program); err == nil {
			spec.Program = abs
		}
	}
	return su.catalog.Command(spec)
}

func (su *setup) savePlan(g *Group, p *Reproducer, name string) (err error) {
	p.Plan, p.spec.Plan.File = path.Join(g.ID, name), name
	spec := p.spec.Spec
	spec.Target = cmp.Or(p.target, spec.Target)
	p.Command = su.catalog.Command(spec)
	if g.isViolation() {
		p.Command += " --symptom " + g.Symptom.id()
	}
	if err = atomicfile.Write(su.path(p.Plan), []byte(p.planText)); err != nil {
		return err
	}
	p.spec.Plan, err = su.catalog.ReadPlan(su.path(p.Plan))
	return err
}

func (h *hunter) replaceReproducer(g *Group, smaller *experiment.Result) error {
	const name = "shrunk"
	original := cmp.Or(g.Original, g.Reproducer)
	if err := cmp.Or(h.savePlan(g, original, "original-plan.yaml"), os.RemoveAll(h.path(g.ID, name))); err != nil {
		return err
	}
	f := h.known.recurrenceOf(g, smaller)
	p, err := h.saveReproducer(g, smaller, f, name)
	if p == nil {
		return err
	}
	g.Original, g.Reproducer, g.NotShrunk = original, p, ""
	g.Title, g.Resembles = f.provenTitle(smaller), h.known.resemblances(smaller, f) // they describe the reported run
	if p.Faults == 0 {
		g.Title = f.titleWithoutFaults()
	}
	return err
}
