// This file recognizes the lines in which a server says that it removed messages from a log.

package serverlog

import (
	"regexp"
	"strings"
)

// Removal is a way in which a server removes messages.
type Removal uint8

// The removals.
const (
	NoRemoval  Removal = iota // the line reports none
	Deletion                  // of old segments, or of the whole log
	Compaction                // of records that a later one replaced, or that were aborted
	Truncation                // of the end of the log
)

// These patterns take a line in lower case. A deletion needs its object, because Kafka also logs
// the deletion of indexes and snapshots.
var (
	deletedDataPattern = regexp.MustCompile(
		`\b(delet|remov|purg)(e|ed|ing) (old |expired )?(segments?|log|records|messages|stream)[ :,]|` +
			`scheduled for deletion|resetting stream|` + // Kafka, and NATS
			`delete file\S* \S*/commitlog/\d+ ok`) // RocketMQ
	compactionPattern = regexp.MustCompile(`\bcleaning (log)?segment|\bcompact(ed|ing) `)
	// Kafka and RocketMQ also log a truncation when there was nothing to discard.
	noTruncationPattern = regexp.MustCompile(`has no effect|(skip\w*|no need to|nothing to) truncat`)
)

var partitionPattern = regexp.MustCompile(`\bpartition[= ][\w.-]+-\d+`)

// removalIn classifies a line in lower case.
func removalIn(lower string, warnsOfDeletion bool) Removal {
	switch {
	case strings.Contains(lower, "truncat") && !noTruncationPattern.MatchString(lower):
		return Truncation
	case warnsOfDeletion:
		return Deletion
	case !containsAny(lower, "delet", "remov", "purg", "resetting", "cleaning", "compact"): // far cheaper than the patterns
		return NoRemoval
	case negationPattern.MatchString(lower):
		return NoRemoval
	case deletedDataPattern.MatchString(lower):
		return Deletion
	case compactionPattern.MatchString(lower):
		return Compaction
	}
	return NoRemoval
}

// Removal returns what the line reports to have happened. The wording alone does not prove that any
// particular message was removed.
func (l Line) Removal() Removal { return l.classified().removal }

// NamesCommitLog reports whether the line names a file of RocketMQ's commit log, which holds all of a
// broker's partitions.
func (l Line) NamesCommitLog() bool { return strings.Contains(l.Text, "/commitlog/") }

// NamesInternalTopic reports whether the line names a partition of one of Kafka's own topics, such as
// __cluster_metadata-0.
func (l Line) NamesInternalTopic() bool {
	for name := range l.names {
		if strings.HasPrefix(name, "__") {
			return true
		}
	}
	return false
}

// maxWholeRemoval is the longest line that QuoteRemoval returns whole, in bytes. A key step has room for it.
const maxWholeRemoval = 240

// QuoteRemoval shortens a long line that reports a deletion or a compaction. It omits the start,
// except for the partition, because the reason is at the end. It returns "" for any other line.
func (l Line) QuoteRemoval() string {
	pattern := map[Removal]*regexp.Regexp{Deletion: deletedDataPattern, Compaction: compactionPattern}[l.Removal()]
	lower := strings.ToLower(l.Text)
	if pattern == nil || len(l.Text) <= maxWholeRemoval || len(lower) != len(l.Text) {
		return ""
	}
	verb := pattern.FindStringIndex(lower)
	if verb == nil || verb[0] == 0 {
		return ""
	}
	quote := "... " + l.Text[verb[0]:]
	if partition := partitionPattern.FindString(l.Text[:verb[0]]); partition != "" {
		quote = "... " + partition + " " + quote
	}
	return Line{Text: quote}.Quote()
}
