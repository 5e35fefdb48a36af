package nemesis

import (
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file has the decisive episodes that crash nodes at steps of their disk protocol. Package crashsteps
// defines their names.

// SwarmCrashSteps is the variant of Swarm that learns the kinds of disk step, and crashes at each. Its plan has
// only the episodes from which the first kinds are learned; experiment.Catalog.Run continues from there.
const SwarmCrashSteps = Swarm + "/crash-steps"

const (
	// surveyTime is how long the load gets to show its rare steps. It is below the wait for a disk step.
	surveyTime = 8 * time.Second
	// lagTime is how long a follower stays down, so that the leader may delete the log that it needs.
	lagTime = 7 * time.Second
	// rewriteTime is how long clients write between two crashes. With more, a snapshot could replace the damage.
	rewriteTime = 300 * time.Millisecond
)

// crashDefinition returns the episode with a name such as "crash@restart@rename=meta.tmp".
func crashDefinition(name string) (decisiveDefinition, error) {
	episode, err := crashsteps.Parse(name)
	if err != nil {
		return decisiveDefinition{}, fmt.Errorf("%s/%s: %w", Swarm, name, err)
	}
	write := func(d *episodeDraft) { d.crashAtSteps(episode) }
	return decisiveDefinition{name: name, why: episode.Describe(), write: write, isFinal: true}, nil
}

// crashAtSteps arranges a situation, and crashes at each step in turn. Once the cluster has recovered and clients
// have written, it crashes again, because the first recovery may have hidden damage that the second cannot.
func (d *episodeDraft) crashAtSteps(e crashsteps.Episode) {
	d.require(hasCapability[harness.DiskStopper](d.Cluster), "a disk that can stop at a step")
	subject := d.arrange(e)
	for i, step := range e.Steps {
		if len(d.steps) > 0 {
			d.now -= minGap // the disks are watched from before the preceding heal
		}
		d.crashAt(step, subject, i == len(e.Steps)-1)
	}
	last := d.inject(nil, d.crash+":"+d.widestRole())
	if len(d.steps) > 1 {
		last.When = d.await(harness.When{Moment: harness.StateRecovered, Later: rewriteTime}, decisiveRecoveryTime)
	}
	d.heal(last)
}

// arrange adds the steps of a situation. It returns the one whose node is in that situation, or nil for all nodes.
func (d *episodeDraft) arrange(e crashsteps.Episode) (subject *harness.Strike) {
	switch e.Situation {
	case crashsteps.Load:
		d.now += surveyTime
	case crashsteps.Restart:
		d.heal(d.inject(nil, "kill:"+d.widestRole()))
	case crashsteps.FirstStart:
		subject = d.arrangeFirstStart(len(e.Steps) == 0)
	case crashsteps.Lag:
		d.require(d.size > 1, "a second replica")
		subject = d.inject(nil, "kill:"+d.role(RoleFollower))
		d.now += lagTime
		d.heal(subject)
	case crashsteps.Rejoin:
		subject = d.takeAway(RoleLeader, nil)
		d.now += writeTime / 3
		d.healAfterFailover(subject, shortOverlap)
	}
	return subject
}

// crashAt adds a crash at a disk step. A kill keeps all that precedes the step, and a power loss only what has been
// synced. Without a subject, all nodes crash if the guarantee covers that, so that none can repair another.
func (d *episodeDraft) crashAt(step disktrace.Step, subject *harness.Strike, isLast bool) {
	fault := "kill"
	overtakesEarlierSteps := d.StrictDisk && step.Op.RemovesName()
	if step.Op.IsSync() || step.Op.IsTear() || overtakesEarlierSteps {
		fault = "power"
	}
	crashesAll := subject == nil && (fault == "kill" || d.crash == "power")
	if crashesAll {
		fault += ":" + d.widestRole()
	}
	crashed := d.inject(nil, fault+"@"+step.String())
	if subject != nil {
		crashed.NodesOf = subject.ID
	}
	if crashesAll && isLast && d.size > 1 {
		crashed.ReadsFirst = minGap
		d.waits += harness.DefaultOpTimeout
	}
	d.heal(crashed)
}

// widestRole returns the role with which a crash affects the most nodes.
func (d *episodeDraft) widestRole() string {
	if d.supports(d.crash + ":" + RoleEverything) {
		return RoleEverything
	}
	return RoleAll
}
