package report

import (
	"fmt"

	"github.com/assay-project/assay/histories"
)

// This file words the ops of a consumer group.

// ofGroup reports whether an op is one of a consumer group, but for a poll.
func ofGroup(op *histories.Op) bool {
	return op.F == histories.Committed || op.F == histories.Commit && op.Txn != 0 ||
		op.Member != nil && op.F != histories.Poll && op.F != histories.Send
}

// doer names who does an op.
func doer(op *histories.Op) string {
	switch m := op.Member; {
	case m != nil && m.Instance != "":
		return m.Name + " (" + m.Instance + ")"
	case m != nil:
		return m.Name
	case op.F == histories.Committed:
		return "observer"
	}
	return fmt.Sprintf("p%d", op.Process)
}

// askedOfGroup is asked for an op of a group.
func askedOfGroup(op *histories.Op) string {
	switch op.F {
	case histories.Commit:
		return fmt.Sprintf("commit offset %d of partition %d%s", op.Offset, op.Part, generation(op.Member))
	case histories.Committed:
		return fmt.Sprintf("fetch the committed offset of partition %d", op.Part)
	case histories.Process:
		return fmt.Sprintf("process partition %d", op.Part)
	}
	return op.F
}

// toldOfGroup says what the completion of an op of a group adds to its type, or what the invocation
// of a join or heartbeat claims.
func toldOfGroup(op *histories.Op) (text string) {
	m := op.Member
	switch answered := op.Type == histories.OK; {
	case op.F == histories.Committed && answered && op.Offset == histories.Unset:
		return ", none"
	case op.F == histories.Committed && answered:
		return fmt.Sprintf(", offset %d", op.Offset)
	case m == nil:
		return ""
	case (op.F == histories.Join || op.F == histories.Heartbeat) && (answered || op.Type == histories.Invoke):
		text = fmt.Sprintf("%s, owns %v", generation(m), m.Parts)
	}
	if m.Told != "" {
		text += ", response: " + m.Told
	}
	return text
}

func generation(m *histories.Member) string {
	if m == nil || m.Generation == 0 {
		return ""
	}
	return fmt.Sprintf(", generation %d", m.Generation)
}
