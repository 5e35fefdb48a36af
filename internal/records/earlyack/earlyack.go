// Package earlyack holds the terms in which causes and hunts relate early acknowledgements to other
// anomalies. It finds none itself.
package earlyack

// Form says what was wrong with a response, regardless of how that was proven. Its values are part of
// group IDs, and must not change.
type Form string

// The forms of early-ack.
const (
	TooFewCopies Form = "too-few-copies" // too few nodes had received or written the message
	Unsynced     Form = "unsynced"       // too few nodes had synced it
	Read         Form = "read"           // a consumer got it in one of those states
	Removal      Form = "removal"        // a queue confirmed its removal before that was synced
)

// IsSeenAs reports whether event logs show a response of this form as a violation of an invariant.
func (f Form) IsSeenAs(rule string) bool {
	switch rule {
	case "commit-quorum", "replica-ack-truthful", "topic-config-enforced":
		return true
	case "ack-after-commit":
		return f != Read
	case "no-dirty-reads":
		return f == Read
	case "flush-before-replicate":
		return f != TooFewCopies
	}
	return false
}

// Link is shared by an early-ack and the anomalies that it caused. It is zero for all others.
type Link struct {
	Form Form
	// AfterFault is when (ns) the last fault before the response began, or 0. The responses after different
	// faults may be different bugs, so a hunt examines one of each.
	AfterFault int64
	// Damaged means that the message was lost as a result, or still lacked copies after the run.
	Damaged bool
}
