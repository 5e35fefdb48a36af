package fleet

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// Limits on what is kept of the output of a node.
const (
	maxLastLines, maxLineRunes = 4, 400
	maxPanics                  = 8
)

// Exits passes unrequested exits on to the harness. The zero value drops them, and the methods may be
// called concurrently.
type Exits struct {
	mu     sync.Mutex // guards report, and is held while it runs
	report func(harness.Exit)
}

// OnExit implements harness.Supervisor.
func (x *Exits) OnExit(report func(harness.Exit)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.report = report
}

// Report completes e from the end of its process's output, and passes it on.
func (x *Exits) Report(e harness.Exit, output string) {
	e.LastLines = lastLines(output)
	if all := panicsIn(output); len(all) > 0 {
		e.Panic = all[len(all)-1]
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.report != nil {
		x.report(e)
	}
}

// lastLines returns the last lines of output, shortened and without control characters. It prefers
// the lines that are neither indented nor a hex dump, so that those do not displace an error's message.
func lastLines(output string) []string {
	lines := slices.DeleteFunc(strings.Split(output, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	isDetail := func(line string) bool { return line[0] == ' ' || line[0] == '\t' || serverlog.IsHexDump(line) }
	if messages := slices.DeleteFunc(slices.Clone(lines), isDetail); len(messages) > 0 {
		lines = messages
	}
	lines = lines[max(0, len(lines)-maxLastLines):]
	for i, line := range lines {
		runes := []rune(text.Printable(line))
		lines[i] = strings.TrimSpace(string(runes[:min(len(runes), maxLineRunes)]))
	}
	return lines
}

// panicsIn returns the distinct panics in the output of a Go program, in order.
func panicsIn(output string) (all []string) {
	starts := regexp.MustCompile(`(?m)^(?:[\w*]+: )?(?:panic|fatal error|SIG(?:SEGV|ABRT|ILL|FPE)): `).FindAllStringIndex(output, -1)
	for _, start := range starts {
		const maxTraceBytes = 64 << 10
		message := harness.PanicMessage(output[start[0]:min(len(output), start[0]+maxTraceBytes)])
		if message != "" && !slices.Contains(all, message) && len(all) < maxPanics {
			all = append(all, message)
		}
	}
	return all
}

// Panics returns the panics found in the node logs in dir, or nil if dir is empty. Unreadable logs are
// skipped.
func Panics(dir string, nodes []harness.NodeID) (all []harness.Panic) {
	if dir == "" {
		return nil
	}
	for _, n := range nodes {
		output, _ := os.ReadFile(LogPath(dir, n))
		for _, message := range panicsIn(string(output)) {
			all = append(all, harness.Panic{Node: n, Message: message})
		}
	}
	return all
}
