package judge

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
)

// Location says where and when a failure first became visible. It holds observations only: a fault
// or event that it lists preceded the failure, and need not have caused it. Times are in
// milliseconds since the start of the run.
type Location struct {
	// Nodes are the replicas that differ from what was acknowledged, or that stopped advancing.
	Nodes []string `json:"nodes"`
	// Intact is the last evidence that nothing was wrong, and Damaged the first evidence of the failure.
	Intact  Sighting `json:"last_intact"`
	Damaged Sighting `json:"first_damaged"`
	// Episode is the 1-based number of the last episode (a sequence of steps in the fault plan)
	// that began before Damaged, or 0 if there is none.
	Episode int `json:"episode,omitempty"`
	// Faults are the indexes in Summary.Faults of those that precede Damaged and concern the partition.
	Faults []int `json:"faults"`
	// Events are those faults, and the elections, reassignments, catch-ups and dropped files of the
	// partition, in order of time.
	Events []Sighting `json:"events"`
	// KeySteps are the other decisive steps in the timeline of the affected data, in order of time: its
	// acknowledgements, and the nearest terms, truncations and recoveries of its replicas.
	KeySteps []Sighting `json:"key_steps,omitempty"`
	// Log has the servers' unusual and decisive log lines about the partition, in order of time.
	Log []Sighting `json:"log,omitempty"`
	// Anomaly is the Fingerprint of the located anomaly. Verdicts of older versions lack it.
	Anomaly string `json:"anomaly,omitempty"`
}

// Sighting is one timestamped piece of evidence, such as an election or a server log line.
type Sighting struct {
	AtMS int64  `json:"at_ms"`
	AtNS int64  `json:"-"` // orders the sightings of one millisecond; 0 if unknown
	Node string `json:"node,omitempty"`
	Text string `json:"text"` // without the time
}

// Fingerprint identifies an anomaly among those of its run. It does not depend on the wording.
func Fingerprint(a *checker.Anomaly) string {
	hash := fnv.New64a()
	fmt.Fprintln(hash, a.Class, a.Kind, a.Rule, a.At, a.Node, a.Part, a.Values, a.Offsets, a.Txns, a.Witnesses)
	return fmt.Sprintf("%016x", hash.Sum64())
}

// Describes reports whether an anomaly is the example in the cause's sentence.
func (c *Cause) Describes(a *checker.Anomaly) bool {
	switch {
	case a.Class != c.Class:
		return false
	case c.Location != nil && c.Location.Anomaly != "":
		return c.Location.Anomaly == Fingerprint(a)
	case len(c.Values) > 0:
		return len(a.Values) > 0 && a.Values[0] == c.Values[0]
	case a.Part != c.Part || !slices.Equal(a.Txns, c.Txns):
		return false
	case len(c.Txns) > 0:
		return true
	}
	// Only the sentence tells such anomalies apart.
	sentence := cmp.Or(a.Detail, a.Explanation)
	return sentence != "" && strings.Contains(strings.ToLower(c.Text), strings.ToLower(sentence))
}
