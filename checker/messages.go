package checker

import "github.com/assay-project/assay/histories"

// Messages says what became of the sent messages, by the outcome that their producer saw. It states
// facts, whatever the configuration guarantees, and does not affect a verdict.
type Messages struct {
	Acknowledged Fates `json:"acknowledged"`
	Weak         Fates `json:"weak"`     // acknowledged as under-replicated or unflushed
	Unknown      Fates `json:"unknown"`  // no response, or an ambiguous one
	Rejected     Fates `json:"rejected"` // the send definitely failed
}

// Fates counts the messages with one outcome. Sent is the sum of the other fields.
type Fates struct {
	Sent int64 `json:"sent"`
	// Survived counts those that the final read returned, or that a queue delivered. If the workload
	// deleted their topic, the read just before the deletion is the final one.
	Survived int64 `json:"survived"`
	// Missing counts those that were lost or never stored. It includes the records of a committed
	// transaction that the system treats as aborted.
	Missing int64 `json:"missing"`
	// Removed counts those that retention, DeleteRecords or compaction removed.
	Removed int64 `json:"removed"`
	// Aborted counts the records of aborted transactions.
	Aborted int64 `json:"aborted"`
	// Undetermined counts those for which the evidence is insufficient, for example because their
	// partition was not read to its end.
	Undetermined int64 `json:"undetermined"`
}

// Fate is what became of one message. Fates documents the values.
type Fate uint8

// The zero Fate is Undetermined, so that a forgotten one cannot reassure.
const (
	Undetermined Fate = iota
	Survived
	Missing
	Removed
	Aborted
)

// Count adds a message whose send completed with the given type. Any type other than OK, Weak and
// Fail is an unknown outcome.
func (m *Messages) Count(outcome histories.Type, fate Fate) {
	n := &m.Unknown
	switch outcome {
	case histories.OK:
		n = &m.Acknowledged
	case histories.Weak:
		n = &m.Weak
	case histories.Fail:
		n = &m.Rejected
	}
	n.Sent++
	switch fate {
	case Survived:
		n.Survived++
	case Missing:
		n.Missing++
	case Removed:
		n.Removed++
	case Aborted:
		n.Aborted++
	default:
		n.Undetermined++
	}
}

// Add adds the messages of another run.
func (m *Messages) Add(other Messages) {
	m.Acknowledged.add(other.Acknowledged)
	m.Weak.add(other.Weak)
	m.Unknown.add(other.Unknown)
	m.Rejected.add(other.Rejected)
}

func (n *Fates) add(other Fates) {
	n.Sent += other.Sent
	n.Survived += other.Survived
	n.Missing += other.Missing
	n.Removed += other.Removed
	n.Aborted += other.Aborted
	n.Undetermined += other.Undetermined
}
