package invariants

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/internal/nodelogs"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// This file has the rules that compare each response with the log of the node that gave it. No loss
// is an exemption: a node that has lost entries must still be right about those that it has.

// ResponseMatchesLog returns rule 52, about the responses for a partition. The arguments say whether
// the configuration has retention and compaction.
func ResponseMatchesLog(retention, compaction bool) Rule {
	r := defineOnResponses(nodelogs.Partition, Definition{
		Name: nodelogs.PartitionRule, Number: 52,
		Statement: "each acknowledgement, read and offset lookup agrees with the log of the node that responded",
		Notes:     "That includes the outcomes of transactions, the last stable offset and a leader's high watermark.",
	})
	truncated := r.unless("truncated-during-read", "the log was truncated during a final read or a scan, which takes several fetches")
	deduplicated := r.unless("deduplicated", "a transactional send was taken for a retry of another batch, which is reported as a lost write")
	r.checkResponse = func(logs *nodelogs.Logs, invoke, done *histories.Op) outcome {
		err := logs.Check(invoke, done, nodelogs.Cleanup{Retention: retention, Compaction: compaction})
		switch {
		case errors.Is(err, nodelogs.ErrTruncated):
			return truncated
		case errors.Is(err, nodelogs.ErrDeduplicated):
			return deduplicated
		}
		return responseOutcome(done, err)
	}
	return r
}

// GroupMatchesLog returns rule 53, about the responses of a group coordinator.
func GroupMatchesLog() Rule {
	return defineOnResponses(nodelogs.Group, Definition{
		Name: nodelogs.GroupRule, Number: 53,
		Statement: "each assignment, offset commit and offset fetch agrees with the log of the group coordinator that responded",
		Notes:     "Not checked with offsets=side.",
	})
}

// TransactionMatchesLog returns rule 54, about the responses of a transaction coordinator.
func TransactionMatchesLog() Rule {
	return defineOnResponses(nodelogs.Transaction, Definition{
		Name: nodelogs.TransactionRule, Number: 54,
		Statement: "each producer epoch, commit and abort agrees with the log of the transaction coordinator that responded",
	})
}

func defineOnResponses(subject nodelogs.Subject, d Definition) Rule {
	d.Modes, d.Needs, d.Source = AllModes, LogContents|Roles, brokerDesign
	check := func(logs *nodelogs.Logs, invoke, done *histories.Op) outcome {
		return responseOutcome(done, logs.Check(invoke, done, nodelogs.Cleanup{}))
	}
	return Rule{Definition: d, subject: subject, checkResponse: check}
}

func responseOutcome(done *histories.Op, err error) outcome {
	switch {
	case err == nil:
		return holds()
	case errors.Is(err, nodelogs.ErrUnchecked):
		return skipped()
	}
	return violated("%s %v", done.Node, err)
}

// checkResponses applies the rules of this file to a run whose events have been checked.
func checkResponses(ctx context.Context, run *recorded.Run, rules tally) error {
	rules = slices.DeleteFunc(slices.Clone(rules), func(r *ruleTally) bool { return r.checkResponse == nil || r.missing != 0 })
	if len(rules) == 0 {
		return nil
	}
	logs := nodelogs.Of(run)
	if logs == nil {
		return nil
	}
	if logs.Err != nil {
		return fmt.Errorf("the nodes' event log is damaged: %w", logs.Err)
	}
	for invoke, done := range run.Walk() {
		if ctx.Err() != nil {
			return errors.New("the check timed out")
		}
		for _, r := range rules {
			if r.subject == nodelogs.SubjectOf(done) {
				r.record(r.checkResponse(logs, invoke, done), &event{Time: done.Time, Node: done.Node}, invoke.Index, done.Index)
			}
		}
	}
	return nil
}
