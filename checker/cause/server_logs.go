// This file recognizes the entries of a server's log that report a truncation, a recovery or an error. It
// needs no patterns from the target. The entries are quoted as observations, and prove no cause.

package cause

import (
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/serverlog"
)

// levelWithin is the number of bytes at the start of a line that hold its time and level.
const levelWithin = 80

var (
	errorLevelPattern = regexp.MustCompile(`(?i)\b(error|err|fatal|ftl|crit|critical|severe|panic)\b`)
	lowerLevelPattern = regexp.MustCompile(`(?i)\b(trace|debug|dbg|info|inf|notice|warn|warning|wrn)\b`)
	// positionPattern matches a word for a place in a log, with the number that follows it.
	positionPattern = regexp.MustCompile(`(?i)(?:offset|index|position|\bend)\w*\W{1,4}(?:(?:is|to|at|of)\W+)?(\d+)`)
)

// notableEntry is an entry of a server's log.
type notableEntry struct {
	sighting
	template string
	parts    []int32 // the partitions that it names
	change   change
	isError  bool
}

// notableEntriesOf returns a node's truncations, recoveries and errors. Of the entries with one template
// and partition, it keeps the first after each start or end of a fault.
func (an *analyzer) notableEntriesOf(node string) []notableEntry {
	all, known := an.notable[node]
	if known || an.system.Logs[node] == nil {
		return all
	}
	var boundaries []int64
	for _, fault := range an.run.Events.Struck() {
		boundaries = append(boundaries, fault.From, fault.To)
	}
	slices.Sort(boundaries)
	type key struct {
		template string
		part     int32
		period   int
	}
	seen := make(map[key]bool)
	for e := range serverlog.Entries(an.system.Logs[node]) {
		entry := notableEntry{change: changeIn(e.Text), isError: isError(&e)}
		if entry.change == recovery && an.lastCrashOf(node, int64(e.At)) == 0 {
			entry.change = noChange // the first start
		}
		if entry.change == noChange && !entry.isError {
			continue
		}
		entry.template, entry.parts = serverlog.Template(e.Text), an.partitionsIn(&e)
		k := key{template: entry.template, part: -1}
		k.period, _ = slices.BinarySearch(boundaries, int64(e.At))
		if len(entry.parts) > 0 {
			k.part = entry.parts[0]
		}
		if !seen[k] {
			seen[k] = true
			entry.sighting = logSighting(node, e.Line, e.Quote())
			all = append(all, entry)
		}
	}
	an.notable[node] = all
	return all
}

func (an *analyzer) partitionsIn(e *serverlog.Entry) (parts []int32) {
	for name := range e.Names {
		parts = append(parts, an.system.PartitionNames[name]...)
	}
	return parts
}

// changeIn classifies a line.
func changeIn(line string) change {
	switch {
	case serverlog.ReportsTruncation(line):
		return truncation
	case strings.Contains(strings.ToLower(line), "recover") && positionPattern.MatchString(line):
		return recovery
	}
	return noChange
}

// isError reports whether an entry is a crash, or has the level of an error. The level is the first word
// that can be one, because a warning may mention an error.
func isError(e *serverlog.Entry) bool {
	if !e.IsWarning() {
		return false
	}
	head := e.Full()
	head = head[:min(len(head), levelWithin)]
	severe, lower := errorLevelPattern.FindStringIndex(head), lowerLevelPattern.FindStringIndex(head)
	return lower == nil || severe != nil && severe[0] < lower[0]
}

// namesOffset reports whether a line has a number as a place in a log.
func namesOffset(line, number string) bool {
	if !strings.Contains(line, number) { // far cheaper than the pattern
		return false
	}
	return slices.ContainsFunc(positionPattern.FindAllStringSubmatch(line, -1), func(match []string) bool { return match[1] == number })
}
