package kafka

import (
	"cmp"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

// Each row of the file has events or "none", and a line that Kafka 4.4.0 logged.
func TestEventsMatchOnlyTheirLogLines(t *testing.T) {
	rows, err := os.ReadFile("testdata/events.tsv")
	require.NoError(t, err)
	events := serverEvents(target.Config{Nodes: 3, Options: map[string]string{
		"protocol": "eager", "transaction.protocol": "auto", optTombstones: "true",
	}})
	tested := make(map[string]bool)
	for row := range strings.Lines(string(rows)) {
		want, line, _ := strings.Cut(strings.TrimSpace(row), "\t")
		var matched []string
		for _, e := range events {
			if e.Matches(line) {
				matched = append(matched, e.Name)
				tested[e.Name] = true
			}
		}
		assert.Equal(t, want, cmp.Or(strings.Join(matched, ", "), "none"), line)
	}
	for _, e := range events {
		assert.Contains(t, tested, e.Name)
	}
}
