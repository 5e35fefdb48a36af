package testcluster

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
)

// Verdict is the result of a check of the clients' messages, such as Stored or Processed.
type Verdict struct {
	OK       bool      `json:"ok"`
	Messages int       `json:"messages"` // the number of messages checked
	Missing  []Missing `json:"missing"`
	Text     string    `json:"text"` // a human-readable, multi-line summary
	// Undecided is true if the check failed for lack of evidence, such as messages or reports.
	Undecided bool `json:"undecided,omitempty"`
	// CommitsOnly is true if the check examined offset commits instead of reports.
	CommitsOnly bool `json:"commits_only,omitempty"`
}

// Missing is a message that fails a check. It may also be a duplicate or out of order.
type Missing struct {
	Message   string `json:"message"`         // a quoted prefix of its ID, or of its value and key
	Topic     string `json:"topic,omitempty"` // empty if it never reached a broker
	Partition int    `json:"partition"`       // -1 if it was not acknowledged
	Offset    int64  `json:"offset"`          // -1 if it was not acknowledged
	Why       string `json:"why"`             // the reason, with times since the cluster started and nearby faults
}

// quoteTruncated quotes a prefix of user-supplied text. Quoting keeps escape sequences from
// reaching a terminal.
func quoteTruncated(text string) string {
	const maxBytes = 48
	if len(text) > maxBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxBytes], "")) + "..."
	}
	return strconv.Quote(text)
}

// describeTime formats a timestamp, followed by the last fault before it.
func (k *check) describeTime(ts timestamp) string {
	text := text.Seconds(ts.at, 3)
	if i := sort.Search(len(k.faults), func(i int) bool { return k.faults[i].seq > ts.seq }); i > 0 {
		text += ", after " + k.faults[i-1].String()
	}
	return text
}

// nextFaultSuffix returns a clause that names the first fault after ts, or "" if there is none.
func (k *check) nextFaultSuffix(ts timestamp) string {
	for _, f := range k.faults {
		if f.seq > ts.seq && f.description != healFault {
			return "; followed by " + f.String()
		}
	}
	return ""
}

// nearestFaultSuffix returns a clause that names the last fault between a message's first send and
// its failure. If there is none, it names the next fault.
func (k *check) nearestFaultSuffix(m *message, failure timestamp) string {
	for _, f := range slices.Backward(k.faults) {
		if m.sentAt.seq < f.seq && f.seq < failure.seq && f.description != healFault {
			return "; preceded by " + f.String()
		}
	}
	return k.nextFaultSuffix(failure)
}

func (f fault) String() string { return f.description + " (" + text.Seconds(f.at, 3) + ")" }

// buildVerdict summarizes the check. problem describes the failing messages, such as "not stored".
func (k *check) buildVerdict(problem string) Verdict {
	var b strings.Builder
	if k.txnFailures == len(k.Missing) {
		problem = "in broken or open transactions"
	} else if k.txnFailures > 0 {
		problem += ", or in broken or open transactions"
	}
	k.Undecided = k.Messages == 0
	switch {
	case k.Messages == 0 && k.uncommittedSends > 0:
		b.WriteString("no message to check: every transaction was aborted")
	case k.Messages == 0:
		b.WriteString("no message to check: none was acknowledged")
		if len(k.topics) > 0 {
			b.WriteString(" in " + harness.OneOf(k.topics))
		}
	case len(k.Missing) == 0 && k.lacksReports:
		k.Undecided = true
		k.hints = []string{"Report each handled message. To check only the commits, use processed --commits-only, or MustBeCommitted in Go."}
		fmt.Fprintf(&b, "cannot check processing: all messages were read and committed (%d), but none was reported as handled", k.Messages)
	case len(k.Missing) == 0 && k.CommitsOnly:
		k.OK, k.hints = true, nil
		fmt.Fprintf(&b, "all messages were read and committed: %d checked", k.Messages)
	case len(k.Missing) > 0 && k.unknownReport != "":
		k.Undecided = true
		k.Text = "cannot check processing: no reported ID matches a message. The test reported " + k.unknownReport +
			", and a message has the ID " + k.Missing[0].Message + ". By default, an ID is a message's whole value or its key: " +
			"define another with --id, or with the ID option in Go."
		return k.Verdict
	case len(k.Missing) == 0:
		k.OK, k.hints = true, nil
		fmt.Fprintf(&b, "no messages missing: %d checked", k.Messages)
	default:
		fmt.Fprintf(&b, "%s: %d of %d messages", problem, len(k.Missing), k.Messages)
	}
	for i, m := range k.Missing {
		if i == maxListedMessages {
			fmt.Fprintf(&b, "\n  and %d more", len(k.Missing)-i)
			break
		}
		location := ""
		if m.Offset >= 0 {
			location = fmt.Sprintf(" at %s/%d offset %d", m.Topic, m.Partition, m.Offset)
		} else if m.Topic != "" {
			location = " for " + m.Topic
		}
		fmt.Fprintf(&b, "\n  %s%s: %s", m.Message, location, m.Why)
	}
	for _, hint := range k.hints[:min(len(k.hints), 3)] {
		b.WriteString("\n" + hint)
	}
	k.Text = b.String()
	return k.Verdict
}
