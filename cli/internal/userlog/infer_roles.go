package userlog

import (
	"slices"
	"strconv"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// findPayloadColumns records the columns that look like a send status but are part of the payload.
// The evidence is that the consumer logged the same values, including failures.
func findPayloadColumns(sent, read *binding) {
	for _, t := range sent.classifiers {
		other := read.findColumn(t.Name)
		if _, specified := sent.side.spec.names[t.role]; other == nil || t.Label == "" || t.role == roleTime || specified {
			continue
		}
		same, failures := true, 0
		joinSamples(sent, read, sent.id[0], read.id[0], func(x, y []string) {
			cell := table.Cell(x, t.Column)
			if s := t.parseStatus([]byte(cell), nil); s != acked && s != logged {
				failures++
			}
			same = same && cell == table.Cell(y, other)
		})
		if same && failures > 0 {
			sent.side.payloadColumns = append(sent.side.payloadColumns, t.Name)
		} else if same {
			sent.side.echoedColumns = append(sent.side.echoedColumns, t.Name)
		}
	}
}

// mayBePayload reports whether a status or error column may belong to the message: the consumer
// logs the same values, or its name is like payment_status.
func (b *binding) mayBePayload(t *textClassifier) bool {
	_, specified := b.side.spec.names[t.role]
	words := splitWords(t.Label)
	if specified || t.role != roleStatus && t.role != roleError || hasAnyWord(sendWords+sentVerbs, words) {
		return false
	}
	return slices.Contains(b.side.echoedColumns, t.Name) ||
		len(words) > 1 && !isKnownName(t.Label) && !containsName(sentFlagNames, t.Label)
}

// inferUnnamedRoles infers the role (time, status, event, partition or offset) of each column
// without a known name, from its values in the file's first rows. Until the message id is chosen,
// it assigns only columns that cannot be the id.
func (b *binding) inferUnnamedRoles() {
	var unassigned []*table.Column
	for _, c := range b.table.Columns {
		if !b.hasExclusiveRole(c) && !slices.Contains(b.id, c) && c.Parent == nil && !isKnownName(c.Label) &&
			(c.Label == "" || b.table.TextColumn == nil) && len(b.distinctValues(c)) > 0 {
			unassigned = append(unassigned, c)
		}
	}
	// In a text log, word positions are usable as columns only if every line has the same number of
	// words.
	ragged := b.table.TextColumn != nil && slices.ContainsFunc(unassigned, func(c *table.Column) bool {
		return slices.ContainsFunc(b.table.Sample, func(row []string) bool { return table.Cell(row, c) == "" })
	})
	if len(unassigned) < 2 && b.id == nil || ragged || b.id != nil && b.id[0].Label == table.LabelLine {
		return
	}
	guess := func(r role, match func(c *table.Column) bool) {
		_, specified := b.side.spec.names[r]
		if i := slices.IndexFunc(unassigned, match); i >= 0 && b.byRole[r] == nil && !specified {
			b.assignRole(r, unassigned[i])
			unassigned = slices.Delete(unassigned, i, i+1)
		}
	}
	guess(roleTime, func(c *table.Column) bool {
		return b.allMatch(c, b.side.isTime) && (b.id != nil || !b.isNumeric(c))
	})
	if b.table.TextColumn == nil { // a text log is classified by all of its words instead
		guess(roleStatus, b.isStatusColumn)
		guess(roleEvent, func(c *table.Column) bool {
			return b.allMatch(c, func(cell string) bool {
				return len(cell) > 2 && isEvent(cell) && !containsName(levelWords, cell)
			}) && (c.Label == "" || b.matchRatio(c, func(cell string) bool { return classifyText(cell, false) == received }) > 0)
		})
	}
	unassigned = slices.DeleteFunc(unassigned, func(c *table.Column) bool { return c.Label != "" })
	for i, c := range unassigned { // kcat's users write the partition before the offset
		idIsElsewhere := b.id != nil || len(unassigned) > i+2 ||
			i > 0 && len(b.distinctValues(unassigned[0])) > len(b.table.Sample)/2
		if i+1 < len(unassigned) && b.byRole[rolePartition] == nil && idIsElsewhere &&
			b.arePartitionAndOffset(c, unassigned[i+1]) {
			offset := unassigned[i+1]
			guess(rolePartition, func(o *table.Column) bool { return o == c })
			guess(roleOffset, func(o *table.Column) bool { return o == offset })
			break
		}
	}
}

// isStatusColumn reports whether a column holds only send statuses, including a success. For a
// named column, true and false are not enough, because they could mean anything.
func (b *binding) isStatusColumn(c *table.Column) bool {
	if !b.side.isSent() || c.Label != "" && b.id == nil || len(b.distinctValues(c)) > 20 {
		return false
	}
	success := func(cell string) bool {
		return classifyText(cell, false) == acked && !hasDigit(cell) && (c.Label == "" || !containsName(" true yes y t ", cell))
	}
	return b.matchRatio(c, success) > 0 && b.allMatch(c, func(cell string) bool {
		return len(cell) > 1 && classifyText(cell, false) < received
	})
}

// arePartitionAndOffset reports whether two columns are a partition and an offset: few small
// numbers, and numbers that mostly grow within each of them.
func (b *binding) arePartitionAndOffset(partition, offset *table.Column) bool {
	if !b.isNumeric(offset) || !b.allMatch(partition, func(cell string) bool { return len(cell) < 5 && isNumber([]byte(cell)) }) {
		return false
	}
	last, steps, increases := make(map[string]int64), 0, 0
	for _, row := range b.table.Sample {
		n, err := strconv.ParseInt(table.Cell(row, offset), 10, 64)
		if err != nil || n < 0 || isNull([]byte(table.Cell(row, partition))) {
			continue
		}
		if previous, ok := last[table.Cell(row, partition)]; ok {
			steps++
			if n > previous {
				increases++
			}
		}
		last[table.Cell(row, partition)] = n
	}
	return steps >= len(last) && 4*increases >= 3*steps && steps > 0
}
