// Package report renders the result of a run, as terminal text and as a self-contained HTML page.
// It also renders message traces, individual anomalies, comparisons, and the verification matrix.
//
// It neither checks histories nor changes verdicts. It computes only performance and availability
// statistics: latency, throughput and outages. As in Jepsen, the function of an operation is its
// type, such as send or poll.
package report

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/records/earlyack"
)

// Document is the complete result of a checked run, without its history. It is stored in
// verdict.json.
type Document struct {
	Summary judge.Summary `json:"summary"`
	// Findings lists the anomalies and whether each is allowed: the first 1,000 per class, and examples
	// of the others. `assay show --anomaly N` takes a 1-based index into it.
	Findings []Finding `json:"findings"`
	// Checkers holds the result of each checker, without its anomalies.
	Checkers []CheckerNote `json:"checkers"`
	// Settings is the effective configuration, in display order.
	Settings []Setting `json:"settings"`
	// Randomized describes the settings that were chosen at random from the seed. It is empty if
	// only the faults and the load were random.
	Randomized string `json:"drawn,omitempty"`
	// Warnings are further notes for the reader, such as a torn last line of the history.
	Warnings []string `json:"warnings,omitempty"`
	// Removed is true if the run directory was deleted after checking, because the run was valid.
	Removed bool `json:"-"`
	// Program is the program name used in printed commands. The default is "assay".
	Program string `json:"-"`
	// NoReport is true if report.html could not be written.
	NoReport bool `json:"-"`
}

// Finding is one anomaly, and whether the configuration's guarantees allow it. An anomaly is
// allowed (Permitted) if an exemption covers it: a documented exception to a guarantee, such as
// data loss after an unclean leader election.
type Finding struct {
	checker.Anomaly
	// Incident is the number of its judge.Incident, or 0 in a verdict that an older version stored.
	Incident  int    `json:"incident,omitempty"`
	Permitted bool   `json:"permitted"`
	Why       string `json:"why,omitempty"` // the exemption that allows it, as one sentence
	// Exemption is the structured form of Why.
	Exemption contract.Exemption `json:"exemption,omitzero"`
	// Doubtful qualifies Permitted: the system's guarantees neither allow nor forbid the anomaly.
	// Reports label it "unspecified".
	Doubtful bool `json:"doubtful,omitempty"`
	// Transactions describes the transactions of Anomaly.Txns.
	Transactions []judge.TxnWitness `json:"transactions,omitempty"`
	// CauseName names this anomaly's own cause, which may differ from that of its incident.
	CauseName string `json:"-"`
	// IsConsequence means that a more serious anomaly accounts for this one; see judge.Link.
	IsConsequence bool `json:"-"`
	// EarlyAck is set for an early-ack, and for the damage that one caused.
	EarlyAck earlyack.Link `json:"-"`
}

// belongsTo reports whether the finding is one of the anomalies that a summarizes.
func (f *Finding) belongsTo(a *judge.AnomalySummary) bool {
	return f.Class == a.Class && f.Permitted == a.Permitted && f.Doubtful == a.Doubtful
}

// Identity returns the parts of an anomaly that can be compared between runs: the violated rule and
// the exemption's reason, without nodes or times. Either may be empty.
func (f *Finding) Identity() (rule, reason string) {
	return f.Rule, contract.Exemption{Reason: f.Exemption.Reason, Rows: f.Exemption.Rows}.String()
}

// exemptionText formats an exemption without its verification matrix row IDs, which only --json
// shows.
func exemptionText(e contract.Exemption) string {
	e.Rows = ""
	if e.Name != "" {
		return e.Name + ": " + e.String()
	}
	return e.String()
}

// CheckerNote is the result of one checker, without its anomalies. Figures holds the checker's
// metrics by name, such as "stalest_poll_ms".
type CheckerNote struct {
	Name    string             `json:"name"`
	Verdict checker.Verdict    `json:"verdict"`
	Reason  string             `json:"reason,omitempty"`
	TookMS  float64            `json:"took_ms"`
	Figures map[string]float64 `json:"figures,omitempty"`
}

// Setting is one value of the configuration.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

func (d *Document) programName() string { return cmp.Or(d.Program, "assay") }

// firstFinding returns the first finding that belongs to a, or nil if there is none.
func (d *Document) firstFinding(a *judge.AnomalySummary) *Finding {
	for i := range d.Findings {
		if f := &d.Findings[i]; f.belongsTo(a) {
			return f
		}
	}
	return nil
}

// sortedBySeverity returns a copy of the summaries with the most severe first.
func sortedBySeverity(all []judge.AnomalySummary) []judge.AnomalySummary {
	sorted := slices.Clone(all)
	slices.SortStableFunc(sorted, judge.CompareAnomalies)
	return sorted
}
