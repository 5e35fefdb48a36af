package userlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file asks the user to choose between readings of the logs that disagree. Each reading is
// checked with the flags that the question shows for it, so pasting them gives the result shown.

// maxQuestions limits a series of questions, each of which arises from an answer to the previous
// one. The user sees a single question, with the combinations of their answers.
const maxQuestions = 3

// reading is an interpretation of the logs that the user can select.
type reading struct {
	condition string  // describes it, after the word "if"
	options   Options // the user's options, with the flags that select it
}

// question is the error of a check whose outcome depends on the choice between readings.
type question struct {
	readings          []reading
	decidesDuplicates bool // readings also disagree if only their duplicates differ
}

func (q *question) Error() string {
	var conditions []string
	for _, r := range q.readings {
		conditions = append(conditions, r.condition)
	}
	return "it is unknown whether " + strings.Join(conditions, " or ")
}

// newQuestion returns a question about the distinct readings of some alternatives.
func newQuestion(alternatives []alternative) *question {
	q := new(question)
	for _, a := range alternatives {
		q.decidesDuplicates = q.decidesDuplicates || a.decidesDuplicates
		for _, r := range a.readings {
			if !slices.ContainsFunc(q.readings, func(o reading) bool { return sameFlags(o.options, r.options) }) {
				q.readings = append(q.readings, r)
			}
		}
	}
	return q
}

// answer is a reading with its outcome.
type answer struct {
	reading
	result *Result // nil after an error
	err    error
}

// disagree reports whether two results differ in their verdict or their losses.
func disagree(a, b *Result) bool { return a.Exit != b.Exit || lossesDiffer(a, b) }

// lossesDiffer reports whether two results have lost different messages. They agree if they list the
// same ids, although one may count a repeated id several times, or the same rows under different ids.
func lossesDiffer(a, b *Result) bool {
	ids := func(r *Result) []string { return slices.Compact(slices.Sorted(slices.Values(r.Lost.IDs))) }
	sameIDs := !a.Lost.Truncated && !b.Lost.Truncated && slices.Equal(ids(a), ids(b))
	return a.lostRows != b.lostRows && !sameIDs
}

// checkOrAsk returns the result of the logs, or an error that lists their readings if they disagree.
func checkOrAsk(ctx context.Context, opts Options, in *inputs) (*Result, error) {
	answers := findAnswers(ctx, reading{options: opts}, in, maxQuestions)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case len(answers) == 1 && answers[0].condition == "":
		return answers[0].result, answers[0].err
	}
	return nil, &ambiguityError{opts, answers}
}

// findAnswers checks the logs under a reading. If that raises a question, it returns the answers for
// each of the question's readings instead.
func findAnswers(ctx context.Context, r reading, in *inputs, questionsLeft int) (all []answer) {
	result, err := verify(ctx, r.options, in)
	q, isQuestion := errors.AsType[*question](err)
	switch {
	case err == nil:
		return []answer{{reading: r, result: result}}
	case !isQuestion || questionsLeft == 0:
		return []answer{{reading: r, err: err}}
	}
	for _, next := range q.readings {
		if r.condition != "" {
			next.condition = r.condition + ", and " + next.condition
		}
		all = append(all, findAnswers(ctx, next, in, questionsLeft-1)...)
	}
	differs := func(a answer) bool {
		return a.err != nil || disagree(a.result, result) || q.decidesDuplicates && a.result.Duplicate.Count != result.Duplicate.Count
	}
	if result != nil && !slices.ContainsFunc(all, differs) { // a later stage of verify removed the difference
		return []answer{{reading: r, result: result}}
	}
	return all
}

// ambiguityError lists the answers to a question.
type ambiguityError struct {
	given   Options
	answers []answer
}

// Error gives each answer's flags a line of their own, which can be copied whole.
func (e *ambiguityError) Error() string {
	var b strings.Builder
	b.WriteString("the verdict depends on a guess. Add the flags of the right reading:")
	for _, a := range e.answers {
		outcome := fmt.Sprint("there is no verdict (", a.err, ")")
		if a.err == nil {
			outcome = "the result is " + a.result.summary() + e.distinguish(a.result)
		}
		fmt.Fprintf(&b, "\n  if %s, %s:\n    %s", a.condition, outcome, addedFlags(e.given, a.options))
	}
	return b.String()
}

// distinguish names the first lost message of a result, if another answer has the same summary.
func (e *ambiguityError) distinguish(r *Result) string {
	looksAlike := func(a answer) bool {
		return a.err == nil && a.result.summary() == r.summary() && lossesDiffer(a.result, r)
	}
	if len(r.Lost.IDs) == 0 || !slices.ContainsFunc(e.answers, looksAlike) {
		return ""
	}
	return fmt.Sprintf(" (the first lost is %.60q)", r.Lost.IDs[0])
}

// Preformatted tells the command line to keep the error's lines.
func (*ambiguityError) Preformatted() {}
