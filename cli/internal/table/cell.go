package table

import (
	"cmp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
)

// Service classifies write availability by which node acknowledges writes in the last seconds of a
// fault.
type Service string

// The availability classes.
const (
	NotMeasured Service = ""           // Cell.Reason says why
	ServesOn    Service = "serves on"  // the original leader stays available
	FailsOver   Service = "fails over" // another node takes over
	Stops       Service = "stops"      // unavailable until the fault is healed
	StaysDown   Service = "stays down" // unavailable even after the fault is healed
)

// Cell is the measured data loss and availability of one system in one row of the table. A row is
// one acknowledgement level under one fault, and compares a real system with the reference broker.
type Cell struct {
	Target  string `json:"target"`
	Version string `json:"version"` // empty for the reference broker
	Env     string `json:"env"`
	Setup   string `json:"setup"` // a hash of options and plan

	Service Service `json:"service"`
	Reason  string  `json:"reason,omitempty"` // why it is not measured
	Figures

	// Linearizable is the run's checker.Linearizability.Result. The cells of a row need not agree on
	// it, because a stale read depends on timing.
	Linearizable string `json:"linearizable,omitempty"`
	// Acknowledgements has the copies that the run's messages had when they were acknowledged. The
	// cells of a row need not agree on it, because a copy that no node waits for may still be in time.
	Acknowledgements checker.Acknowledgements `json:"acknowledgements,omitzero"`

	Verdict   string          `json:"verdict"`
	Anomalies []checker.Class `json:"anomalies,omitempty"`
	Seed      uint64          `json:"seed"`  // the seed of the worst run, which the cell reports
	Seeds     int             `json:"seeds"` // number of seeds run
	Date      string          `json:"date"`  // in UTC
	// Load is the machine's load average per core after the run. It is 0 if unknown, or if the run
	// used virtual time.
	Load float64 `json:"load"`
	Run  string  `json:"run,omitempty"` // the run's directory, if it was kept
	// Resembles names the findings (known bugs) that together explain every violation of the run.
	// Only Predictions sets it.
	Resembles []string `json:"resembles,omitempty"`
}

// Figures holds the measurements of a cell.
type Figures struct {
	Acked int64 `json:"acked"` // acknowledged messages
	Lost  int64 `json:"lost"`  // acknowledged messages that were lost
	// LostBeforeMS is how long before the first fault the oldest lost message was acknowledged, and
	// LostAfterMS how long after the last heal the newest was sent. Only Predictions sets them.
	LostBeforeMS int64 `json:"lost_before_ms,omitempty"`
	LostAfterMS  int64 `json:"lost_after_ms,omitempty"`
	// Promoted means that the harness, acting as an operator, promoted a follower to leader. Only
	// Predictions sets it.
	Promoted bool `json:"promoted,omitempty"`
	// PauseMS is the longest time without an acknowledgement, from the first injection to the heal.
	PauseMS int64 `json:"pause_ms"`
	// FailoverMS is the time from the fault to the first acknowledgement of another node; 0: none.
	FailoverMS int64 `json:"failover_ms"`
	// CalmUS is the median latency, in microseconds, of acknowledged sends before the first
	// injection, and FaultUS the median in the last seconds of the fault. Each is 0 if no send was
	// acknowledged then.
	CalmUS  int64 `json:"calm_us"`
	FaultUS int64 `json:"fault_us"`
	// PerSecond is the rate of acknowledged sends in the second half of a throughput run. It is 0
	// in other rows.
	PerSecond int64 `json:"per_second,omitempty"`
}

// Outcome labels that table.yaml uses in addition to the Service values.
const (
	outcomeLoses, outcomeKeeps = "loses", "keeps"
	outcomeInvalid             = "invalid"
)

// outcomes returns the cell's loss and availability labels. The two cells of a row must agree on
// both.
func (c *Cell) outcomes() []string {
	if c.Lost > 0 {
		return []string{outcomeLoses, string(c.Service)}
	}
	return []string{outcomeKeeps, string(c.Service)}
}

func (c *Cell) violatesGuarantees() bool { return c.Verdict == judge.VerdictName(judge.ExitInvalid) }

// worseThan reports whether c should be reported instead of other. A violation takes precedence,
// then a measured run, then the larger loss, and then a run that was not linearizable.
func (c *Cell) worseThan(other *Cell) bool {
	rank := func(c *Cell) int {
		return slices.Index([]bool{c.violatesGuarantees(), c.Service != NotMeasured, true}, true)
	}
	if order := cmp.Or(cmp.Compare(rank(other), rank(c)), cmp.Compare(c.Lost, other.Lost)); order != 0 {
		return order > 0
	}
	return c.Linearizable == checker.NotLinearizable && other.Linearizable != checker.NotLinearizable
}

// measureFunc computes the availability and measurements of a run. It may return a loss even with
// an error.
type measureFunc func(*recorded.Run) (Service, Figures, error)

// fillFromResult sets the cell's verdict and measurements from a run.
func (c *Cell) fillFromResult(res *experiment.Result, measure measureFunc) {
	s := &res.Summary
	c.Version, c.Verdict, c.Seed, c.Run = s.Version, s.Verdict, s.Seed, s.Run
	c.Linearizable = s.Linearizability.Result
	c.Acknowledgements = s.Acknowledgements
	lost := int64(0)
	for _, a := range s.Anomalies {
		if !slices.Contains(c.Anomalies, a.Class) {
			c.Anomalies = append(c.Anomalies, a.Class)
		}
		if a.Class == checker.LostWrite {
			lost += a.Count
		}
	}
	if c.Reason = whyLossUnknown(res, lost); c.Reason != "" {
		return
	}
	service, figures, err := measure(res.Recorded())
	if err != nil {
		c.Reason = err.Error()
		if figures.Lost > 0 {
			c.Figures = figures
			c.Acked = res.Stats.Acked
		}
		return
	}
	c.Service, c.Figures = service, figures
	c.Acked, c.Lost = res.Stats.Acked, max(lost, figures.Lost)
}

// whyLossUnknown explains why a run cannot show whether messages were lost, or returns "" if it
// can. The verdict may still be unknown in that case, if the guarantees do not cover the loss.
func whyLossUnknown(res *experiment.Result, lost int64) string {
	s := &res.Summary
	switch {
	case s.Exit == judge.ExitError:
		return s.Error
	case s.Interrupted:
		return "interrupted"
	case lost > 0:
		return ""
	}
	for _, n := range res.Checkers {
		if n.Name == "delivery" && n.Verdict != checker.Unknown {
			return ""
		}
	}
	return "cannot determine whether messages were lost: " + strings.Join(slices.Concat(s.Unknown, s.Incomplete), "; ")
}
