package judge

import "github.com/assay-project/assay/checker"

// Ruling says how a configuration's guarantee treats an anomaly.
type Ruling string

// The rulings, from the most serious.
const (
	Forbidden   Ruling = "forbidden"
	Unspecified Ruling = "unspecified"
	Allowed     Ruling = "allowed"
)

// Incident is one event with its consequences. Every anomaly of a run belongs to exactly one.
// Times are in milliseconds since the start of the run.
type Incident struct {
	// Number is its 1-based position in Summary.Incidents, which lists the most serious ruling
	// first, and each ruling in order of time.
	Number int    `json:"number"`
	Ruling Ruling `json:"ruling"` // the most serious among its anomalies
	// Class and Rule name the incident after its earliest safety violation with that ruling. Rule is
	// set only for an invariant.
	Class checker.Class `json:"class"`
	Rule  string        `json:"rule,omitempty"`
	// Finding is the 1-based number of that anomaly among the verdict's findings, as `assay show
	// --anomaly` takes it. It is 0 if the verdict lists none of the incident's anomalies, which happens
	// only in the summary of several seeds or of a canary.
	Finding int `json:"finding,omitempty"`
	// FromMS and ToMS span the event itself. They exclude later reads that only revealed it.
	FromMS int64 `json:"from_ms"`
	ToMS   int64 `json:"to_ms"`

	Parts  []int32  `json:"partitions"`
	Keys   []int64  `json:"keys,omitempty"` // the first few
	Txns   []int64  `json:"txns,omitempty"` // the first few
	Nodes  []string `json:"nodes"`
	Faults []int    `json:"faults"` // indexes into Summary.Faults

	Anomalies []IncidentAnomalies `json:"anomalies"`
	// Cause explains the incident. If the evidence proves no cause, its name is not-known, and it
	// gives the first evidence.
	Cause Cause `json:"cause"`
	// Restarts are those that failed or lacked acknowledged data. A simulation has none.
	Restarts []Restart `json:"restarts,omitempty"`
	// Unanalyzed means that the anomalies were not traced to an event, for example because the time
	// limit was reached. The incident then has all such anomalies of one class and ruling, and neither
	// times nor nodes. Cause.Text gives the reason.
	Unanalyzed bool `json:"unanalyzed,omitempty"`
	// Origin is set only in the summary of several seeds.
	Origin *IncidentOrigin `json:"origin,omitempty"`
}

// IncidentOrigin identifies an incident in the run of one seed.
type IncidentOrigin struct {
	Seed   uint64 `json:"seed"`
	Run    string `json:"run"`
	Number int    `json:"number"`
}

// IncidentAnomalies counts the anomalies of an incident that have one class and one ruling.
type IncidentAnomalies struct {
	Class  checker.Class `json:"class"`
	Ruling Ruling        `json:"ruling"`
	Count  int64         `json:"count"`
	// Unlisted is the part of Count that a checker only counted. Those anomalies have no times, so
	// they are added to the last incident that has others of their kind.
	Unlisted int64 `json:"unlisted,omitempty"`
}

// RulingOf returns the ruling that the fields Permitted and Doubtful of an anomaly stand for.
func RulingOf(permitted, doubtful bool) Ruling {
	switch {
	case doubtful:
		return Unspecified
	case permitted:
		return Allowed
	}
	return Forbidden
}

// Compare orders rulings from the most serious.
func (r Ruling) Compare(other Ruling) int { return r.rank() - other.rank() }

func (r Ruling) rank() int {
	switch r {
	case Forbidden:
		return 0
	case Unspecified:
		return 1
	}
	return 2
}
