// Package crashsteps names the episodes that crash a server at the steps of its disk protocol. Package
// nemesis plans them, and experiment/internal/steplearn chooses them.
package crashsteps

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// Situation is what precedes an episode's first disk step. With the zero value, the load is running.
type Situation string

// The situations. Some steps occur in only one of them.
const (
	Load    Situation = "load"    // the load has run for some time
	Restart Situation = "restart" // all nodes are starting after a kill
	Lag     Situation = "lag"     // a follower is catching up, possibly from a snapshot
	Rejoin  Situation = "rejoin"  // a deposed leader is rejoining, and may truncate its log
	// FirstStart means that a node is starting on an empty disk.
	FirstStart Situation = "first-start"
)

// prefix begins the name of each episode.
const prefix = "crash@"

// Episode is a situation, followed by a crash at each step. A later step is one of the preceding crash's recovery.
// An episode without steps is a survey: it only shows the steps of its situation.
type Episode struct {
	Situation Situation
	Steps     []disktrace.Step
}

// Surveys returns the names of the episodes with which learning begins. The first also ends with a restart.
func Surveys() []string {
	return []string{prefix + string(Load), prefix + string(Lag), prefix + string(Rejoin)}
}

// IsName reports whether an episode's name is one of this package.
func IsName(name string) bool { return strings.HasPrefix(name, prefix) }

// IsFirstStart reports whether a name is that of an episode with the situation FirstStart.
func IsFirstStart(name string) bool {
	return strings.HasPrefix(name+"@", prefix+string(FirstStart)+"@")
}

// NextRun returns the first episode, and the next ones that can share its run, up to a limit. One that wipes
// a node has a run of its own, because the wipe could excuse the damage of another.
func NextRun[E any](episodes []E, nameOf func(E) string, limit int) []E {
	wipes := func(e E) bool { return IsFirstStart(nameOf(e)) }
	if wipes(episodes[0]) {
		return []E{episodes[0]}
	}
	shared := slices.DeleteFunc(slices.Clone(episodes), wipes)
	return shared[:min(limit, len(shared))]
}

// Parse reads a name: crash[@SITUATION][@STEP...].
func Parse(name string) (e Episode, err error) {
	parts, situations := strings.Split(strings.TrimPrefix(name, prefix), "@"), []Situation{Load, Restart, Lag, Rejoin, FirstStart}
	if !strings.Contains(parts[0], "=") {
		e.Situation, parts = Situation(parts[0]), parts[1:]
		if !slices.Contains(situations, e.Situation) {
			return e, fmt.Errorf("unknown situation %q (want one of %v, or a disk step such as rename=FILE)", e.Situation, situations)
		}
	}
	for _, part := range parts {
		step, err := disktrace.ParseStep(part)
		if err != nil {
			return e, err
		}
		e.Steps = append(e.Steps, step)
	}
	return e, nil
}

// Name is the inverse of Parse.
func (e Episode) Name() string {
	var parts []string
	if e.Situation != "" {
		parts = append(parts, string(e.Situation))
	}
	for _, step := range e.Steps {
		parts = append(parts, step.String())
	}
	return prefix + strings.Join(parts, "@")
}

// HasOneSubject reports whether the steps are those of a particular node, instead of any.
func (e Episode) HasOneSubject() bool { return e.Situation == Lag || e.Situation == Rejoin }

// Describe returns the episode's purpose as a sentence.
func (e Episode) Describe() string {
	subject := map[Situation]string{
		"": "A node", Load: "A node", Restart: "A restarting node", Lag: "A follower that is catching up", Rejoin: "A deposed leader",
		FirstStart: "A node with an empty disk",
	}[e.Situation]
	if len(e.Steps) == 0 {
		return subject + " shows its disk steps, and then all nodes crash."
	}
	var steps []string
	for _, step := range e.Steps {
		steps = append(steps, disktrace.DescribeStep(step.String()))
	}
	return subject + " crashes after " + strings.Join(steps, ", and during its recovery after ") + "."
}
