package assaytest

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

// Option configures the catalog or the script that [Run] uses, or the verdicts that it accepts.
type Option func(*options)

type options struct {
	catalog             experiment.Catalog
	acceptedExits       []int
	expectLoss          bool
	requireLinearizable bool
	requireTested       bool
	script              func(*Stage) // nil: the spec has the faults
}

func newOptions(opts []Option) *options {
	o := &options{catalog: experiment.Standard(), acceptedExits: []int{judge.ExitValid}}
	for _, opt := range opts {
		opt(o)
	}
	if o.expectLoss && !o.expectsInvalid() {
		o.acceptedExits = []int{judge.ExitPermitted}
	}
	return o
}

// With replaces the standard catalog, which has only the reference broker. Pass systems.Catalog()
// for real systems such as Kafka, or a catalog with custom targets, workloads or faults.
func With(c experiment.Catalog) Option { return func(o *options) { o.catalog = c } }

// AllowPermitted also accepts runs whose anomalies are all allowed by the configuration (exit code
// 4).
func AllowPermitted() Option {
	return func(o *options) { o.acceptedExits = append(o.acceptedExits, judge.ExitPermitted) }
}

// ExpectInvalid accepts only runs that violate a guarantee or fail the spec's Gate (exit code 3).
// Use it with a system that is known to be broken, to verify that the test detects the bug. It
// overrides an earlier [AllowPermitted], but a later one accepts permitted runs too. A violation
// counts even in a run that -timeout cut short.
func ExpectInvalid() Option {
	return func(o *options) { o.acceptedExits = []int{judge.ExitInvalid} }
}

// ExpectLoss accepts only runs that lose acknowledged messages. Use it with an unsafe configuration,
// to verify that the faults are strong enough. The configuration must allow the loss, unless
// [ExpectInvalid] is given too.
func ExpectLoss() Option { return func(o *options) { o.expectLoss = true } }

// RequireLinearizable fails the test unless the history is shown to be linearizable, even if the
// configuration does not guarantee that. Like --fail-on nonlinearizable, it makes a run that is not
// linearizable invalid, so [AllowPermitted] does not accept that run, and [ExpectInvalid] does.
func RequireLinearizable() Option { return func(o *options) { o.requireLinearizable = true } }

// RequireTested fails a test with stated faults if they left a promise of the guarantee untested, as the standard
// test does without it. It does not require those that need a slow or failing disk, nor those that Spec.Waive
// names. It does not change the verdict. A plan gets a closing crash, which tests fsync.
func RequireTested() Option { return func(o *options) { o.requireTested = true } }

// addConditions returns the gate with the conditions of the options.
func (o *options) addConditions(gate experiment.Gate) experiment.Gate {
	if o.requireLinearizable {
		gate.FailOn = append(slices.Clip(gate.FailOn), string(checker.Nonlinearizable))
	}
	return gate
}

func (o *options) expectsInvalid() bool { return slices.Contains(o.acceptedExits, judge.ExitInvalid) }

// accepts reports whether a run passes the test.
func (o *options) accepts(s *judge.Summary) bool {
	lossMissing := o.expectLoss && !hasLostMessages(s)
	return slices.Contains(o.acceptedExits, s.Exit) && !lossMissing && !o.testedTooLittle(s)
}

func (o *options) testedTooLittle(s *judge.Summary) bool {
	return o.requireTested && slices.ContainsFunc(s.Untested, func(u judge.Untested) bool {
		return !u.Waived && u.Promise != judge.PromiseFailedSync && u.Promise != judge.PromiseGroupCommit
	})
}
