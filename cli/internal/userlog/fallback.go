package userlog

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file verifies the detected file formats. A layout is a set of rules for splitting a file
// into rows and columns. A pass is one complete comparison of the two sides: the producer logs and
// the consumer logs. If a file matches nothing on the other side, another pass parses it as free
// text, which is the fallback layout. That result is used only if it matches on a credible id.

// layoutError is an error that another layout may resolve.
type layoutError struct{ error }

// errWeakID ends a fallback pass if the ids in the logs' first rows match only by coincidence.
var errWeakID = errors.New("the shared values do not identify messages")

// layout returns how a file is split into rows and columns.
func (s *side) layout(f *file) table.Layout {
	return table.Layout{
		IsKnownName: s.isKnownColumn, Format: s.spec.format, IsLogSentence: isLogSentence,
		ReportsMessage: s.reportsMessage, Fallback: s.pass.fallback[f.path], Encoding: s.encoding,
	}
}

// reportsMessage reports whether a text describes an operation of this side: a successful or failed
// send, or a read.
func (s *side) reportsMessage(text string) bool {
	if s.isSent() {
		return reportsSend(text) || classifyText(text, true) == failed && hasAnyWord(sendWords+"delivery ", splitWords(text))
	}
	return reportsRead(text, true)
}

// chooseLayouts returns the pass with the best layouts. c is the first pass, and failure its error.
func (c *checkPass) chooseLayouts(failure error) (*checkPass, error) {
	if failure != nil && !errors.As(failure, new(layoutError)) {
		return nil, failure
	}
	if failure == nil {
		// As text, the rows of such a table would match on some other number.
		if q, isQuestion := errors.AsType[*question](c.checkRowLayouts()); isQuestion {
			return nil, q
		}
	}
	sent, read := c.sent.possiblyMisreadPaths(), c.read.possiblyMisreadPaths()
	choices := [][]string{slices.Concat(sent, read)}
	if sent != nil && read != nil {
		choices = [][]string{read, sent, choices[0]}
	} else if len(choices[0]) == 0 {
		return c, failure
	}
	best := c
	for _, paths := range choices {
		r := interpretation{fallback: make(map[string]bool), processingIsRead: !c.hasUniqueMatches()}
		for _, path := range paths {
			r.fallback[path] = true
		}
		other, err := c.rerun(r)
		switch {
		case errors.Is(err, errWeakID), errors.As(err, new(layoutError)):
		case err != nil:
			return nil, fmt.Errorf("reading the logs as text, since they do not match otherwise: %w", err)
		case other.fitsBetter(best):
			best, failure = other, nil
		}
	}
	return best, failure
}

// possiblyMisreadPaths returns the paths of the files that may be misread.
func (s *side) possiblyMisreadPaths() (paths []string) {
	c := s.pass
	for _, f := range s.files {
		switch {
		case f.binding == nil || f.table == nil: // the pass ended before this file
		case !f.table.HasFallback:
			continue
		case !f.matched, c.coincidenceReason() != "":
		case !c.hasUniqueMatches() && (isUnlabelled(f.id[0]) || f.id[0].Label == table.LabelLine):
		case f.table.SkippedReports == 0 || !s.isSent() || c.result.Unexpected.Count == 0:
			continue
		}
		paths = append(paths, f.path)
	}
	return paths
}

// hasUniqueMatches reports whether the logs share ids, of which most belong to one send.
func (c *checkPass) hasUniqueMatches() bool { return 2*c.repeatedMatches < c.matches }

// fitsBetter reports whether a fallback pass explains more of the input than an earlier pass.
func (c *checkPass) fitsBetter(earlier *checkPass) bool {
	unparsed := func(c *checkPass) (n int64) {
		for _, f := range c.sent.files {
			n += f.table.Unparsed
		}
		return n
	}
	switch {
	case c.matches == 0: // without matches no loss is hidden, and the send count may improve
		return earlier.matches == 0 && (earlier.result.Sent == 0 || unparsed(c) < unparsed(earlier))
	case !c.hasUniqueMatches(), c.read.profiles[0].isNumeric() && c.matches <= c.result.Unexpected.Count:
		return false
	case !earlier.hasUniqueMatches(), earlier.coincidenceReason() != "" && c.coincidenceReason() == "":
		return true
	}
	// The earlier ids were right, so none of them may disappear.
	ids := earlier.sent.profiles[0]
	return c.matches > earlier.matches &&
		(ids.isSubsetOf(c.sent.profiles[0]) || 2*earlier.matches < c.matches && !c.read.profiles[0].isMostlySequential())
}

// noteFallback adds a note that lists the files that were parsed with the fallback layout.
func (c *checkPass) noteFallback() {
	var names []string
	for _, path := range slices.Sorted(maps.Keys(c.fallback)) {
		names = append(names, (&file{path: path}).name())
	}
	if names != nil {
		c.addNote("%s: the first reading did not match the other log, so the lines were read again as free text. "+
			"Sent IDs look like %s.", strings.Join(names, ", "), c.sent.first.exampleID())
	}
}

// reportsProcessing reports whether a text is like "processing order 7", with no sign of a failure.
func reportsProcessing(text string) bool {
	text = stripIdentifiers(text)
	return hasAnyWord(" processing processed handling handled consuming ", splitWords(text)) && !reportsNonDelivery(text)
}

func reportsNonDelivery(text string) bool {
	return classifyText(text, true) == failed || hasAnyWord(" missing waiting never no ", splitWords(text))
}

// checkIgnoredReads returns an error that asks the user to decide if no line counts as a read,
// although some lines mention sent messages without reporting them as missing.
func (c *checkPass) checkIgnoredReads() error {
	sent, read := c.sent.first, c.read.first
	if c.read.rows > 0 || read == nil || c.read.files[0].counterpart != nil || c.matchByOffset {
		return nil
	}
	ids := sent.distinctValues(sent.id...)
	for _, row := range read.table.Sample {
		id, text := table.Cell(row, read.id[0]), table.Cell(row, read.descriptionColumn())
		if ids[id] && !reportsNonDelivery(text) && !isCount([]byte(text), []byte(id)) {
			return fmt.Errorf("no line of the consumer log reports a read, but a line with %.60q has the sent ID %q. "+
				"If such lines are reads, use --read-columns event=; if not, remove them", text, id)
		}
	}
	return nil
}
