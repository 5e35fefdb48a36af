// Package txnscript runs scripts of single transactional requests against any Kafka-protocol cluster,
// and describes the responses as text. Tests use it to compare the reference broker with the recorded
// responses of Apache Kafka, and to inject faults between two requests.
package txnscript

import (
	_ "embed"
	"fmt"
	"strings"
)

// Kafka has the scripts with the responses of Apache Kafka. Its comments explain the format.
//
//go:embed kafka.txt
var Kafka string

// Replay runs the scripts of a table like Kafka that are for a level of transaction.version. It
// returns the table with this cluster's responses in those lines.
//
// The scripts run one at a time. Kafka verifies concurrent writes in a batch, and chooses the error
// codes of the whole batch by one request's version.
func (c Cluster) Replay(table string, level int) string {
	lines := strings.Split(table, "\n")
	for i, line := range lines {
		head, script, _ := strings.Cut(line, " | ")
		if protocol, ok := strings.CutPrefix(head, fmt.Sprint(level, " ")); ok {
			s := c.Session(fmt.Sprint("script-", i), protocol == "v2")
			s.Settle = true
			lines[i] = head + " | " + s.Run(script)
		}
	}
	return strings.Join(lines, "\n")
}

// Run runs a script, and returns it with the actual responses in place of those that it had.
func (s *Session) Run(script string) string {
	steps := strings.Split(script, "; ")
	for i, step := range steps {
		step, _, _ = strings.Cut(step, ": ")
		steps[i] = strings.TrimSuffix(step+": "+s.Do(step), ": ")
	}
	return strings.Join(steps, "; ")
}
