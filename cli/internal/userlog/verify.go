package userlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file verifies the guesses made from the first lines of each file. A pass over the input
// collects evidence about formats (fallback.go), ids (alternative_ids.go, composite_id.go), send
// outcomes (wordings.go) and records without an id (substitute_id.go). The input is checked again
// only if that evidence supports another interpretation.

// interpretation overrides the initial guesses about the input. The zero value overrides none.
type interpretation struct {
	fallback             map[string]bool   // paths of the files that are read with table.Layout.Fallback
	processingIsRead     bool              // in those files, "processing" reports a read
	sentParts, readParts []string          // columns that extend a repeated id, and may be empty
	sentID, readID       string            // column names
	byOffset             bool              // the partition and the offset are the id
	qualifier            string            // a column that is joined to the id; empty: none
	rejected             [][2]string       // earlier values of sentID and readID
	outcomes             map[string]status // status overrides, by line template (see wording)
	steps                map[string]bool   // line templates logged once per delivery; nil: each line is a delivery
	useSubstituteIDs     bool              // records without the id are matched by another column
	idMayRepeat          bool              // several messages may have the same id
	offsetsShifted       bool              // producer and consumer see different offsets, as after mirroring
}

// withOutcome returns a copy in which lines with the given wordings have the status s.
func (interp interpretation) withOutcome(s status, wordings []*wording) interpretation {
	outcomes := make(map[string]status)
	maps.Copy(outcomes, interp.outcomes)
	for _, w := range wordings {
		outcomes[w.text] = s
	}
	interp.outcomes = outcomes
	return interp
}

// evidence holds the statistics that a pass collects while it matches the two sides: the producer
// logs and the consumer logs.
type evidence struct {
	unmatchedColumn   *table.Column                    // an id-like column whose values the consumer log lacks; may be nil
	repeatedMatches   int64                            // matches whose id was acknowledged several times
	matches           int64                            // ids that both sides have
	multiAckedIDs     int64                            // ids that were acknowledged several times, and are one message
	sharedIDs         int64                            // ids that are the same for several messages
	unsentSubstitutes int64                            // substitute ids that were read and not sent
	reusedOffsets     int64                            // offsets that serve as the id of several sends
	delivered         int64                            // ids that were read, once per group
	multiline         int64                            // delivered ids that have differently worded lines
	repeatsApart      bool                             // other rows lie between the sends of one of the multiAckedIDs
	offsetsConflict   bool                             // a send and its read have different offsets
	conflicts         [maxIDColumns][maxIDColumns]bool // [producer id column][consumer id column]: matched rows differ
	caveats           []string                         // notes about alternatives with the same verdict and losses
	rivals            []alternative                    // plausible alternatives with other losses
}

// support is how well the input supports an alternative interpretation.
type support uint8

const (
	plausible support = iota // the user must decide if it changes the verdict or the losses
	refuted                  // it is ignored
	proven                   // it replaces the current interpretation
)

// alternative is a proposed interpretation of the input.
type alternative struct {
	interpretation
	evaluate  func(other *checkPass) support // compares its pass with the current one
	condition string                         // describes the alternative to the user, after the word "if"
	remedy    string                         // a sentence that names the flags that resolve the ambiguity
	readings  []reading                      // the current reading and this one; nil if it is never merely plausible

	decidesDuplicates bool // most duplicates depend on it, so the user must decide even if the losses agree
}

// offer returns an alternative that the user can select or reject.
func (c *checkPass) offer(current, proposed reading) alternative {
	return alternative{
		interpretation: c.interpretation,
		evaluate:       fixedSupport(plausible),
		condition:      proposed.condition,
		remedy: fmt.Sprintf("Choose with %s or with %s",
			addedFlags(c.Options, current.options), addedFlags(c.Options, proposed.options)),
		readings: []reading{current, proposed},
	}
}

func fixedSupport(s support) func(*checkPass) support { return func(*checkPass) support { return s } }

// verify returns the result of the best-supported interpretation. If a plausible alternative has a
// different verdict, it returns a question instead. If one differs only in its losses, it returns
// both the result and a question.
func verify(ctx context.Context, opts Options, in *inputs) (*Result, error) {
	c, err := runPass(ctx, opts, in, interpretation{})
	if err := c.firstEncodingErr(); err != nil {
		return nil, err
	}
	if c, err = c.chooseLayouts(err); err != nil {
		return nil, err
	}
	// Each stage relies on the guesses that the earlier ones have settled.
	for _, stage := range []func(*checkPass) []alternative{
		(*checkPass).proposeDeliverySteps, (*checkPass).proposeEventQualifiers, (*checkPass).proposeOtherIDs,
		(*checkPass).proposeDeliverySteps, (*checkPass).proposeCompositeIDs, (*checkPass).proposeSubstituteIDs,
		(*checkPass).proposeIgnoredAsSends, (*checkPass).proposeOffsets, (*checkPass).proposeAckedWordings,
	} {
		// A new interpretation is verified in turn. No stage proposes the same one twice.
		for previous := (*checkPass)(nil); c != previous; {
			previous = c
			if c, err = c.tryAlternatives(stage(c)); err != nil {
				return nil, err
			}
		}
	}
	if err := c.firstEncodingErr(); err != nil {
		return nil, err
	}
	if c.matches == 0 && c.read.rows > 0 {
		return nil, c.sent.first.explainUnevenRows(c.read.first.explainUnevenRows(c.errNoMatch()))
	}
	if err := cmp.Or(c.checkIgnoredReads(), c.checkRowLayouts()); err != nil {
		return nil, err
	}
	c.offerStepColumn()
	c.noteFallback()
	c.noteAssumptions()
	c.reportUndecided()
	c.addGroupCounts()
	if c.rivals != nil {
		return c.result, newQuestion(c.rivals)
	}
	return c.result, nil
}

// rerun checks the same input under another interpretation.
func (c *checkPass) rerun(interp interpretation) (*checkPass, error) {
	if c.sent.rows > progressInterval {
		runtime.GC() // lets the next pass reuse the sort buffers' memory
	}
	return runPass(c.ctx, c.Options, c.inputs, interp)
}

// tryAlternatives runs the alternatives, and returns the pass of the first proven one, or else c.
func (c *checkPass) tryAlternatives(alternatives []alternative) (*checkPass, error) {
	caveats, rivals, verdictDiffers := slices.Clip(c.caveats), slices.Clip(c.rivals), false
	for _, a := range alternatives {
		other, err := c.rerun(a.interpretation)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("cannot check the verdict if %s. %s", a.condition, a.remedy), err)
		}
		current, proposed := c.result, other.result
		switch s := a.evaluate(other); {
		case s == proven:
			other.caveats, other.rivals = c.caveats, c.rivals
			return other, nil
		case s == refuted:
		case disagree(current, proposed):
			rivals, verdictDiffers = append(rivals, a), verdictDiffers || proposed.Exit != current.Exit
		case proposed.summary() != current.summary():
			caveats = append(caveats, fmt.Sprintf("The result is %s if %s. %s.", proposed.summary(), a.condition, a.remedy))
		}
	}
	if verdictDiffers {
		return nil, newQuestion(rivals)
	}
	c.caveats, c.rivals = caveats, rivals
	return c, nil
}

// summary returns the verdict with the counts that decide it.
func (r *Result) summary() string {
	text, conjunction := strings.ToUpper(judge.VerdictName(r.Exit)), " with"
	for _, k := range kinds[:slices.Index(kinds[:], InDoubt)] {
		if n := r.List(k).Count; n > 0 {
			text, conjunction = fmt.Sprintf("%s%s %d %s", text, conjunction, n, k), " and"
		}
	}
	return text
}
