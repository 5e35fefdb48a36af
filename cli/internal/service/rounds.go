package service

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/output/usage"
)

// requirements is a bit set of a round's preconditions on the service and the cluster.
type requirements int

const (
	needsOutputTopic requirements = 1 << iota
	needsDeadLetters
	needsCommits
	needsGroup
	needsUnusedPartition
	needsThreeBrokers
)

// The rounds that other files refer to.
const outageRound, dependencyRound, malformedRound = "output-outage", "dependency", "malformed-input"

// round is a phase of the test that injects one kind of fault.
type round struct {
	name  string
	needs requirements
	// repeats is the maximum number of injections. A fault is repeated if its effect depends on
	// timing.
	repeats int
	// inject injects the fault while the process runs, and then heals it. It returns a reason with
	// any status other than RoundFired.
	inject func(*driver, *process) (view.RoundStatus, string)
	help   string // describes the fault in --help
}

// defaultRounds returns the default rounds, beginning with the quick ones for common bugs. Withheld
// output precedes rejected output: both expose an early commit, but the latter would misdiagnose it
// as an ignored error. Likewise, the backlog precedes the rebalance, which also has one.
func defaultRounds() []round {
	return []round{
		{"withheld-output", needsOutputTopic, 1, (*driver).withholdOutput,
			"one producer connection hangs; the service is killed if it commits past that output, or after two commit intervals"},
		{"rejected-output", needsOutputTopic, 1, (*driver).rejectOutputOnce,
			"INVALID_RECORD for one Produce request; if the service then closes all its connections, assay restarts it and says so"},
		{"kill-before-commit", needsCommits, 1, (*driver).killBeforeCommit,
			"SIGKILL just before an OffsetCommit or EndTxn takes effect"},
		{"sigterm", 0, 2, (*driver).terminateWhileBusy,
			"SIGTERM under load, and SIGKILL after 10 s"},
		{"kill-at-early-commit", needsCommits, 3, (*driver).killAtEarlyCommit,
			"SIGKILL at a commit that covers an input without output; a service that makes no such commit avoids the fault"},
		{"aborted-input", 0, 1, (*driver).abortInput,
			"the input comes in committed and aborted transactions"},
		{"kill-after-commit", needsCommits, 1, (*driver).killAfterCommit,
			"SIGKILL just after an OffsetCommit or EndTxn takes effect"},
		{"kill-while-busy", 0, 2, (*driver).killWhileBusy,
			"SIGKILL under load"},
		{"repeated-rejections", needsOutputTopic, 1, (*driver).rejectOutputRepeatedly,
			"like rejected-output, for three Produce requests"},
		{"rejected-dead-letter", needsOutputTopic | needsDeadLetters, 1, (*driver).rejectDeadLetter,
			"INVALID_RECORD for all output, up to and including the first dead letter; a service that stops instead avoids the fault"},
		{"retriable-errors", needsOutputTopic, 1, (*driver).failOutputRetriably,
			"NOT_ENOUGH_REPLICAS for three Produce requests"},
		{"unacknowledged-output", needsOutputTopic, 1, (*driver).dropAcknowledgement,
			"an output is stored, and its connection closes before the response"},
		{"kill-before-first-commit", needsUnusedPartition, 1, (*driver).killBeforeFirstCommit,
			"a partition gets its first message while the service is down"},
		{outageRound, needsOutputTopic, 1, (*driver).rejectOutputForLong,
			"NOT_ENOUGH_REPLICAS for all output, during --outage"},
		{"backlog", 0, 1, (*driver).startBehindBacklog,
			"the service starts behind about ten seconds of work, up to 5,000 inputs"},
		{"rebalance", needsGroup, 1, (*driver).rebalance,
			"a second instance joins under continuous load, and gets SIGTERM"},
		{"pause", needsGroup, 1, (*driver).pauseAndReplace,
			"SIGSTOP until a second instance has taken over, and then SIGCONT"},
		{"output-failover", needsOutputTopic | needsThreeBrokers, 1, (*driver).failOverOutput,
			"a leader is killed before it has replicated an output; in each failover, the metadata still lists the broker"},
		{"input-failover", needsThreeBrokers, 1, (*driver).failOverInput,
			"a leader of the input is killed"},
		{"coordinator-failover", needsGroup | needsThreeBrokers, 1, (*driver).failOverCoordinator,
			"the group coordinator is killed"},
		{dependencyRound, 0, 1, (*driver).breakDependency,
			"your own fault, with --break and --heal"},
		// This round is last, because it can block the service permanently.
		{malformedRound, 0, 2, (*driver).sendMalformed,
			"each partition gets the value of --malformed between good inputs; only the good inputs need an output"},
	}
}

func allRounds() []round {
	return append(defaultRounds(), round{"coordinator-removal", needsGroup | needsThreeBrokers, 3, (*driver).removeCoordinator,
		"the group coordinator is killed, and disappears from the metadata"})
}

// RoundNames returns the names of all rounds, the default ones first.
func RoundNames() (names []string) {
	for _, r := range allRounds() {
		names = append(names, r.name)
	}
	return names
}

// RoundHelp returns a line "NAME: FAULT" for each round, in the order of RoundNames.
func RoundHelp() string {
	var lines []string
	for _, r := range allRounds() {
		lines = append(lines, r.name+": "+r.help)
	}
	return strings.Join(lines, "\n")
}

// missingFlags returns the flags without which a round cannot run, or "" if they are set.
func (o *Options) missingFlags(round string) string {
	switch {
	case round == dependencyRound && o.Break == "":
		return "--break and --heal"
	case round == malformedRound && o.Malformed == nil:
		return "--malformed"
	}
	return ""
}

func (o *Options) defaultRoundNames() []string {
	return slices.DeleteFunc(RoundNames()[:len(defaultRounds())], func(name string) bool { return o.missingFlags(name) != "" })
}

func (o *Options) selectRounds() (plan []round, err error) {
	known, names, skip := RoundNames(), o.Rounds, o.Skip
	for _, name := range slices.Concat(names, skip) {
		if !slices.Contains(known, name) {
			return nil, usage.Unknown("round", name, known)
		}
	}
	if len(names) == 0 {
		names = o.defaultRoundNames()
	}
	for _, name := range names {
		if !slices.Contains(skip, name) {
			plan = append(plan, allRounds()[slices.Index(known, name)])
		}
	}
	if len(plan) == 0 {
		return nil, errors.New("--skip leaves no round to run")
	}
	return plan, nil
}

// unmetRequirement explains why a round cannot run, or returns "".
func (d *driver) unmetRequirement(needs requirements) string {
	commits, _ := d.commitsSoFar()
	switch {
	case needs&needsOutputTopic != 0 && len(d.profile.topics) == 0:
		return "the output is not a topic"
	case needs&needsDeadLetters != 0 && len(d.Out) == len(d.profile.topics):
		return "--out has no dead-letter topic"
	case needs&needsCommits != 0 && commits == 0:
		return "the service commits no offsets"
	case needs&needsGroup != 0 && len(d.cluster.Members()) == 0:
		return "the service is not in a consumer group"
	case needs&needsUnusedPartition != 0 && d.feeder.partitions == d.partitions:
		return "no input partition is unused"
	case needs&needsThreeBrokers != 0 && d.Cluster.Nodes < 3:
		return "a failover needs three brokers"
	}
	return ""
}

// runRound records a round, and prints a line about it.
func (d *driver) runRound(name string, run func() (view.RoundStatus, string)) {
	began, duplicated := time.Now(), d.tally().duplicated
	d.rounds = append(d.rounds, view.Round{Name: name, StartMS: d.elapsed(began).Milliseconds()})
	d.fault = faultState{dropCause: droppedInput}
	for _, in := range d.procs.instances {
		in.exits = 0
	}
	r := &d.rounds[len(d.rounds)-1]
	r.Status, r.Detail = run()
	r.DurationMS, r.Duplicated = time.Since(began).Milliseconds(), max(0, d.tally().duplicated-duplicated)
	if d.ctx.Err() != nil {
		r.Status, r.Detail = view.RoundUnfinished, ""
	} else if r.Inputs > 0 {
		d.Log(fmt.Sprintf("%s: %s, %s", name, strings.ReplaceAll(string(r.Status), "-", " "), text.Count(r.Inputs, "input")))
	}
}

func (d *driver) injectAndSettle(r round) (status view.RoundStatus, detail string) {
	if flags := d.missingFlags(r.name); flags != "" {
		return view.RoundNotFired, "it needs " + flags
	}
	if why := d.unmetRequirement(r.needs); why != "" {
		return view.RoundNotApplicable, why
	}
	violations := d.countViolations()
	for i := range r.repeats {
		p := d.awaitRunning()
		if p == nil {
			break
		}
		d.feeder.rate = steadyRate
		result, why := r.inject(d, p)
		if i == 0 {
			status, detail = result, why
		}
		d.settleAndRecover()
		if result != view.RoundFired || d.countViolations() > violations {
			break
		}
	}
	return status, detail
}

// firedIf returns the status of a triggered fault, with the given reason if it did not fire.
func firedIf(fired bool, otherwise string) (view.RoundStatus, string) {
	if fired {
		return view.RoundFired, ""
	}
	return view.RoundNotFired, otherwise
}

// triggerTimeout limits the wait for the service's next output or commit.
func (d *driver) triggerTimeout() time.Duration {
	return d.Cluster.Patience/2 + 3*max(d.profile.latency, d.profile.commitDelay)
}
