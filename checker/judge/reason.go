package judge

import (
	"errors"
	"slices"

	"github.com/assay-project/assay/internal/output/usage"
)

// Reason is a code for why a run has no conclusive verdict.
type Reason string

// Reasons for an unknown verdict.
const (
	ReasonUnspecified     Reason = "unspecified"      // the guarantee neither allows nor forbids an anomaly
	ReasonUndecided       Reason = "undecided"        // a checker could not decide, or none ran
	ReasonInterrupted     Reason = "interrupted"      // the run ended early
	ReasonNotRecovered    Reason = "not-recovered"    // the cluster was still unhealthy after the faults
	ReasonMissingEvidence Reason = "missing-evidence" // a final read, replica scan or note is missing
	ReasonTooLittleLoad   Reason = "too-little-load"  // too few operations ran or succeeded
	ReasonUntested        Reason = "untested"         // the standard test left a promise untested
	ReasonNoFaultEffect   Reason = "no-fault-effect"  // faults had no effect, or overlapped no operation
)

// ReasonUnsupported is the reason for an error: the environment is unavailable on this machine, or
// cannot run the experiment.
const ReasonUnsupported Reason = "unsupported"

// withCode returns messages unchanged, and records code if there is at least one.
func (ev *evidence) withCode(code Reason, messages ...string) []string {
	if len(messages) > 0 && !slices.Contains(ev.reasons, code) {
		ev.reasons = append(ev.reasons, code)
	}
	return messages
}

// reasonsOf returns the code of an error, if it has one.
func reasonsOf(err error) []Reason {
	if _, ok := errors.AsType[*usage.EnvError](err); ok {
		return []Reason{ReasonUnsupported}
	}
	return nil
}
