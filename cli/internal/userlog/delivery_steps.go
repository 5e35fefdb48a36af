package userlog

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file recognizes a consumer that logs several lines for one delivery, such as "received 7"
// and "saved 7". The step column is the column whose text tells those lines apart. A step that
// occurs twice for one message is still a duplicate.
//
// Merging lines can hide a loss or a duplicate. It therefore needs proof (see hasProvenSteps), or a
// column that the user has named. In every other case the user is asked.

// deliveryStages lists the verbs of each stage of a delivery. The first stage is the arrival.
var deliveryStages = []string{
	" received receive receiving recv got read consumed consuming fetched polled dequeued ",
	" processing handling start started starting begin ",
	" saving storing persisting writing inserting ",
	" save saved stored persisted wrote written inserted ",
	" processed handled done end finish finished completed ok success ",
	" ack acked acknowledged ",
	" commit committed ",
}

const arrivalStage = 0

// stageOf returns the index in deliveryStages of a verb, or -1.
func stageOf(verb string) int {
	return slices.IndexFunc(deliveryStages, func(verbs string) bool { return hasWord(verbs, verb) })
}

// stageVerb returns the first word that names a stage of a delivery, or "".
func stageVerb(words []string) string {
	if i := slices.IndexFunc(words, func(word string) bool { return stageOf(word) >= 0 }); i >= 0 {
		return words[i]
	}
	return ""
}

// findReadDescription returns a column of a consumer's log that has phrases like "message
// received", whatever its name is, or whose words cannot be read. It returns nil if there is none.
func (b *binding) findReadDescription() *table.Column {
	if b.side.isSent() {
		return nil
	}
	for _, c := range b.table.Columns {
		if (b.describesReads(c) || b.mayHideChineseWords(c)) && b.mayNameSteps(c) {
			return c
		}
	}
	return nil
}

func (b *binding) describesReads(c *table.Column) bool {
	return b.matchRatio(c, func(cell string) bool { return !hasDigit(cell) && reportsRead(cell, true) }) > 0.1
}

// hasStepsThatReportReads reports whether a step like "missing" is the consumer's statement about
// a message. In a text log, the classifiers decide that instead.
func (b *binding) hasStepsThatReportReads() bool {
	if b.stepColumn == nil {
		return false
	}
	isNamed := b.side.spec.names[roleEvent] != ""
	return isNamed || b.table.TextColumn == nil && b.describesReads(b.stepColumn)
}

// mayNameSteps reports whether a column may be the consumer's own text. The content of a message
// is not: "created" and "shipped" may be two messages about one order.
func (b *binding) mayNameSteps(c *table.Column) bool {
	hasOtherRole := slices.Contains(b.id, c) || b.hasExclusiveRole(c) && c != b.byRole[roleEvent]
	repeatsOtherColumns := b.table.TextColumn != nil && (c == b.table.TextColumn || isUnlabelled(c))
	holdsJSON := b.matchRatio(c, func(cell string) bool { return cell[0] == '{' }) > 0
	return !hasOtherRole && !repeatsOtherColumns && !holdsJSON && !inPayload(c) && !b.isLoggedByProducer(c)
}

// isLoggedByProducer reports whether the producer's log has most of a column's cells too.
func (b *binding) isLoggedByProducer(c *table.Column) bool {
	return b.matchRatio(c, func(cell string) bool {
		return slices.ContainsFunc(b.side.pass.sent.first.table.Sample, func(row []string) bool {
			return slices.Contains(row, cell)
		})
	}) > 0.5
}

// stepVerbs returns the verbs among some words. Other words may name the consumer or the content.
func stepVerbs(words []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		return !strings.HasSuffix(word, "ed") && !strings.HasSuffix(word, "ing") && !hasWord(stepWords, word)
	}), " ")
}

// namedStep returns the step that a cell stands for if the user has named its column. A name like
// order_saved then counts, and so does a text without a verb.
func namedStep(cell string) string {
	words := splitWords(cell)
	return cmp.Or(stepVerbs(words), strings.Join(words, " "))
}

// stepWording returns the wording of the current row of a consumer's log. It returns nil for a
// line that reports a redelivery.
func (f *file) stepWording() *wording {
	if f.stepColumn == nil {
		return nil
	}
	f.buffer = appendWithoutNumbers(f.buffer[:0], f.table.Row[f.stepColumn.Index])
	w, ok := f.steps[string(f.buffer)]
	if !ok {
		w = f.newStepWording(string(f.buffer))
		if len(f.steps) < maxCacheEntries {
			f.steps[string(f.buffer)] = w
		}
	}
	return w
}

func (f *file) newStepWording(text string) *wording {
	isNamed := f.side.spec.names[roleEvent] != ""
	words := splitWords(stripIdentifiers(text))
	step := stepVerbs(words)
	if isNamed && !reportsRead(text, false) {
		words, step = splitWords(text), namedStep(text)
	}
	if hasAnyWord(redeliveryWords, words) || isNamed && hasAnyWord(redeliveryWords, splitWords(text)) {
		return nil
	}
	_, absence := classifyArrival(text)
	isRequest := hasAnyWord(" polling fetching awaiting requesting ", words) && stageVerb(words) == ""
	if (absence || isRequest) && f.stepsReportReads {
		w := f.side.wordingOf("absent: "+step, likely)
		w.absence = true
		return w
	}
	w := f.side.wordingOf(step, likely)
	w.verb = stageVerb(splitWords(step))
	return w
}

// countMissingReport notes a message whose only lines say that it did not arrive.
func countMissingReport(read []record) {
	mayBeRead := func(r record) bool { return r.wording == nil || !r.wording.absence || r.offset != noOffset }
	if !slices.ContainsFunc(read, mayBeRead) {
		read[0].origin.file.missingReports.add(read[0].line)
	}
}

// collapseSteps reduces one consumer group's lines about an id to one line per delivery. A consumer
// may log several steps of a delivery, such as "received 7" and "saved 7".
func (m *matcher) collapseSteps(read []record) []record {
	m.delivered++
	countMissingReport(read)
	mixedWordings := false
	for i := range read {
		if w := read[i].wording; w != nil {
			w.lines, w.messages, w.lastMessage = w.lines+1, w.messages+int64(boolToByte(w.lastMessage != m.delivered)), m.delivered
			mixedWordings = mixedWordings || w != read[0].wording && read[i].origin.file == read[0].origin.file
		}
	}
	m.multiline += int64(boolToByte(mixedWordings))
	if !mixedWordings || m.steps == nil {
		return read
	}
	var counts [math.MaxUint8 + 1]int
	var best record
	for _, r := range read {
		if w := r.wording; w != nil && (best.wording == nil || m.steps[w.text]) {
			if counts[w.index]++; best.wording == nil || counts[w.index] > counts[best.wording.index] ||
				!m.steps[best.wording.text] {
				best = r
			}
		}
	}
	// An unusual wording of a step, such as "received after rebalancing", repeats that step. One
	// like "processing failed" only gives its outcome.
	repeatsStep := func(w *wording) bool {
		isRepeat := w.verb != "" && !m.steps[w.text] && slices.ContainsFunc(m.read.wordings, func(o *wording) bool {
			return o != w && o.verb == w.verb && counts[o.index] > 0 && (m.steps[o.text] || o == best.wording)
		})
		return isRepeat && (stageOf(w.verb) == arrivalStage || classifyText(w.text, true) != failed)
	}
	return slices.DeleteFunc(read, func(r record) bool {
		return r.wording != nil && r.wording != best.wording && !repeatsStep(r.wording)
	})
}

func (c *checkPass) mostHaveSeveralWordings() bool { return 2*c.multiline > c.delivered }

func (c *checkPass) isUsual(w *wording) bool { return 2*w.messages > c.delivered }

// hasProvenSteps reports whether the usual wordings have no verb in common, in the column that
// is known to describe the lines. If one is the arrival, no message may lack it.
func (c *checkPass) hasProvenSteps() bool {
	for _, f := range c.read.files {
		if f.binding != nil && f.stepColumn != nil && f.stepColumn != f.descriptionColumn() {
			return false
		}
	}
	seen, steps := make(map[string]bool), 0
	for _, w := range c.read.wordings {
		if !c.isUsual(w) {
			continue
		}
		verbs := splitWords(w.text)
		if stage := stageOf(w.verb); stage >= 0 && len(verbs) > 1 { // "handled by billing" is like "processed by shipping"
			verbs = append(verbs, deliveryStages[stage])
		}
		sharesVerb := slices.ContainsFunc(verbs, func(verb string) bool { return seen[verb] })
		isMissingArrival := stageOf(w.verb) == arrivalStage && w.messages < c.delivered
		if sharesVerb || isMissingArrival {
			return false
		}
		for _, verb := range verbs {
			seen[verb] = true
		}
		steps++
	}
	return steps > 1
}

// proposeDeliverySteps proposes that a consumer logs several steps of a delivery, if most messages
// have differently worded lines, and those are proven or declared to be steps.
func (c *checkPass) proposeDeliverySteps() []alternative {
	if c.steps != nil || !c.mostHaveSeveralWordings() || c.read.spec.names[roleEvent] == "" && !c.hasProvenSteps() {
		return nil
	}
	a := alternative{interpretation: c.interpretation, evaluate: fixedSupport(proven), condition: "a delivery has several lines"}
	a.steps, a.remedy = make(map[string]bool), "To count each line as a read, use --read-columns event="
	for i, w := range c.read.wordings {
		// A later step that usually repeats is logged per item of a message, not per delivery.
		a.steps[w.text] = c.isUsual(w) && (i == 0 || 2*w.lines < 3*w.messages)
	}
	return []alternative{a}
}

// findDoubtfulStepColumn returns a column in which the lines of most messages differ, if those lines
// count as separate deliveries. It returns nil if there is none.
func (c *checkPass) findDoubtfulStepColumn() *table.Column {
	read := c.read.first
	if c.steps == nil && c.mostHaveSeveralWordings() && read.stepColumn != nil {
		return read.stepColumn
	}
	if mostAreDuplicates := 2*c.result.Duplicate.Count > c.delivered; !mostAreDuplicates {
		return nil
	}
	for _, column := range read.table.Columns {
		if read.differsWithinMostIDs(column) && read.mayNameSteps(column) {
			return column
		}
	}
	return nil
}

// offerStepColumn adds a rival reading if a column may name the steps of a delivery. Its values may
// also be consumers or contents, so the user must decide.
func (c *checkPass) offerStepColumn() {
	_, specified := c.read.spec.names[roleEvent]
	if specified || c.read.spec.format != "" || c.read.files[0].counterpart != nil {
		return
	}
	column := c.findDoubtfulStepColumn()
	if column == nil {
		return
	}
	withEvent := func(name string) Options { return c.withColumns(nil, roleColumns{roleEvent: name}) }
	a := c.offer(reading{"each line is a delivery", withEvent("")},
		reading{describeColumns([]*table.Column{column}) + " names the steps of a delivery", withEvent(c.read.first.flagName(column))})
	a.decidesDuplicates = true
	c.rivals = append(c.rivals, a)
}

// differsWithinMostIDs reports whether most ids of the sample have lines with different steps in a
// column. Some step must be a verb or a phrase, because a single word may be a host or a log level.
func (b *binding) differsWithinMostIDs(c *table.Column) bool {
	firstStep, differs, hasPhrase := make(map[string]string), make(map[string]bool), false
	for _, row := range b.table.Sample {
		id, text := table.Cell(row, b.id[0]), string(appendWithoutNumbers(nil, []byte(table.Cell(row, c))))
		step := namedStep(text)
		if id == "" || step == "" {
			continue
		}
		firstStep[id] = cmp.Or(firstStep[id], step)
		if firstStep[id] != step {
			differs[id] = true
		}
		isUnspacedScript := utf8.RuneCountInString(text) < len(text)/2
		hasPhrase = hasPhrase || stepVerbs(splitWords(text)) != "" || len(strings.Fields(text)) > 1 || isUnspacedScript
	}
	return hasPhrase && 2*len(differs) > len(firstStep)
}
