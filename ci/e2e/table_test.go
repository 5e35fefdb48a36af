package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	update       = flag.Bool("update", false, "regenerate the tables in ci/e2e/README.md")
	withKafka    = flag.Bool("kafka", false, "run Apache Kafka itself, too")
	clientFilter = flag.String("clients", "", "a regular expression: test only clients with such names, and do not check or update README.md")
)

// verdict classifies the result of an operation. Its values appear in the tables of README.md.
type verdict string

const (
	verdictOK          verdict = "ok"
	verdictUnsupported verdict = "no"       // the client does not support the operation
	verdictDuplicates  verdict = "repeated" // stored, but the non-idempotent producer may create duplicates
	verdictRejected    verdict = "refused"
	verdictTimeout     verdict = "hangs"
	verdictWrong       verdict = "wrong"
	verdictUntested    verdict = "?"
)

// opResult is the result of one operation for one client in one mode, with the reason for a
// failure.
type opResult struct {
	verdict verdict
	reason  string
}

// modes lists the cluster types whose results are combined in each table cell.
var modes = []string{"master-slave", "dledger", "isr", kafkaMode}

// Operation names, which are the column headings of the tables.
const (
	opPollEmpty        = "waits on an empty partition"
	opProduce          = "writes"
	opConsume          = "reads"
	opConsumeAfterward = "reads all afterwards"
	opConsumeCodecs    = "reads all codecs"
	opClassicGroup     = "classic protocol"
	opConsumerGroup    = "protocol of KIP-848"
	txnCommit          = "commit"
	txnAbort           = "abort"
	txnOffsets         = "offsets"
	txnFencing         = "fencing"
	txnIsolation       = "read_committed"
)

var txnOperations = []string{txnCommit, txnAbort, txnOffsets, txnFencing, txnIsolation}

// sections lists the tables of README.md, with their operations.
var sections = []struct {
	name       string
	operations []string
}{
	{"Topics", []string{"create", "describe", "alter", "add partitions", "delete"}},
	{"Codecs", append(slices.Clone(codecs), opConsumeCodecs)},
	{"While leaders are killed and stopped", []string{opPollEmpty, opProduce, opConsume, opConsumeAfterward}},
	{"Groups, while the coordinator is killed", []string{opClassicGroup, opConsumerGroup}},
	{"Transactions", txnOperations},
}

// shouldTest reports whether this run tests an operation in a mode. To save time, only `make
// clients` tests consumer groups in all modes.
func shouldTest(operation, mode string) bool {
	return *withKafka || mode == modes[0] || operation != opClassicGroup && operation != opConsumerGroup
}

// resultTable collects the results by client, operation and mode.
type resultTable struct {
	clients []string

	mu          sync.Mutex // guards the fields below
	testedModes []string
	cells       map[[3]string]opResult
	versions    map[string]string
}

func newResultTable(programs []program) *resultTable {
	t := &resultTable{cells: map[[3]string]opResult{}, versions: map[string]string{}}
	for _, p := range programs {
		t.clients = append(t.clients, p.name)
	}
	return t
}

func (t *resultTable) record(client, operation, mode string, c opResult) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cells[[3]string{client, operation, mode}] = c
}

func (t *resultTable) beginMode(mode string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.testedModes = append(t.testedModes, mode)
}

func (t *resultTable) setVersion(client, version string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.versions[client] = version
}

func (t *resultTable) get(client, operation, mode string) opResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c, found := t.cells[[3]string{client, operation, mode}]; found {
		return c
	}
	return opResult{verdictUntested, "not tested"}
}

// formatCell returns the table cell for an operation. It is a single word if all modes agree.
func (t *resultTable) formatCell(client, operation string) string {
	var parts []string
	first := t.get(client, operation, modes[0]).verdict
	same := true
	for _, mode := range modes[:3] {
		v := t.get(client, operation, mode).verdict
		same = same && (v == first || !shouldTest(operation, mode))
		parts = append(parts, fmt.Sprintf("%s: %s", mode, v))
	}
	if same {
		parts = []string{string(first)}
	}
	if v := t.get(client, operation, kafkaMode).verdict; !same || v != first {
		parts = append(parts, fmt.Sprintf("Kafka: %s", v))
	}
	return strings.Join(parts, ", ")
}

// formatRow returns a client's row in a Markdown table.
func (t *resultTable) formatRow(client string, operations []string) string {
	cells := []string{client}
	for _, operation := range operations {
		cells = append(cells, t.formatCell(client, operation))
	}
	return "| " + strings.Join(cells, " | ") + " |"
}

// otherClients names the row that stands for every client whose operations all work.
const otherClients = "The [other clients](#versions)"

// markdown renders the result tables, the reasons for failures, and the client versions.
func (t *resultTable) markdown() string {
	var b strings.Builder
	for _, s := range sections {
		fmt.Fprintf(&b, "## %s\n\n| client | %s |\n|---|%s\n", s.name, strings.Join(s.operations, " | "), strings.Repeat("---|", len(s.operations)))
		allOK := strings.Repeat(" | "+string(verdictOK), len(s.operations)) + " |\n"
		for _, client := range t.clients {
			if row := t.formatRow(client, s.operations) + "\n"; row != "| "+client+allOK {
				b.WriteString(row)
			}
		}
		b.WriteString("| " + otherClients + allOK + "\n")
	}
	b.WriteString("## Client limitations and errors\n\n| client | operation | limitation or error |\n|---|---|---|\n")
	var reasons []string
	clientsByReason := map[string][]string{}
	for _, client := range t.clients {
		for _, s := range sections {
			for _, reason := range t.reasons(client, s.operations) {
				if clientsByReason[reason] == nil {
					reasons = append(reasons, reason)
				}
				clientsByReason[reason] = append(clientsByReason[reason], client)
			}
		}
	}
	for _, reason := range reasons {
		fmt.Fprintf(&b, "| %s | %s\n", strings.Join(clientsByReason[reason], ", "), reason)
	}
	b.WriteString("\n## Versions\n\n| client | version |\n|---|---|\n")
	for _, client := range t.clients {
		fmt.Fprintf(&b, "| %s | %s |\n", client, t.versions[client])
	}
	return b.String()
}

// volatileText matches the parts of a client's error message that vary between runs.
var volatileText = regexp.MustCompile(`127\.[0-9.:]+(/\w+)?|offsets \d+ to \d+ of \d+ |[0-9a-f]{8}-[0-9a-f-]{27}|\|`)

// reasons returns each distinct failure reason of a client, with the affected operations, as table
// cells.
func (t *resultTable) reasons(client string, operations []string) []string {
	var all []string
	opsByReason := map[string][]string{}
	for _, operation := range operations {
		for _, mode := range modes {
			c := t.get(client, operation, mode)
			if c.verdict == verdictOK {
				continue
			}
			reason := volatileText.ReplaceAllString(strings.Join(strings.Fields(c.reason), " "), "...")
			reason = reason[:min(len(reason), 300)]
			if !slices.Contains(all, reason) {
				all = append(all, reason)
			}
			if !slices.Contains(opsByReason[reason], operation) {
				opsByReason[reason] = append(opsByReason[reason], operation)
			}
		}
	}
	for i, reason := range all {
		all[i] = fmt.Sprintf("%s | %s |", strings.Join(opsByReason[reason], ", "), reason)
	}
	return all
}

// parseCells returns the table cells of README.md, keyed by client + operation.
func parseCells(page string) map[string]string {
	documented := map[string]string{}
	for _, s := range sections {
		_, table, _ := strings.Cut(page, "## "+s.name+"\n")
		table, _, _ = strings.Cut(table, "\n## ")
		for line := range strings.Lines(table) {
			words := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
			for i, operation := range s.operations {
				if len(words) == len(s.operations)+1 {
					documented[strings.TrimSpace(words[0])+operation] = strings.TrimSpace(words[i+1])
				}
			}
		}
	}
	return documented
}

// compareWithKafka reclassifies a failure as a client limitation if it also occurs with Apache
// Kafka, either in this run or according to README.md.
func (t *resultTable) compareWithKafka(documented map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.cells {
		kafkaResult, ran := t.cells[[3]string{key[0], key[1], kafkaMode}]
		same := c.verdict == kafkaResult.verdict || !ran && documented[key[0]+key[1]] == string(verdictUnsupported)
		if same && (c.verdict == verdictWrong || c.verdict == verdictRejected || c.verdict == verdictTimeout) {
			defer func() { t.cells[key] = opResult{verdictUnsupported, c.reason + " (with Kafka, too)"} }()
		}
	}
}

// check fails the test if an operation that the client supports failed, or if a result differs from
// README.md.
func (t *resultTable) check(test *testing.T) {
	file := "README.md"
	text, err := os.ReadFile(file)
	require.NoError(test, err)
	page := string(text)
	documented := parseCells(page)
	t.compareWithKafka(documented)
	for _, client := range t.clients {
		for _, s := range sections {
			for _, operation := range s.operations {
				for _, mode := range t.testedModes {
					if !shouldTest(operation, mode) {
						continue
					}
					c := t.get(client, operation, mode)
					if c.verdict == verdictWrong || c.verdict == verdictUntested || c.verdict == verdictTimeout || c.verdict == verdictRejected {
						test.Errorf("%s, %s, %s: %s: %s", client, operation, mode, c.verdict, c.reason)
					}
				}
			}
		}
	}
	if len(t.testedModes) < len(modes)-1 || *clientFilter != "" {
		return // README.md can be compared only with a complete run
	}
	before, _, found := strings.Cut(page, "## "+sections[0].name+"\n")
	require.True(test, found, "%s has no tables", file)
	if *update && slices.Contains(t.testedModes, kafkaMode) {
		require.NoError(test, os.WriteFile(file, []byte(before+t.markdown()), 0o644))
		return
	}
	for _, s := range sections {
		for _, client := range t.clients {
			for _, operation := range s.operations {
				got, _, _ := strings.Cut(t.formatCell(client, operation), ", Kafka:")
				cell := cmp.Or(documented[client+operation], documented[otherClients+operation])
				if want, _, _ := strings.Cut(cell, ", Kafka:"); want != got {
					test.Errorf("ci/e2e/README.md lists %s, %s as %q, but the result is %q (`make clients` regenerates the tables)", client, operation, want, got)
				}
			}
		}
	}
}
