package serverlog

import "regexp"

var (
	deletionPattern = regexp.MustCompile(`(?i)\b(delet(e|ed|ing)|clean(ed|ing)? ?up)\b`)
	negationPattern = regexp.MustCompile(`(?i)\b(not|cannot|unable|failed|skipping)\b|n't\b`)
)

// Deletions returns a node's warnings that name a partition and mention a deletion, keyed by
// partition number. partitionsByName maps a word in the log, such as "orders-3", to the partitions
// that it may refer to. The wording alone does not prove that data was deleted.
func (logs Logs) Deletions(node string, partitionsByName map[string][]int32) map[int32][]Line {
	found := make(map[int32][]Line)
	if logs[node] == nil {
		return found
	}
	for line := range logs[node] {
		if !line.Timed || !hasWarningLevel(line.Text) || !deletionPattern.MatchString(line.Text) || negationPattern.MatchString(line.Text) {
			continue
		}
		for word := range names(line.Text) {
			for _, part := range partitionsByName[word] {
				found[part] = append(found[part], line)
			}
		}
	}
	return found
}
