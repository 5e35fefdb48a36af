package userlog

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// binding maps the columns of one file to their roles, such as message id, send status or offset.
// It belongs to one side: the producer logs (sent) or the consumer logs (read). Roles are inferred
// from the column names and from the sample, which is the file's first rows.
type binding struct {
	side             *side
	table            *table.Table
	byRole           [numRoles]*table.Column // nil if no column has the role
	fromFileName     [numRoles]bool          // the role's value is the file's name
	id               []*table.Column         // the columns that together identify a message
	optionalIDParts  int                     // the number of trailing id columns that may be empty
	idMayRepeat      bool                    // two messages may have the same id
	timeOfDay        *table.Column           // set if byRole[roleTime] has only the date
	classifiers      []*textClassifier
	readFlag         *table.Column   // marks a message as read, if one row covers both its send and its read
	readMarker       *table.Column   // marks a consumer log's row as received, like received_at
	idNeedsDigit     bool            // a word without a digit is not an id
	idIsOneWord      bool            // a line with spaces is not an id
	nullIsFiller     bool            // "null" is not an id
	namedID          bool            // the name of the id column marks it as an id
	profiledColumns  []*table.Column // parallel to side.profiles; nil if this file lacks the column
	stepColumn       *table.Column   // names the processing step in a consumer log
	stepsReportReads bool            // stepColumn has phrases like "message received"
	boundColumns     int             // the number of columns that bindNewColumns has examined
}

// bind assigns roles to columns, using --columns, column names and content. Unless --columns names
// the id, it is chosen later.
func (b *binding) bind() error {
	for r, name := range b.side.spec.names {
		b.fromFileName[r] = name == fileColumn
		if name == "" || name == fileColumn {
			continue
		}
		parts := []string{name}
		if r <= roleValue && b.findColumn(name) == nil {
			parts = strings.Split(name, "+")
		}
		for _, part := range parts {
			c := b.findColumn(part)
			if c == nil && !b.side.spec.bothSides && len(b.table.Sample) > 0 {
				return layoutError{fmt.Errorf("it has no column %q (it has %s)", part, b.columnNames())}
			}
			if c != nil {
				b.side.specFound[r] = true
				b.assignRole(r, c)
			}
		}
	}
	b.bindNewColumns()
	b.inferUnnamedRoles()
	return nil
}

// findColumn returns a column by its name or its number; nil for none.
func (b *binding) findColumn(name string) *table.Column {
	all := b.table.Columns
	for _, matches := range []func(c *table.Column) bool{
		func(c *table.Column) bool { return c.Name == name },
		func(c *table.Column) bool { return normalizeName(c.Name) == normalizeName(name) },
		func(c *table.Column) bool { return normalizeName(c.Label) == normalizeName(name) },
		func(c *table.Column) bool { return strconv.Itoa(c.Index+1) == name },
	} {
		if i := slices.IndexFunc(all, matches); i >= 0 {
			return all[i]
		}
	}
	return nil
}

func (b *binding) columnNames() string {
	const maxShown = 20
	var names []string
	for _, c := range b.table.Columns[:min(maxShown, len(b.table.Columns))] {
		names = append(names, strconv.Quote(c.Name))
	}
	return strings.Join(names, ", ")
}

// assignRole assigns role r to column c, and adds a classifier if the role describes a row's
// status.
func (b *binding) assignRole(r role, c *table.Column) {
	switch r {
	case roleID, roleValue:
		b.id, b.idMayRepeat = append(b.id, c), r == roleValue
	case roleStatus, roleError, roleEvent:
		t := &textClassifier{Column: c, role: r, cache: make(map[string]*cellStatus)}
		t.hasAckValues = b.matchRatio(c, func(cell string) bool { return t.parseStatus([]byte(cell), nil) == acked }) > 0.5
		t.hasFailureValues = b.matchRatio(c, func(cell string) bool { return t.parseStatus([]byte(cell), nil) == failed }) > 0
		b.classifiers = append(b.classifiers, t)
	}
	b.byRole[r] = c
}

// hasExclusiveRole reports whether a column has a role that rules out others.
func (b *binding) hasExclusiveRole(c *table.Column) bool {
	return c == b.timeOfDay || c == b.readFlag || slices.ContainsFunc(b.classifiers, func(t *textClassifier) bool {
		return t.Column == c && !t.freeText
	}) ||
		slices.Contains(b.byRole[:], c) && b.byRole[roleKey] != c
}

// bindNewColumns assigns roles to the columns that have appeared since the last call. In JSON,
// "error" may first appear after a million lines.
func (b *binding) bindNewColumns() {
	columns := b.table.Columns[b.boundColumns:]
	b.boundColumns = len(b.table.Columns)
	for r := roleStatus; r < numRoles; r++ {
		if _, specified := b.side.spec.names[r]; specified &&
			(b.byRole[r] != nil || !b.side.spec.bothSides || b.side.spec.names[r] == "" || b.fromFileName[r]) ||
			b.byRole[r] != nil && r != roleError {
			continue
		}
		names := b.side.namesForRole(r)
		fitting := slices.DeleteFunc(slices.Clone(columns), func(c *table.Column) bool {
			return !containsName(names, c.Label) || b.hasExclusiveRole(c) || !b.fitsRole(r, c)
		})
		slices.SortStableFunc(fitting, func(x, y *table.Column) int {
			return cmp.Or(strings.Count(x.Name, ".")-strings.Count(y.Name, "."),
				nameIndex(names, x.Label)-nameIndex(names, y.Label))
		})
		for i, c := range fitting {
			if i == 0 || r == roleError {
				b.assignRole(r, c)
			}
		}
	}
	for _, c := range columns {
		switch {
		case b.readMarker == nil && b.isReadMarker(c):
			b.readMarker = c
		case b.isSentFlag(c):
			// If there is such a flag, a status like PAID is application data.
			b.classifiers = slices.DeleteFunc(b.classifiers, func(t *textClassifier) bool {
				return t.role == roleStatus && !b.reportsOutcomes(t)
			})
			b.assignRole(roleStatus, c)
		case b.side.isSent() && (containsName(ackTimeNames+" publishedat ", c.Label) ||
			containsName(sentMarkerNames, c.Label) && b.byRole[roleStatus] == nil && c.Parent == nil):
			b.classifiers = append(b.classifiers, &textClassifier{
				Column:       c,
				role:         roleTime,
				hasAckValues: containsName(ackTimeNames, c.Label),
				cache:        make(map[string]*cellStatus),
			})
		case normalizeName(c.Label) == "date" && c != b.byRole[roleTime] && b.byRole[roleTime] != nil &&
			b.allMatch(b.byRole[roleTime], func(cell string) bool {
				return strings.Index(cell, ":") < 3 && strings.Contains(cell, ":")
			}):
			b.byRole[roleTime], b.timeOfDay = c, b.byRole[roleTime]
		}
	}
}

// isSentFlag reports whether a column is a boolean like "published".
func (b *binding) isSentFlag(c *table.Column) bool {
	_, specified := b.side.spec.names[roleStatus]
	return b.side.isSent() && !specified && containsName(sentFlagNames, c.Label) && !inPayload(c) &&
		b.allMatch(c, func(cell string) bool { return containsName(" true false t f yes no y n 0 1 ", cell) })
}

// dropNoiseRoles removes the roles of columns that only lines without an id have, such as the
// status of a health check.
func (b *binding) dropNoiseRoles() {
	for _, r := range []role{roleStatus, roleGroup, roleProducer, roleConsumer} {
		c := b.byRole[r]
		_, specified := b.side.spec.names[r]
		occursWithID := func(row []string) bool { return table.Cell(row, c) != "" && table.Cell(row, b.id[0]) != "" }
		if c != nil && !specified && len(b.distinctValues(c)) > 0 && !slices.ContainsFunc(b.table.Sample, occursWithID) {
			b.byRole[r], b.classifiers = nil, slices.DeleteFunc(b.classifiers,
				func(t *textClassifier) bool { return t.Column == c })
		}
	}
}

// fitsRole reports whether the content of a column fits the role that its name suggests.
func (b *binding) fitsRole(r role, c *table.Column) bool {
	switch r {
	case roleStatus, roleError:
		return !inPayload(c) && (r == roleError || len(b.distinctValues(c)) == 0 ||
			!b.allMatch(c, func(cell string) bool { return cell[0] == '{' }))
	case roleEvent:
		// Invalid text may be an event, so its column gets the role, and validateRow rejects it.
		mayBeEvent := func(cell string) bool { return isEvent(cell) || !b.isSearchable([]byte(cell)) }
		technical := func(cell string) bool {
			return mayBeEvent(cell) && !containsName(businessWords+unsentWords+"failed ", cell)
		}
		if b.byRole[roleStatus] != nil && b.matchRatio(c, technical) == 0 {
			return false
		}
		return !inPayload(c) && b.matchRatio(c, mayBeEvent) > 0.3 && len(b.distinctValues(c)) < 50 && b.matchRatio(c, hasDigit) < 0.5
	case roleTime:
		return len(b.distinctValues(c)) == 0 || b.matchRatio(c, b.side.isTime) > 0.5 ||
			b.allMatch(c, func(cell string) bool { return strings.Count(cell, "-") == 2 })
	case roleProducer, roleConsumer, roleGroup, roleTopic, rolePartition:
		const maxDistinct = 50
		return len(b.distinctValues(c)) <= max(maxDistinct, len(b.table.Sample)/2) && (r == roleProducer || !inPayload(c))
	}
	return !inPayload(c)
}

// distinctValues returns the values of a column in the sample.
func (b *binding) distinctValues(columns ...*table.Column) map[string]bool {
	values := make(map[string]bool)
	for _, row := range b.table.Sample {
		var parts []string
		for _, c := range columns {
			parts = append(parts, table.Cell(row, c))
		}
		if id, _ := canonicalize([]byte(strings.Join(parts, idSeparator))); !isNull(id) { // addRecord reports the error later
			values[string(id)] = true
		}
	}
	return values
}

// matchRatio returns the fraction of a column's non-null sample values that satisfy match, or 0 if
// there are none.
func (b *binding) matchRatio(c *table.Column, match func(cell string) bool) float64 {
	const maxCells = 200
	matching, total := 0, 0
	for _, row := range b.table.Sample {
		if cell := table.Cell(row, c); !isNull([]byte(cell)) && total < maxCells {
			total++
			if match(cell) {
				matching++
			}
		}
	}
	return float64(matching) / float64(max(total, 1))
}

func (b *binding) allMatch(c *table.Column, match func(cell string) bool) bool {
	return b.matchRatio(c, match) == 1
}

// idSeparator joins the parts of a composite id.
const idSeparator = "/"

// rawID returns the id of a row before canonicalization, or nil if it has none.
func (b *binding) rawID(row [][]byte) []byte {
	if len(b.id) == 1 {
		return row[b.id[0].Index]
	}
	var parts [][]byte
	for i, c := range b.id {
		parts = append(parts, row[c.Index])
		if len(row[c.Index]) == 0 && i < len(b.id)-b.optionalIDParts {
			return nil
		}
	}
	return bytes.Join(parts, []byte(idSeparator))
}

// bindFreeText adds classifiers for the words of a log line, unless the line itself is the message.
func (b *binding) bindFreeText() {
	if name, specified := b.side.spec.names[roleEvent]; specified && name == "" || b.id[0].Label == table.LabelLine ||
		b.id[0] == b.table.TextColumn {
		return
	}
	if b.table.TextColumn == nil {
		b.bindLogMessage()
		return
	}
	b.stepColumn = b.findColumn(table.LabelWords)
	if b.side.spec.names[roleEvent] != "" {
		b.stepColumn = cmp.Or(b.byRole[roleEvent], b.stepColumn)
	}
	for _, label := range []string{table.LabelWords, table.LabelRest} {
		if c := b.findColumn(label); c != b.id[0] && c != b.id[0].Parent && c != b.byRole[roleKey] &&
			(label == table.LabelWords || b.side.isSent() && !b.allMatch(c, func(cell string) bool { return cell[0] == '{' })) {
			b.classifiers = append(b.classifiers, &textClassifier{
				Column:       c,
				role:         roleEvent,
				freeText:     true,
				ignoredWords: b.constantFailureWords(c),
				cache:        make(map[string]*cellStatus),
			})
		}
	}
}

// bindLogMessage finds the text of a structured log's lines, such as "order published".
func (b *binding) bindLogMessage() {
	c := b.descriptionColumn()
	if c == nil || c == b.id[0] || c == b.id[0].Parent || inPayload(c) || b.matchRatio(c, hasDigit) > 0.5 {
		b.stepColumn = b.findReadDescription()
		return
	}
	b.stepColumn = c
	if b.side.isSent() && !b.hasExclusiveRole(c) && b.matchRatio(c, reportsSend) > 0.1 {
		b.classifiers = append(b.classifiers, &textClassifier{
			Column: c, role: roleEvent, freeText: true, cache: make(map[string]*cellStatus),
		})
	}
}

func reportsSend(cell string) bool { return hasAnyWord(sentVerbs, splitWords(stripIdentifiers(cell))) }

// constantFailureWords returns the failure words that appear in nearly every line along with a
// success word, for example as part of a topic name.
func (b *binding) constantFailureWords(c *table.Column) []string {
	words := strings.Fields(table.Cell(b.table.Sample[len(b.table.Sample)/2], c))
	return slices.DeleteFunc(words, func(word string) bool {
		return len(b.table.Sample) < 10 || classifyText(word, true) != failed ||
			b.matchRatio(c, func(cell string) bool { return strings.Contains(cell, word) }) < 0.9 ||
			b.matchRatio(c, func(cell string) bool { return isLogSentence(strings.ReplaceAll(cell, word, "") + " 0") }) < 0.5
	})
}

// configureLineFilters decides which lines are about messages, because a program also logs other
// things. If many lines say "received", the remaining lines are not reads. The same applies to
// sends in a text log. With processingIsRead, "processing" also reports a read if no line with an
// id says "received".
func (b *binding) configureLineFilters(processingIsRead bool) {
	for _, t := range b.classifiers {
		t.mayBePayload = b.mayBePayload(t)
		t.reportsOutcomes = b.reportsOutcomes(t)
		if t.role != roleEvent || t.Label == table.LabelRest {
			continue
		}
		t.readsOnly = !b.side.isSent()
		ratio := b.matchRatio(t.Column, func(cell string) bool { return t.parseStatus([]byte(cell), nil) != unknown })
		t.filtersRows = t.readsOnly && ratio > 0.1 || t.freeText && ratio > 0.5 ||
			!t.readsOnly && b.matchRatio(t.Column, reportsSend) > 0.1
		t.processingIsRead = processingIsRead && t.readsOnly && !slices.ContainsFunc(b.table.Sample, func(row []string) bool {
			id, text := table.Cell(row, b.id[0]), table.Cell(row, t.Column)
			return hasDigit(id) && !isCount([]byte(text), []byte(id)) && reportsRead(text, t.freeText)
		})
	}
	const minDigitRatio = 0.8
	id := b.id[0]
	b.namedID = idRank(id) <= rankOtherID
	b.idNeedsDigit = b.table.TextColumn != nil && id.Label == "" && b.matchRatio(id, hasDigit) > minDigitRatio
	b.nullIsFiller = b.fillsIDWithNull()
	// A program may print banners between the messages.
	sent := b.side.pass.sent.first
	b.idIsOneWord = id.Label == table.LabelLine &&
		sent.matchRatio(sent.id[0], func(cell string) bool { return strings.Contains(cell, " ") }) == 0
	if id.Label == table.LabelLine && !b.idIsOneWord {
		b.table.KeepNoise()
	}
}

func hasDigit(s string) bool { return strings.ContainsAny(s, "0123456789") }

// restrictSampleToSide reduces the sample of a file that logs both sends and reads to this side's
// rows, if there are any.
func (b *binding) restrictSampleToSide() {
	c := b.byRole[roleEvent]
	freeText := b.table.TextColumn != nil && c == nil
	if freeText {
		c = b.findColumn(table.LabelWords)
	}
	ours := slices.DeleteFunc(slices.Clone(b.table.Sample), func(row []string) bool {
		return (classifyText(table.Cell(row, c), freeText) == received) == b.side.isSent()
	})
	if len(ours) > 0 {
		b.table.Sample = ours
	}
}

// String describes the file's format and column roles: "CSV, id=order, time=ts, offset".
func (b *binding) String() string {
	var parts []string
	name := func(r string, c *table.Column) {
		switch {
		case c.Label == "":
			parts = append(parts, r+"=column "+c.Name)
		case c.Name == r:
			parts = append(parts, r)
		default:
			parts = append(parts, r+"="+c.Name)
		}
	}
	for _, c := range b.id {
		name("id", c)
	}
	for r := roleStatus; r < numRoles; r++ {
		if b.fromFileName[r] {
			parts = append(parts, roleNames[r]+"="+fileColumn)
		} else if b.byRole[r] != nil && (b.side.isSent() || r > roleError) {
			name(roleNames[r], b.byRole[r])
		}
	}
	return strings.Join(append([]string{b.table.Format}, parts...), ", ")
}

// describeStatuses lists the status values that count as acknowledged and as unacknowledged.
func (b *binding) describeStatuses(loggedIsAcked bool) string {
	const maxShown = 4
	var ackedValues, unackedValues []string
	for _, t := range b.classifiers {
		for _, text := range slices.Sorted(maps.Keys(t.cache)) {
			switch s := t.cache[text].status; {
			case t.role == roleTime:
			case t.freeText && s == failed:
				unackedValues = append(unackedValues, fmt.Sprintf("%.30q", text))
			case t.role == roleError || t.freeText || s == received || s == unknown ||
				t.role == roleEvent && s == logged && !loggedIsAcked:
			case s == acked || s == logged && loggedIsAcked:
				ackedValues = append(ackedValues, strconv.Quote(text))
			default:
				unackedValues = append(unackedValues, strconv.Quote(text))
			}
		}
	}
	switch {
	case len(b.classifiers) == 0 && loggedIsAcked:
		return "; every line counts as acknowledged"
	case len(b.classifiers) == 0:
		return "; a line with an offset counts as acknowledged"
	case ackedValues == nil && unackedValues == nil:
		return ""
	}
	text := "; acknowledged: " + cmp.Or(strings.Join(ackedValues[:min(maxShown, len(ackedValues))], " "), "the others")
	if unackedValues != nil {
		text += "; unacknowledged: " + strings.Join(unackedValues[:min(maxShown, len(unackedValues))], " ")
	}
	return text
}
