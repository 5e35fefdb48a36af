package e2e

import (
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
	update    = flag.Bool("update", false, "regenerate the tables in ci/e2e/README.md")
	withKafka = flag.Bool("kafka", false, "run Apache Kafka itself, too")
	only      = flag.String("clients", "", "a regular expression: test only clients with such names, and leave the page alone")
)

// verdict is how an operation went, as the table says it.
type verdict string

const (
	ok       verdict = "ok"
	cannot   verdict = "no"       // the client itself lacks it
	repeats  verdict = "repeated" // written, but a message may be there twice: it is not idempotent
	refused  verdict = "refused"
	hangs    verdict = "hangs"
	wrong    verdict = "wrong"
	untested verdict = "?"
)

// cell is how an operation went for one client in one mode, and why it did not go well.
type cell struct {
	verdict verdict
	why     string
}

// modes are the columns that a cell of the printed table holds.
var modes = []string{"master-slave", "dledger", "isr", kafka}

const (
	waits        = "waits on an empty partition"
	writes       = "writes"
	reads        = "reads"
	again        = "reads all afterwards"
	readsCodecs  = "reads all codecs"
	classic      = "classic protocol"
	kip848       = "protocol of KIP-848"
	txnCommit    = "commit"
	txnAbort     = "abort"
	txnOffsets   = "offsets"
	txnFencing   = "fencing"
	txnIsolation = "read_committed"
)

var txnOperations = []string{txnCommit, txnAbort, txnOffsets, txnFencing, txnIsolation}

// subjects are the printed tables, with their operations.
var subjects = []struct {
	name       string
	operations []string
}{
	{"Topics", []string{"create", "describe", "alter", "add partitions", "delete"}},
	{"Codecs", append(slices.Clone(codecs), readsCodecs)},
	{"While leaders are killed and stopped", []string{waits, writes, reads, again}},
	{"Groups, while the coordinator is killed", []string{classic, kip848}},
	{"Transactions", txnOperations},
}

// tries reports whether this run does an operation in a mode. To save time, only `make clients` has
// groups in all modes.
func tries(operation, mode string) bool {
	return *withKafka || mode == modes[0] || operation != classic && operation != kip848
}

// table has the results of all clients.
type table struct {
	clients []string

	mu       sync.Mutex // guards the rest
	ran      []string   // modes
	cells    map[[3]string]cell
	versions map[string]string
}

func newTable(programs []program) *table {
	t := &table{cells: map[[3]string]cell{}, versions: map[string]string{}}
	for _, p := range programs {
		t.clients = append(t.clients, p.name)
	}
	return t
}

func (t *table) note(client, operation, mode string, c cell) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cells[[3]string{client, operation, mode}] = c
}

func (t *table) begin(mode string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ran = append(t.ran, mode)
}

func (t *table) version(client, version string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.versions[client] = version
}

func (t *table) get(client, operation, mode string) cell {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c, noted := t.cells[[3]string{client, operation, mode}]; noted {
		return c
	}
	return cell{untested, "not tested"}
}

// text is what the printed table says of an operation: one word where all modes agree.
func (t *table) text(client, operation string) string {
	var parts []string
	own := t.get(client, operation, modes[0]).verdict
	same := true
	for _, mode := range modes[:3] {
		v := t.get(client, operation, mode).verdict
		same = same && (v == own || !tries(operation, mode))
		parts = append(parts, fmt.Sprintf("%s: %s", mode, v))
	}
	if same {
		parts = []string{string(own)}
	}
	if v := t.get(client, operation, kafka).verdict; !same || v != own {
		parts = append(parts, fmt.Sprintf("Kafka: %s", v))
	}
	return strings.Join(parts, ", ")
}

// row is a line of a printed table.
func (t *table) row(client string, operations []string) string {
	cells := []string{client}
	for _, operation := range operations {
		cells = append(cells, t.text(client, operation))
	}
	return "| " + strings.Join(cells, " | ") + " |"
}

// print returns the tables in Markdown, and why what is not ok is not.
func (t *table) print() string {
	var b strings.Builder
	for _, s := range subjects {
		fmt.Fprintf(&b, "## %s\n\n| client | %s |\n|---|%s\n", s.name, strings.Join(s.operations, " | "), strings.Repeat("---|", len(s.operations)))
		for _, client := range t.clients {
			b.WriteString(t.row(client, s.operations) + "\n")
		}
		b.WriteString("\n")
	}
	b.WriteString("## Client limitations and errors\n\n| client | operation | limitation or error |\n|---|---|---|\n")
	for _, client := range t.clients {
		for _, s := range subjects {
			for _, why := range t.reasons(client, s.operations) {
				fmt.Fprintf(&b, "| %s | %s\n", client, why)
			}
		}
	}
	b.WriteString("\n## Versions\n\n| client | version |\n|---|---|\n")
	for _, client := range t.clients {
		fmt.Fprintf(&b, "| %s | %s |\n", client, t.versions[client])
	}
	return b.String()
}

// changing is what differs from run to run in what a client says.
var changing = regexp.MustCompile(`127\.[0-9.:]+(/\w+)?|offsets \d+ to \d+ of \d+ |[0-9a-f]{8}-[0-9a-f-]{27}|\|`)

// reasons are why operations did not go well, each reason once.
func (t *table) reasons(client string, operations []string) []string {
	var all []string
	of := map[string][]string{}
	for _, operation := range operations {
		for _, mode := range modes {
			c := t.get(client, operation, mode)
			if c.verdict == ok {
				continue
			}
			why := changing.ReplaceAllString(strings.Join(strings.Fields(c.why), " "), "...")
			why = why[:min(len(why), 300)]
			if !slices.Contains(all, why) {
				all = append(all, why)
			}
			if !slices.Contains(of[why], operation) {
				of[why] = append(of[why], operation)
			}
		}
	}
	for i, why := range all {
		all[i] = fmt.Sprintf("%s | %s |", strings.Join(of[why], ", "), why)
	}
	return all
}

// cellsOf returns what the tables of a page say, by client and operation.
func cellsOf(page string) map[string]string {
	known := map[string]string{}
	for _, s := range subjects {
		_, table, _ := strings.Cut(page, "## "+s.name+"\n")
		table, _, _ = strings.Cut(table, "\n## ")
		for line := range strings.Lines(table) {
			words := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
			for i, operation := range s.operations {
				if len(words) == len(s.operations)+1 {
					known[strings.TrimSpace(words[0])+operation] = strings.TrimSpace(words[i+1])
				}
			}
		}
	}
	return known
}

// compareWithKafka blames the client for what goes wrong in the same way with Kafka itself: now, or
// when the page was written.
func (t *table) compareWithKafka(known map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.cells {
		with, ran := t.cells[[3]string{key[0], key[1], kafka}]
		same := c.verdict == with.verdict || !ran && known[key[0]+key[1]] == string(cannot)
		if same && (c.verdict == wrong || c.verdict == refused || c.verdict == hangs) {
			defer func() { t.cells[key] = cell{cannot, c.why + " (with Kafka, too)"} }()
		}
	}
}

// check fails for what does not work with assay, though the client can do it, and where the page
// says something else.
func (t *table) check(test *testing.T) {
	file := "README.md"
	text, err := os.ReadFile(file)
	require.NoError(test, err)
	page := string(text)
	known := cellsOf(page)
	t.compareWithKafka(known)
	for _, client := range t.clients {
		for _, s := range subjects {
			for _, operation := range s.operations {
				for _, mode := range t.ran {
					if !tries(operation, mode) {
						continue
					}
					c := t.get(client, operation, mode)
					if c.verdict == wrong || c.verdict == untested || c.verdict == hangs || c.verdict == refused {
						test.Errorf("%s, %s, %s: %s: %s", client, operation, mode, c.verdict, c.why)
					}
				}
			}
		}
	}
	if len(t.ran) < len(modes)-1 || *only != "" {
		return // the page tells of all
	}
	before, _, found := strings.Cut(page, "## "+subjects[0].name+"\n")
	require.True(test, found, "%s has no tables", file)
	if *update && slices.Contains(t.ran, kafka) {
		require.NoError(test, os.WriteFile(file, []byte(before+t.print()), 0o644))
		return
	}
	for _, s := range subjects {
		for _, client := range t.clients {
			for _, operation := range s.operations {
				own, _, _ := strings.Cut(t.text(client, operation), ", Kafka:")
				if says, _, _ := strings.Cut(known[client+operation], ", Kafka:"); says != own {
					test.Errorf("ci/e2e/README.md says of %s, %s: %q, and it is %q (`make clients` regenerates the tables)", client, operation, says, own)
				}
			}
		}
	}
}
