// What a hunt or another command contributes to a night.

package memory

import (
	"fmt"
	"strings"
	"time"
)

// Observation holds the failures and reruns of one command.
type Observation struct {
	ID        string       `json:"id"` // unique within a night
	Build     Build        `json:"build"`
	Sightings []Sighting   `json:"sightings,omitempty"`
	Reruns    []Rerun      `json:"reruns,omitempty"`
	Search    Search       `json:"search,omitzero"`
	List      ListProgress `json:"list,omitzero"`
	// Inconclusive means that no run had a verdict, so the absence of a failure proves nothing.
	Inconclusive bool `json:"inconclusive,omitempty"`
}

// Build describes the tested system.
type Build struct {
	System  string `json:"system"` // as in Symptom.Target
	Commit  string `json:"commit,omitempty"`
	Version string `json:"version,omitempty"`
	Target  string `json:"target,omitempty"`  // the value of --target; "": System
	Program string `json:"program,omitempty"` // the value of --program
}

func (b *Build) revision() Revision { return Revision{Commit: b.Commit, Version: b.Version} }

// Symptom has the fields by which a hunt groups failures; see hunt.Symptom.
type Symptom struct {
	Target   string `json:"target"`
	Mode     string `json:"mode"`
	Workload string `json:"workload,omitempty"`
	Class    string `json:"class"`
	Rule     string `json:"rule,omitempty"` // the violated invariant
	Detail   string `json:"detail,omitempty"`
	Cause    string `json:"cause,omitempty"`
	After    string `json:"after,omitempty"`
	File     string `json:"file,omitempty"`
}

// ruleName returns Rule without the description of an exit.
func (s Symptom) ruleName() string {
	name, _, _ := strings.Cut(s.Rule, ":")
	return name
}

// matches reports whether two symptoms are equal. A simulation does not record the preceding fault,
// so its symptom matches that of a real-time run after any fault.
func (s Symptom) matches(other Symptom) bool {
	if s.After == "" || other.After == "" {
		s.After = other.After
	}
	return s == other
}

// Sighting is a failure in one or more runs. If its incident violated invariants, its symptom is
// the first violation, because the resulting damage differs from run to run.
type Sighting struct {
	ID       string    `json:"id"`              // of the symptom, as `assay run --symptom` takes it
	Group    string    `json:"group,omitempty"` // the hunt's group, as --accept takes it
	Title    string    `json:"title"`
	Symptom  Symptom   `json:"symptom"`
	Related  []Symptom `json:"related,omitempty"` // see Problem.Related
	Count    int       `json:"count"`             // of runs
	Accepted bool      `json:"accepted,omitempty"`
	Report   string    `json:"report,omitempty"` // relative to the night's directory
	Plan     *Plan     `json:"plan,omitempty"`
	Command  []string  `json:"command,omitempty"` // assay arguments, if there is no plan
	Of       string    `json:"of,omitempty"`      // the problem that recurred in this form when it was rerun
	// OtherIDs are those of less exact symptoms, under which a history may have the problem.
	OtherIDs []string `json:"other_ids,omitempty"`
}

// The target and class of failures that have only a command.
const referenceTarget, classUnidentified = "reference", "unidentified"

// CommandSighting returns a failure of the reference broker that has no symptom, such as a matrix
// row without its expected anomaly. The mode and name identify it, and args repeat it.
func CommandSighting(mode, name, title string, args []string) Sighting {
	return Sighting{
		ID: fmt.Sprintf("%s-%08x", classUnidentified, hash(mode+"\n"+name)), Title: title, Count: 1, Command: args,
		Symptom: Symptom{Target: referenceTarget, Mode: mode, Class: classUnidentified, Detail: name},
	}
}

// Plan is an experiment that showed a failure. It names no target, program, file or address. It is
// never modified.
type Plan struct {
	Symptom  string            `json:"symptom"` // the ID of the symptom that it showed
	Env      string            `json:"env"`
	Mode     string            `json:"mode"`
	Workload string            `json:"workload"`
	Options  map[string]string `json:"options,omitempty"`
	Nodes    int               `json:"nodes"`
	Time     time.Duration     `json:"time_ns"`
	Rate     int               `json:"rate"`
	Clients  int               `json:"clients"`
	Seed     uint64            `json:"seed"`
	Faults   string            `json:"faults"` // the text of a plan file
}

// Trial is the state of the test that `assay fixed` applies, for a plan.
type Trial struct {
	// Bad has a letter for each run that measured the failure rate, and Good for each run after that
	// and after the last sighting: f(ailed), p(assed) or i(nconclusive).
	Bad  string `json:"bad,omitempty"`
	Good string `json:"good,omitempty"`
	// Needed is the number of clean runs that show a fix. It is 0 while the failure rate is unknown.
	Needed int `json:"needed,omitempty"`
}

// Rerun is the result of repeating a problem's plan or command. A failure also needs a Sighting.
type Rerun struct {
	Problem      string `json:"problem"`
	Passed       int    `json:"passed"`
	Failed       int    `json:"failed"`
	Inconclusive int    `json:"inconclusive"`
	Skipped      string `json:"skipped,omitempty"` // why it could not run
	Report       string `json:"report,omitempty"`  // of the first group of a failing run, like Sighting.Report

	Plan  *Plan `json:"plan,omitempty"`
	Trial Trial `json:"trial,omitzero"`  // including the runs of earlier nights
	Fixed bool  `json:"fixed,omitempty"` // the verdict of Trial
}
