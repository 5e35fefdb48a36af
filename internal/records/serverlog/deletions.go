package serverlog

import (
	"iter"
	"regexp"
)

var (
	deletionPattern = regexp.MustCompile(`\b(delet(e|ed|ing)|clean(ed|ing)? ?up)\b`)
	negationPattern = regexp.MustCompile(`\b(not|cannot|unable|failed|skipping)\b|n't\b`)
)

// Deletions returns a node's warnings that name a partition and mention a deletion, keyed by
// partition number. partitionsByName maps a word in the log, such as "orders-3", to the partitions
// that it may refer to. The wording alone does not prove that data was deleted.
func (logs Logs) Deletions(node string, partitionsByName map[string][]int32) map[int32][]Line {
	return logs.deletions(node, partitionsByName, func(line Line) iter.Seq[string] { return line.names })
}

// PlainDeletions is like Deletions, but has only the lines with a timestamp that name their partition in
// one word. The IDs of a hunt's groups depend on this selection, so it must not change.
func (logs Logs) PlainDeletions(node string, partitionsByName map[string][]int32) map[int32][]Line {
	return logs.deletions(node, partitionsByName, func(line Line) iter.Seq[string] {
		if line.byArrival {
			return words("")
		}
		return words(line.Text)
	})
}

func (logs Logs) deletions(node string, partitionsByName map[string][]int32, namesIn func(Line) iter.Seq[string]) map[int32][]Line {
	found := make(map[int32][]Line)
	if logs[node] == nil {
		return found
	}
	for line := range logs[node] {
		if !line.Timed || !line.classified().warnsOfDeletion {
			continue
		}
		for word := range namesIn(line) {
			for _, part := range partitionsByName[word] {
				found[part] = append(found[part], line)
			}
		}
	}
	return found
}

// mentionsDeletion takes a line in lower case.
func mentionsDeletion(line string) bool {
	return containsAny(line, "delet", "clean") && deletionPattern.MatchString(line) && !negationPattern.MatchString(line)
}
