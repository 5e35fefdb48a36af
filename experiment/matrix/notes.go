package matrix

import "strings"

// Notes returns the comment of a row without its sources: the configuration, the fault, and what
// the real system does. It is empty for an unknown id.
func Notes(id string) string {
	_, row, _ := strings.Cut(string(matrixYAML), "\n- id: "+id+"\n")
	var words []string
	for line := range strings.Lines(row) {
		text, ok := strings.CutPrefix(strings.TrimSpace(line), "#")
		if !ok {
			break
		}
		words = append(words, strings.Fields(text)...)
	}
	notes, _, _ := strings.Cut(strings.Join(words, " "), " Source:")
	return notes
}
