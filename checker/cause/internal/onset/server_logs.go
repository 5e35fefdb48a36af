// This file recognizes the entries of a server's log that report a truncation, a recovery or an error. It
// needs no patterns from the target. The entries are quoted as observations, and prove no cause.

package onset

import (
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/records/serverlog"
)

// notableEntry is an entry of a server's log.
type notableEntry struct {
	Sighting
	template string
	Parts    []int32 // the partitions that it names
	Change   Change
	isError  bool
	// IsInternal means that it names a partition of an internal topic, and no other.
	IsInternal bool
	// IsOwnError means that it is an error, other than about a connection.
	IsOwnError bool
	Repeats    int   // how many entries it stands for
	LastAt     int64 // the time of the last of them
}

// NotableEntriesOf returns a node's truncations, recoveries and errors. Of the entries with one template
// and partition, it keeps the first after each start or end of a fault.
func (f *Finder) NotableEntriesOf(node string) []notableEntry {
	all, known := f.notable[node]
	if known || f.Logs[node] == nil {
		return all
	}
	var boundaries []int64
	for _, fault := range f.Run.Events.Struck() {
		boundaries = append(boundaries, fault.From, fault.To)
	}
	slices.Sort(boundaries)
	type key struct {
		template string
		part     int32
		period   int
	}
	seen := make(map[key]int) // positions in all
	for e := range serverlog.Entries(f.Logs[node]) {
		entry := notableEntry{Change: ChangeIn(e.Line), isError: e.IsError()}
		if entry.Change == Recovery && f.LastCrashOf(node, int64(e.At)) == 0 {
			entry.Change = NoChange // the first start
		}
		if entry.Change == NoChange && !entry.isError {
			continue
		}
		entry.template, entry.Parts = e.Template(), f.PartitionsIn(e)
		k := key{template: entry.template, part: -1}
		k.period, _ = slices.BinarySearch(boundaries, int64(e.At))
		if len(entry.Parts) > 0 {
			k.part = entry.Parts[0]
		}
		if _, isRepeat := seen[k]; !isRepeat {
			seen[k] = len(all)
			entry.Sighting, entry.IsOwnError = LogSighting(node, e.Line, e.Quote()), entry.isError && !e.IsSideEffect()
			entry.IsInternal = len(entry.Parts) == 0 && e.NamesInternalTopic()
			all = append(all, entry)
		}
		all[seen[k]].Repeats++
		all[seen[k]].LastAt = int64(e.At)
	}
	f.notable[node] = all
	return all
}

// PartitionsIn returns the partitions that a log entry names.
func (f *Finder) PartitionsIn(e serverlog.Entry) (parts []int32) {
	for name := range e.Names {
		parts = append(parts, f.PartitionNames[name]...)
	}
	return parts
}

// ChangeIn classifies a line.
func ChangeIn(line serverlog.Line) Change {
	switch {
	case line.Removal() == serverlog.Truncation:
		return Truncation
	case line.ReportsRecovery():
		return Recovery
	}
	return NoChange
}

// LogSighting quotes the entry that begins with a line. A JSON record is written as text.
func LogSighting(node string, line serverlog.Line, quote string) Sighting {
	if strings.HasPrefix(line.Text, "{") {
		quote = serverlog.Line{Text: serverlog.Entry{Line: line}.Full()}.Quote()
	} else if removal := line.QuoteRemoval(); removal != "" {
		quote = removal
	}
	return Sighting{At: int64(line.At), Node: node, Text: quote, Logged: true}
}

// Change is what a step shows of a replica.
type Change uint8

// The changes.
const (
	NoChange Change = iota
	NewTerm
	Truncation
	Recovery
	KnownBug // the line has the text of a finding's signature
)

// LogDelay is how long after the first evidence a server may log the damage, in ns.
const LogDelay = int64(2 * time.Second)
