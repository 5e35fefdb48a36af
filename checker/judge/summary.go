package judge

import (
	"cmp"
	"fmt"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// FaultRecord describes one fault injection and its recorded effect.
type FaultRecord struct {
	Name     string   `json:"name"`   // kill, partition, ...
	Target   string   `json:"target"` // the node selector, such as "leader" ("one" by default), and any "/variant"
	Nodes    []string `json:"nodes"`
	AtMS     int64    `json:"at_ms"`     // in the history's time, since the start of the run
	HealedMS int64    `json:"healed_ms"` // -1 if the fault was not healed
	Effect   string   `json:"effect"`    // empty if it had no effect
	// Tried counts the workload operations invoked during the fault, and OK those acknowledged
	// before its end. A one-shot fault lasts until its effect is healed.
	Tried int64  `json:"tried"`
	OK    int64  `json:"ok"`
	Err   string `json:"error,omitempty"`
	// Scenario names the scenario that the fault is a step of; empty if there is none.
	Scenario string `json:"scenario,omitempty"`
	// Episode is the 1-based number of the fault's episode (a sequence of steps in the fault plan),
	// or 0 if it has none.
	Episode int `json:"episode,omitempty"`
	// Failover reports whether another node took over from a leader that the fault stopped, paused
	// or isolated. It is nil for other faults, and if leaders were not sampled.
	Failover *bool `json:"failover,omitempty"`
	// Links are the links that a partial network partition cut. Nodes then has both sides.
	Links *histories.Links `json:"links,omitempty"`
}

// faultRecords describes a history's fault injections for reports, each with the operations
// attempted during it.
func faultRecords(run *recorded.Run, workload *workloadOps) (all []FaultRecord) {
	for i := range run.Events.Strikes {
		s := &run.Events.Strikes[i]
		rec := FaultRecord{
			Name: s.Name, Target: s.Role, Nodes: append([]string{}, s.Nodes...), AtMS: toMillis(s.From), HealedMS: -1,
			Effect: s.Effect, Err: s.Err, Scenario: s.Scenario, Episode: s.Episode, Failover: failoverOf(run, i), Links: s.Links,
		}
		if !s.Missed {
			rec.Tried, rec.OK = workload.countDuring(s)
		}
		if !s.Felt() {
			rec.Effect, rec.Err = "", cmp.Or(s.Err, s.Effect)
		}
		if s.Shape != "" {
			rec.Target += "/" + s.Shape
		}
		if s.Healed() {
			rec.HealedMS = toMillis(s.To)
		}
		all = append(all, rec)
	}
	return all
}

func toMillis(ns int64) int64 { return ns / int64(time.Millisecond) }

// AnomalySummary summarizes the anomalies of one class that have the same ruling: allowed,
// unspecified or forbidden.
type AnomalySummary struct {
	Class       checker.Class      `json:"class"`
	Count       int64              `json:"count"`
	Permitted   bool               `json:"permitted"`
	Witnesses   []int64            `json:"witnesses"` // op indexes of the first anomaly
	Explanation string             `json:"explanation"`
	Why         string             `json:"-"`                  // the exemption's reason, which also ends Explanation
	Exemption   contract.Exemption `json:"exemption,omitzero"` // Why, as data
	// Follows is a more serious class, which should be investigated first. It is empty if any of these
	// anomalies is independent; see Link.
	Follows checker.Class `json:"follows,omitempty"`
	// FollowsLoss reports that a checker declares this class a possible consequence of a loss.
	FollowsLoss bool `json:"-"`
	// Doubtful qualifies Permitted: the system leaves these anomalies unspecified, which makes the
	// verdict unknown.
	Doubtful bool `json:"doubtful,omitempty"`
	// Transactions describes the transactions of the first anomaly.
	Transactions []TxnWitness `json:"transactions,omitempty"`
}

// Cause says why some anomalies happened, as far as the records of the run prove it.
type Cause struct {
	Name string `json:"name"` // such as never-copied; not-known if the records do not say
	Text string `json:"text"` // one sentence, which begins with what happened
	// The remaining fields hold the sentence's details, for diagrams.
	Class  checker.Class `json:"class"`
	Count  int64         `json:"count"`
	Part   int32         `json:"partition"`
	Values []int64       `json:"messages"` // the first few
	Nodes  []string      `json:"nodes"`
	Faults []int         `json:"faults"` // indexes into Summary.Faults
	FromMS int64         `json:"from_ms"`
	ToMS   int64         `json:"to_ms"`
	// Txns are the transactions of the anomaly that the sentence describes.
	Txns []int64 `json:"txns,omitempty"`
	// Fates says, by node, what the disk trace shows of the first lost message: never-written, not-synced,
	// name-lost, truncated, deleted, overwritten, destroyed, intact or not-recognized. It is nil for other
	// anomalies, for a run with event logs, and if no disk shows the message.
	Fates map[string]string `json:"fates,omitempty"`
	// LastLine is the reason that a stopped node gave, or else its last log line. Text quotes it.
	LastLine string `json:"-"`
	// Remedy is the setting that would have prevented it, as NAME=VALUE; empty if none is known.
	Remedy string `json:"remedy,omitempty"`
	// Caution says how to apply Remedy to a live system without harm. It may be empty.
	Caution string `json:"caution,omitempty"`
	// LogLine is a line in the server log of LogNode that shows it; empty if there is none.
	LogLine string `json:"log_line,omitempty"`
	LogNode string `json:"log_node,omitempty"`
	// Location is where the anomalies first became visible; nil if the run has no evidence of that.
	Location *Location `json:"location,omitempty"`
	// Repeats lists the same cause for violations of other classes. Reports state it only once.
	Repeats []Cause `json:"-"`
}

// Strength counts the acknowledged writes whose durability the run actually tested.
type Strength struct {
	Acknowledged int64 `json:"acknowledged"`
	// Protected counts the writes whose loss would have been a violation.
	Protected int64 `json:"protected"`
	// Unread counts the writes that no final read covers. They are not protected.
	Unread int64 `json:"unread"`
	// Removed counts the writes that retention or a client's request removed. They are not
	// protected.
	Removed int64 `json:"removed"`
	// LostInDoubt counts the writes that are proven lost, and whose loss the guarantee leaves
	// unspecified.
	LostInDoubt int64 `json:"lost_in_doubt"`
	// ExposedTransactions counts the transactions in which a proven or possible loss would exempt a
	// wrong outcome.
	ExposedTransactions int64 `json:"exposed_transactions,omitempty"`
}

// NotPromised is a common failure scenario in which the configuration may lose acknowledged
// messages.
type NotPromised struct {
	Scenario string `json:"accident"` // the scenario's name; see contract.Risk
	When     string `json:"when"`
	Try      string `json:"try"` // the `assay run` flag that triggers the scenario
}

// CompareAnomalies orders anomalies for reports: forbidden ones first, then unspecified ones, each
// sorted by checker.Class.Weight.
func CompareAnomalies(a, b AnomalySummary) int {
	byRuling := RulingOf(a.Permitted, a.Doubtful).Compare(RulingOf(b.Permitted, b.Doubtful))
	return cmp.Or(byRuling, a.Class.Weight()-b.Class.Weight())
}

// Summary is the JSON object of `assay run --json`.
type Summary struct {
	Run         string              `json:"run"`
	Seed        uint64              `json:"seed"`
	Env         string              `json:"env"`
	Target      string              `json:"target"`
	Version     string              `json:"version,omitempty"` // of the target's system, if it has versions
	Mode        string              `json:"mode"`
	Set         map[string]string   `json:"set"` // the options that were given; all others have their defaults
	Workload    string              `json:"workload"`
	Nemesis     string              `json:"nemesis"`
	Verdict     string              `json:"verdict"`
	Exit        int                 `json:"exit"`
	Interrupted bool                `json:"interrupted"`
	Error       string              `json:"error,omitempty"`   // a harness error
	Unknown     []string            `json:"unknown"`           // empty unless the verdict is unknown
	Incomplete  []string            `json:"incomplete"`        // inconclusive checks, if the verdict is not unknown
	Reasons     []Reason            `json:"reasons,omitempty"` // the distinct codes of Unknown, or the code of Error
	Reproduce   string              `json:"reproduce"`
	Inexact     string              `json:"inexact,omitempty"` // why Reproduce is not deterministic; empty if it is
	Anomalies   []AnomalySummary    `json:"anomalies"`
	Causes      []Cause             `json:"causes,omitempty"`      // of the anomalies; the one that decides the verdict first
	NotPromised []NotPromised       `json:"not_promised,omitzero"` // set only for a valid run
	Ops         histories.OpCounts  `json:"ops"`
	Protected   *float64            `json:"protected,omitempty"` // share of acknowledged writes, 0 to 1; nil without any
	Strength    Strength            `json:"strength,omitzero"`   // the counts behind Protected
	AckLevels   []AckLevel          `json:"ladder,omitempty"`    // message outcomes by acks setting, if producers used several
	Faults      []FaultRecord       `json:"faults"`
	Versions    []NodeVersion       `json:"versions,omitempty"` // in order of time; all nodes start with Version
	Covered     *Covered            `json:"covered,omitempty"`  // only with --nemesis swarm
	Rules       []checker.RuleCount `json:"rules,omitempty"`    // how often each invariant applied
	VirtualMS   int64               `json:"virtual_ms"`
	WallMS      int64               `json:"wall_ms"`
	CheckMS     int64               `json:"check_ms"`
	Seeds       []SeedSummary       `json:"seeds,omitempty"`

	// Incidents groups the anomalies by the event that caused them. It is nil in a verdict that an
	// older version stored.
	Incidents []Incident `json:"incidents,omitempty"`

	// Linearizability states whether the whole history was linearizable, whatever the configuration
	// guarantees. It is the zero value in a verdict that an older version stored.
	Linearizability checker.Linearizability `json:"linearizability,omitzero"`

	// Acknowledgements says how many copies the messages had when they were acknowledged. It is the zero
	// value in a verdict that an older version stored.
	Acknowledgements checker.Acknowledgements `json:"acknowledgements,omitzero"`

	// Messages says how many messages survived, by the outcome of their send. It is the zero value for a
	// workload without messages, and in a verdict that an older version stored.
	Messages checker.Messages `json:"messages,omitzero"`

	// Guarantee is the zero value for a history without a configuration, and in a verdict that an older version
	// stored. For several seeds, it is what they all guarantee.
	Guarantee Guarantee `json:"guarantee,omitzero"`

	// Tested lists the promises of the guarantee that the run measured or attacked, and Untested the
	// others. They are set only for a valid or permitted run.
	Tested   []Promise  `json:"tested,omitempty"`
	Untested []Untested `json:"untested,omitempty"`
	// QueueStates says which of the states in which queues lose messages the run reached.
	QueueStates map[string]bool `json:"queue_states,omitempty"`
	// Attacked is like Tested, but an invalid run has it too, for a hunt that accepts its violations.
	Attacked []Promise `json:"-"`
	// OtherWorkloads lists the other runs of a standard test with several workloads. None has a worse verdict.
	OtherWorkloads []WorkloadRun `json:"other_workloads,omitempty"`

	Losses        []LossRecord   `json:"losses,omitempty"`         // the first 100, forbidden ones first
	LossesOmitted int            `json:"losses_omitted,omitempty"` // the number of losses not listed
	Exemptions    []ExemptionUse `json:"exemptions,omitempty"`     // by name

	Transactions *TxnSummary `json:"transactions,omitempty"` // nil in a run without transactions

	Episodes []EpisodeRecord `json:"episodes,omitempty"` // set only if the plan has episodes

	// WaitingFor is what the run was waiting for when it was interrupted, if anything.
	WaitingFor string `json:"waiting_for,omitempty"`

	Gate *GateResult `json:"gate,omitempty"` // only with --fail-on or --max-unavailable
	// Sends counts the workload's sends that requested an acknowledgement.
	Sends histories.OpCounts `json:"-"`

	// The remaining fields are set only for an existing cluster.
	Start    time.Time                    `json:"start,omitzero"` // the clock time at which the history's time is 0
	Settings []histories.EffectiveSetting `json:"settings,omitempty"`
	Lost     []LostRange                  `json:"lost,omitempty"`
	// LongestOutage is set if a canary (a continuous check of a live cluster) saw an outage of at
	// least a second.
	LongestOutage *Outage `json:"longest_outage,omitempty"`
}

// Outage is a period in which a partition acknowledged no write, or failed every read.
type Outage struct {
	Part  int32     `json:"partition"` // -1 if the run could not connect
	Reads bool      `json:"reads"`     // false for a write outage
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	MS    int64     `json:"ms"`
}

// LostRange locates lost messages that were acknowledged one after another.
type LostRange struct {
	Part  int32     `json:"partition"`
	Count int64     `json:"count"`
	First int64     `json:"first_offset"`
	Last  int64     `json:"last_offset"`
	From  time.Time `json:"from"` // the first acknowledgement
	To    time.Time `json:"to"`   // the last acknowledgement
}

// NodeVersion is a change of one node's version.
type NodeVersion struct {
	Node string `json:"node"`
	AtMS int64  `json:"at_ms"` // when the node had restarted
	histories.VersionChange
}

// Fail replaces the verdict with a harness error.
func (s *Summary) Fail(err error) {
	if s.Error != "" {
		err = fmt.Errorf("%s; %w", s.Error, err) // keep the earlier error first
	}
	s.Exit, s.Verdict, s.Error, s.Reasons = ExitError, VerdictName(ExitError), OneLine(err), reasonsOf(err)
	s.Unknown, s.Incomplete = []string{}, append(append([]string{}, s.Unknown...), s.Incomplete...)
	s.Tested, s.Untested, s.Attacked = nil, nil, nil
	if s.Linearizability.Result == "" {
		s.Linearizability = uncheckedAfterError()
	}
}

// SeedSummary is one run of several (`--seeds`).
type SeedSummary struct {
	Seed      uint64             `json:"seed"`
	Run       string             `json:"run"`
	Verdict   string             `json:"verdict"`
	Exit      int                `json:"exit"`
	Ops       histories.OpCounts `json:"ops"`
	Why       string             `json:"why,omitempty"` // the error, why the verdict is unknown, or the first violation
	Anomalies []checker.Class    `json:"anomalies"`
	Covered   *Covered           `json:"covered,omitempty"`

	Linearizability checker.Linearizability `json:"linearizability,omitzero"`
	Messages        checker.Messages        `json:"messages,omitzero"`
}

// Covered describes the coverage of a run.
type Covered struct {
	Settings []string `json:"settings"` // chosen at random from the seed, as NAME=VALUE
	Faults   []string `json:"faults"`   // the names of the injected faults
	// States lists the protocol states in the node event logs, each with the faults active at the
	// time.
	States map[string][]string `json:"states"`
	// Reached lists the combinations of observed state and fault that took place in the episodes.
	// Reachable lists all that the episodes of this configuration can attempt.
	Reached   []string `json:"reached,omitempty"`
	Reachable []string `json:"reachable,omitempty"`
	// Events counts the server events that the target declares, such as segment rolls, over all
	// nodes. An event that was not observed has the count 0.
	Events map[string]int `json:"events,omitempty"`
}

// WorkloadRun is the result of one workload in a standard test.
type WorkloadRun struct {
	Workload string `json:"workload"`
	Verdict  string `json:"verdict"`
	Exit     int    `json:"exit"`
	Run      string `json:"run,omitempty"` // its directory, if it was kept
}
