package userlog

import (
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file checks that a consumer log line reports a message as received, rather than as missing.

// classifyArrival reports whether the first verb of a line says that a message arrived or is
// missing. Later words are ignored because they may be payload: "received 7, not paid".
func classifyArrival(text string) (arrival, absence bool) {
	words := splitWords(stripIdentifiers(text))
	for i, word := range words {
		switch {
		case hasWord(" missing lost waiting gap expected expecting ", word):
			return false, true
		case hasWord(" not never ", word):
			return false, hasAnyWord(" receive received consumed read arrive arrived seen processed handled ", words[i:])
		case hasWord(summaryWords, word):
			return false, false
		case hasWord(" received consumed got ", word):
			return !slices.Contains(words, "far"), false // "received so far"
		case strings.HasSuffix(word, "ed") && word != "timed", hasWord(" processing handling ", word):
			return false, false
		}
	}
	return false, false
}

// isReadMarker reports whether a column marks rows as received, like received_at in a
// delivery-tracking table. If the producer log has the same column, it is part of the payload
// instead.
func (b *binding) isReadMarker(c *table.Column) bool {
	sent := b.side.pass.sent.first
	return !b.side.isSent() && containsName(readFlagNames+readTimeNames, c.Label) && c.Parent == nil &&
		b.table.TextColumn == nil &&
		sent != nil && sent.findColumn(c.Label) == nil
}

// notReceivedPattern matches the end of "id=7 never arrived". It is narrow, because that place
// usually holds the message's content.
var notReceivedPattern = regexp.MustCompile(`(?i)^(?:(?:is |was )(?:missing|lost)\W*$|missing\W*$|` +
	`(?:is |was |has |did )?(?:not|never) (?:been )?(?:arrive|receive|consumed|seen|processed|handled))`)

// mayReportMissing reports whether the current row of a consumer's log may list a message as not
// received.
func (f *file) mayReportMissing() bool {
	if c := f.readMarker; c != nil && c != f.id[0] {
		cell := f.table.Row[c.Index]
		f.rowReportsMissing = f.rowReportsMissing || isNull(cell) ||
			len(cell) <= len("false") && containsName(" 0 false no n f ", string(cell))
	}
	if c := f.trailer; c != nil && !f.rowHasStatus {
		f.rowReportsMissing = f.rowReportsMissing || notReceivedPattern.Match(f.table.Row[c.Index])
	}
	if !f.rowReportsMissing {
		return false
	}
	_, specified := f.side.spec.names[roleEvent]
	return !specified && !isNumber(f.cell(roleOffset))
}
