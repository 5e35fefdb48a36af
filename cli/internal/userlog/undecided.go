package userlog

import (
	"fmt"
	"slices"
)

// This file reports what the final interpretation of the logs left unchecked.

// addUndecided records a check that the logs do not decide, which prevents a pass.
func (c *checkPass) addUndecided(format string, args ...any) {
	c.result.AddUndecided(fmt.Sprintf(format, args...))
}

// allows reports whether the user has waived the check for a kind of finding.
func (c *checkPass) allows(k Kind) bool { return slices.Contains(c.Allow, string(k)) }

func (c *checkPass) reportUndecided() {
	if c.result.Read == 0 {
		c.addUndecided("The consumer's log has no reads.")
	}
	c.reportUncheckedLines()
	c.reportDoubtfulMatches()
	if !c.allows(Reordered) {
		c.reportUncheckedOrder()
	}
}

func (c *checkPass) reportUncheckedLines() {
	for _, f := range c.sent.files {
		if f.table.Unparsed > 0 {
			c.addUndecided("%s: lines that cannot be parsed may be sends (%d, the first at line %d). Repair or remove them.",
				f.name(), f.table.Unparsed, f.table.FirstUnparsed)
		}
		if f.unchecked.count > 0 {
			c.addUndecided("%s: records without %s are unchecked (%d, the first at line %d). Select a column present in every record with --columns id=NAME.",
				f.name(), f.id[0].Name, f.unchecked.count, f.unchecked.firstLine)
		}
		for _, t := range f.classifiers {
			if t.unknownValue != "" && c.result.InDoubt.Count > 0 {
				c.addUndecided("%s: if the unknown %s %q means success, the indeterminate messages may be lost. "+
					"List all success values with --acked.", f.name(), t.Name, t.unknownValue)
			}
		}
	}
	for _, f := range c.read.files {
		allowsAnyRead := c.allows(Duplicate) && c.allows(Unexpected)
		if f.table.Unparsed > 0 && f.counterpart == nil && !allowsAnyRead {
			c.addUndecided("%s: lines that cannot be parsed may be duplicate or unexpected reads (%d, the first at line %d). "+
				"Repair or remove them.", f.name(), f.table.Unparsed, f.table.FirstUnparsed)
		}
		if f.missingReports.count > 0 {
			c.addUndecided("%s: some lines may list messages that were not received (%d, the first at line %d). "+
				"Remove them, or count them as reads with --read-columns event=.",
				f.name(), f.missingReports.count, f.missingReports.firstLine)
		}
	}
}

func (c *checkPass) reportDoubtfulMatches() {
	if conflict := c.findRowNumberConflict(); conflict != nil {
		c.addUndecided("%q may only number the rows: records with the same number differ in %q. Name the id with --columns id=NAME.",
			c.read.profiles[0].Name, conflict.Name)
	} else if reason := c.coincidenceReason(); reason != "" {
		if c.unmatchedColumn != nil {
			reason += fmt.Sprintf(", and most values of %q were not read", c.unmatchedColumn.Name)
		}
		c.addUndecided("The matches may hide a loss: column %q %s. Confirm it with %s, or name another column.",
			c.read.first.idNames(), reason, addedFlags(c.Options, c.currentIDReading().options))
	}
	if c.reusedOffsets > 0 {
		c.addUndecided("Offsets that were acknowledged for several sends (%d) may hide a loss. Log an id on both sides.", c.reusedOffsets)
	}
}

func (c *checkPass) reportUncheckedOrder() {
	const waiver = "If ordering is not guaranteed, use --allow reordered."
	if c.hasHiddenPartitions() {
		c.addUndecided("Ordering was not checked: %d messages are out of order, which several partitions could explain, "+
			"but the files have no partition or key column. %s", c.unpartitionedReorders, waiver)
	}
	for _, f := range c.read.files {
		if f.unordered.count > 0 {
			c.addUndecided("%s: ordering was not checked for reads whose time is unknown, in a file that is not in the order "+
				"of delivery (%d, such as line %d). %s", f.name(), f.unordered.count, f.unordered.firstLine, waiver)
		}
		if f.detectRowOrder() == byLineReversed && f.timeTrend == (trend{}) {
			c.addUndecided("%s: the offsets decrease, and no timestamp shows that the newest line is first. "+
				"If it is, reverse the file. %s", f.name(), waiver)
		}
	}
}

// noteAssumptions explains how the final interpretation matched the lines.
func (c *checkPass) noteAssumptions() {
	c.result.Notes = append(c.result.Notes, c.caveats...)
	if c.matchByOffset {
		c.addNote("Messages are matched by partition and offset. This cannot detect a message that was replaced at its offset.")
	}
	if c.useSubstituteIDs {
		c.addNote("Records without the id are matched by another id, their value or their key.")
	}
	if c.steps != nil {
		c.addNote("The consumer logs several lines for each delivery. To count each line as a read, use --read-columns event=.")
	} else if c.multiline > 0 {
		c.addNote("Some duplicates (%d) are differently worded lines. If those describe one delivery, filter the consumer's log.", c.multiline)
	}
}
