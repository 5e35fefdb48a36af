// The result of a hunt, and its verdict. A hunt makes search runs, which look for failures with
// decisive or random faults, and investigation runs, which repeat and shrink those failures.

package hunt

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/internal/steplearn"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/trends/memory"
)

// Result is the content of hunt.json, and the output of `assay hunt --json`. Paths in it are relative
// to Out.
type Result struct {
	Out         string   `json:"out"`
	Seed        uint64   `json:"seed"`
	Env         string   `json:"env"`
	Target      string   `json:"target"`
	Version     string   `json:"version,omitempty"`
	Verdict     string   `json:"verdict"`
	Exit        int      `json:"exit"`
	Finished    bool     `json:"finished"` // false: the hunt is running, or was killed
	Interrupted bool     `json:"interrupted"`
	Error       string   `json:"error,omitempty"`
	Unknown     []string `json:"unknown"` // empty unless the verdict is unknown

	// Past compares the hunt with its failure history. It is nil without one.
	Past *memory.Report `json:"past,omitempty"`
	// Observation is what the hunt adds to a history.
	Observation memory.Observation `json:"observation"`
	RerunsOnly  bool               `json:"reruns_only,omitempty"`

	// UnmatchedIDs are the group IDs in --accept that have matched no failure.
	UnmatchedIDs []string `json:"unmatched_ids,omitempty"`

	FailOn []string `json:"fail_on,omitempty"`
	// Guarantee is what the settings of all search runs guarantee, and Tested has the promises that any run tested.
	Guarantee judge.Guarantee `json:"guarantee,omitzero"`
	Tested    []judge.Promise `json:"tested,omitempty"`
	// Untested has the promises that keep the hunt from passing.
	Untested []UntestedPromise `json:"untested,omitempty"`
	// Inconclusive groups the anomalies of runs without a verdict. They have reports, but do not fail the hunt.
	Inconclusive []*Group `json:"inconclusive,omitempty"`
	// Messages sums what became of the messages of the search runs.
	Messages checker.Messages `json:"messages,omitzero"`

	Runs           Counts               `json:"runs"`
	List           List                 `json:"list"`
	Groups         []*Group             `json:"groups"`
	Problems       []*Problem           `json:"problems"`
	Configurations []*Configuration     `json:"configurations"`
	NeverReached   []Gap                `json:"never_reached"`
	Rules          []checker.RuleCount  `json:"rules,omitempty"`
	Exemptions     []judge.ExemptionUse `json:"exemptions,omitempty"`
	// ExemptionRuns has the first search run that used each exemption, by its name.
	ExemptionRuns map[string]ExemptionRun `json:"exemption_runs,omitempty"`

	Jobs     int   `json:"jobs"` // peak number of concurrent runs
	BudgetMS int64 `json:"budget_ms"`
	WallMS   int64 `json:"wall_ms"`
	// SearchMS sums the durations of the search runs, and InvestigationMS those of all other runs.
	SearchMS        int64 `json:"search_ms"`
	InvestigationMS int64 `json:"investigation_ms"`

	openFailures int // in all runs; --accept covers none of them
	// failedControls counts the conclusive runs without faults. Their failures may be accepted, but they prove no pass.
	failedControls  int
	undecidedLoss   string // the ID of the first one that --accept does not cover
	undecidedOutage string // the name of the first run that had an outage on an overloaded machine
	skipped         []Gap  // modes and workloads that are not searched
	pastErr         error  // why the history was not saved
}

// ExemptionRun is a kept run with an anomaly that an exemption covers.
type ExemptionRun struct {
	Run       string `json:"run"`
	Reproduce string `json:"reproduce"`
}

// Counts counts search runs by verdict.
type Counts struct {
	Total     int `json:"total"`
	Valid     int `json:"valid"`
	Permitted int `json:"permitted"`
	Invalid   int `json:"invalid"`
	Unknown   int `json:"unknown"`
	Error     int `json:"error"`
	Cancelled int `json:"cancelled"` // cut short by the end of the hunt; not part of Total
	// Undecided is the part of Invalid that has only accepted failures, and is inconclusive without them.
	Undecided int `json:"undecided"`
	// Linearizable and NotLinearizable count the runs with that result, whatever their verdicts. The
	// others were not checked.
	Linearizable    int `json:"linearizable"`
	NotLinearizable int `json:"not_linearizable"`
}

func (c *Counts) add(s *judge.Summary) {
	c.Total++
	switch s.Linearizability.Result {
	case checker.Linearizable:
		c.Linearizable++
	case checker.NotLinearizable:
		c.NotLinearizable++
	}
	switch s.Exit {
	case judge.ExitValid:
		c.Valid++
	case judge.ExitPermitted:
		c.Permitted++
	case judge.ExitInvalid:
		c.Invalid++
	case judge.ExitUnknown:
		c.Unknown++
	default:
		c.Error++
	}
}

func (c *Counts) conclusive() int { return c.Valid + c.Permitted + c.Invalid - c.Undecided }

func (c *Counts) inconclusive() int { return c.Unknown + c.Undecided }

// Configuration is a mode and workload that the hunt searches.
type Configuration struct {
	Mode     string            `json:"mode"`
	Workload string            `json:"workload"`
	Set      map[string]string `json:"set"` // the options that are not randomized
	Runs     Counts            `json:"runs"`
	Coverage Coverage          `json:"coverage"`
	// Recommended has the vendor's durability options. They overrode Set in RecommendedRuns runs.
	Recommended     map[string]string `json:"recommended,omitempty"`
	RecommendedRuns int               `json:"recommended_runs,omitempty"`

	// FailsWithoutFaults means that its control run failed and could not be checked in full, so the hunt injects no faults.
	FailsWithoutFaults bool `json:"fails_without_faults,omitempty"`

	spec     experiment.Resolved
	listSpec experiment.Resolved // for the list of decisive episodes; it has no Nemesis yet
	learner  *steplearn.Learner  // nil unless the list has its crash episodes
}

// Group is a failure group: the forbidden incidents that share a symptom. Its ID is also the name
// of its directory.
type Group struct {
	ID        string        `json:"id"`
	Title     string        `json:"title"`
	Symptom   Symptom       `json:"symptom"`
	Accepted  bool          `json:"accepted"`
	Resembles []Resemblance `json:"resembles,omitempty"`
	Count     int           `json:"count"` // of search runs
	Seeds     []uint64      `json:"seeds"` // at most maxListedSeeds
	// OtherRuns counts the reruns and shrink attempts with this failure, whichever group they were for.
	OtherRuns int `json:"other_runs"`
	// Occurrences lists the runs of Seeds, the reruns, and any other run that showed something new.
	Occurrences []Occurrence `json:"occurrences,omitempty"`
	// AcceptedTwin is an accepted group ID whose symptom differs from this one only in the cause,
	// or only in the preceding fault. It does not accept this group.
	AcceptedTwin string `json:"accepted_twin,omitempty"`
	// Accept has the IDs that --accept needs for all of an unaccepted group's failures, beginning with its own.
	Accept []string `json:"accept,omitempty"`
	// Also has the titles of the other symptoms of these runs, by ID.
	Also map[string]string `json:"also,omitempty"`
	// AlsoResembles has the findings that those symptoms resemble.
	AlsoResembles map[string][]Resemblance `json:"also_resembles,omitempty"`
	Report        string                   `json:"report"`
	// Reproducer has the smallest failing plan. If the plan was shrunk, Original is the reproducer
	// of the first run.
	Reproducer *Reproducer `json:"reproducer"`
	Original   *Reproducer `json:"original,omitempty"`
	NotShrunk  string      `json:"not_shrunk,omitempty"` // why Original is nil
	// WithoutFaults means that a control run had the failure.
	WithoutFaults bool `json:"without_faults,omitempty"`
	// Overloaded reports that the machine had no idle CPU during most of the first run.
	Overloaded bool `json:"overloaded,omitempty"`
	// Search is the command that repeats the first search run from its seed. Only a simulation has
	// one.
	Search string `json:"search,omitempty"`
	// A group whose anomalies are no violations has one of these fields. FailOn is the value of --fail-on
	// that they fail, and NoVerdict says why their first run was inconclusive.
	FailOn    string `json:"fail_on,omitempty"`
	NoVerdict string `json:"no_verdict,omitempty"`

	head        Symptom                 // with which its first incident began
	firstEvent  firstEvent              // of its first failure, or of a later one with its symptom and better evidence
	sameEvent   []Symptom               // of its failures that had this event
	withoutFile Symptom                 // of its first failure; see failure.withoutFile
	twin        Symptom                 // of AcceptedTwin
	beganLike   string                  // the ID of an accepted group with the same first event
	linked      []Symptom               // what its failures can have caused in their incidents
	firstSizes  map[checker.Class]int64 // of its first failure of each class in a complete run
	// controlSymptoms are those of its failures in runs without faults. They have no Symptom.After.
	controlSymptoms []Symptom
	// needsFullRuns means that the first run was stopped early. Only a complete run can show that the
	// stop did not cause the failure. It never changes, so it may be read without the lock.
	needsFullRuns bool
	// isPartlyAccepted means that the group is accepted only for failures that match a finding or an alias.
	isPartlyAccepted bool
}

func (g *Group) isViolation() bool { return g.FailOn == "" && g.NoVerdict == "" }

// rank orders groups for the reader. Those that recurred on known nodes come first, because they
// make the best bug reports. Those named with --accept come last.
func (g *Group) rank() int {
	recurred, located := g.Reproducer.Recurred > 0, len(g.Reproducer.failure.nodes()) > 0
	return slices.Index([]bool{recurred && located, recurred, g.Original != nil, !g.Accepted && g.isViolation(), !g.Accepted, true}, true)
}

// Problem groups the runs that were inconclusive, or had a harness error, for the same reason.
type Problem struct {
	Verdict string `json:"verdict"` // unknown or error
	Count   int    `json:"count"`
	// The remaining fields describe the first run.
	Why       string `json:"why"`
	Reproduce string `json:"reproduce"`
	Run       string `json:"run,omitempty"`

	key string
}

// Record is a line of runs.jsonl: one search run.
type Record struct {
	judge.SeedSummary
	Mode     string   `json:"mode"`
	Workload string   `json:"workload"`
	Group    string   `json:"group,omitempty"`  // the first of Groups
	Groups   []string `json:"groups,omitempty"` // unaccepted ones first
	WallMS   int64    `json:"wall_ms"`
	LoadMS   int64    `json:"load_ms"` // the requested duration of the load
	Nemesis  []string `json:"nemesis"` // swarm, or its variants in a run of the list
}

func newResult(o *Options) *Result {
	return &Result{
		Out: o.Out, Seed: o.Spec.Seed, Env: o.Spec.Env, Target: o.Spec.Target, BudgetMS: o.Budget.Milliseconds(),
		Groups: []*Group{}, Problems: []*Problem{}, Configurations: []*Configuration{}, NeverReached: []Gap{},
		ExemptionRuns: make(map[string]ExemptionRun), RerunsOnly: o.Past.RerunsOnly, List: List{Entries: []*ListEntry{}},
		FailOn: o.Spec.Gate.FailOn,
	}
}

// FailedResult returns the result of a hunt that could not start.
func FailedResult(spec experiment.Spec, err error) *Result {
	r := newResult(&Options{Spec: spec})
	r.Finished = true
	r.setVerdict(err)
	return r
}

func (r *Result) countNewGroups() (n int) {
	for _, g := range r.Groups {
		if !g.Accepted {
			n++
		}
	}
	return n
}

// setVerdict sets the verdict. fatal is the error that ended the hunt, or nil.
func (r *Result) setVerdict(fatal error) {
	r.Error, r.Unknown = "", []string{}
	failed := find(r.Problems, func(p *Problem) bool { return p.Verdict != judge.VerdictName(judge.ExitUnknown) })
	switch why := r.inconclusiveReason(); {
	case r.openFailures > 0: // no error hides a failure
		r.Exit = judge.ExitInvalid
		if fatal != nil {
			r.Error = judge.OneLine(fatal)
		}
	case fatal != nil:
		r.Exit, r.Error = judge.ExitError, judge.OneLine(fatal)
	case r.pastErr != nil:
		r.Exit, r.Error = judge.ExitError, judge.OneLine(r.pastErr)
	case failed != nil:
		r.Exit, r.Error = judge.ExitError, failed.Why
	case why != "":
		r.Exit, r.Unknown = judge.ExitUnknown, []string{why}
	case r.Runs.Permitted > 0:
		r.Exit = judge.ExitPermitted
	default:
		r.Exit = judge.ExitValid
	}
	r.Verdict = judge.VerdictName(r.Exit)
}

// inconclusiveReason explains why the hunt cannot pass even without new failures, or returns "".
func (r *Result) inconclusiveReason() string {
	switch {
	case !r.Finished:
		return "the hunt has not finished"
	case r.Interrupted:
		return "the hunt was interrupted"
	case r.RerunsOnly && r.conclusiveReruns() == 0:
		return "no saved plan was rerun to a verdict"
	case r.RerunsOnly:
		return r.untestedReason()
	case r.Runs.Total == 0:
		return "no run finished within the budget"
	case r.Runs.Total == r.failedControls:
		return "no run with faults finished within the budget"
	case r.Runs.conclusive()-r.failedControls <= r.Runs.inconclusive():
		return fmt.Sprintf("%d of %s had no verdict", r.Runs.inconclusive(), text.Count(r.Runs.Total, "run"))
	}
	return r.untestedReason()
}
