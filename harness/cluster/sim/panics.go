package sim

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
)

// All nodes share the process with the harness. To tell whose panic ended it, the goroutines of a
// node carry its name as a label, which the runtime prints with their stacks.
const (
	nodeLabel   = "assay-node"
	printLabels = "tracebacklabels=1" // for GODEBUG
)

// PanicError is returned (wrapped) by Spawn when a panic of a node ended the child process, or
// a loop of a node kept virtual time from passing.
type PanicError struct{ harness.Panic }

// Error implements error.
func (e *PanicError) Error() string { return fmt.Sprintf("node %s: %s", e.Node, e.Words) }

// panicIn returns the panic of a node in the output of a child; nil if there is none.
func panicIn(output string) *PanicError {
	header := regexp.MustCompile(`(?m)^goroutine \d+ .*\]:$`).FindString(output)
	node := regexp.MustCompile(`"` + nodeLabel + `": "([^"]+)"`).FindStringSubmatch(header)
	if words := harness.LastWords(output); node != nil && byNode(words) {
		return &PanicError{harness.Panic{Node: harness.NodeID(node[1]), Words: words}}
	}
	return nil
}

// loopIn returns the node that was running in the stacks of a child whose time stood still; nil if
// none was. Packets take time, so nobody else can keep it busy.
func loopIn(output string) *PanicError {
	running := regexp.MustCompile(`(?m)^goroutine \d+ .*\[running, .*"` + nodeLabel + `": "([^"]+)".*\]:\n(.+\n)*`).FindStringSubmatch(output)
	if running == nil { // the runtime may just have interrupted it, as it does with every long loop
		running = regexp.MustCompile(`(?m)^goroutine \d+ .*\[runnable, .*"` + nodeLabel + `": "([^"]+)".*\]:\nruntime\.asyncPreempt(.+\n)*`).FindStringSubmatch(output)
	}
	if running == nil {
		return nil
	}
	standard := regexp.MustCompile(`(?m)^[a-z0-9/]+\.[^/\n]*\(.*\n\t.*\n`) // anybody may have called these
	words := harness.LastWords("fatal error: the node loops without waiting\n" + standard.ReplaceAllString(running[0], ""))
	if !byNode(words) {
		return nil
	}
	return &PanicError{harness.Panic{Node: harness.NodeID(running[1]), Words: words}}
}

// byNode reports whether last words on a node's goroutine are its own. That goroutine also runs
// the code of the simulated network and disk, and of the event log.
func byNode(words string) bool {
	ours := regexp.MustCompile(`, in github\.com/assay-project/assay/(internal/|histories\.|experiment\.\(|harness/cluster/sim\.\()`)
	return words != "" && !ours.MatchString(words)
}

// asNode calls code of the node, such as its start. The goroutines that it starts inherit the
// node's label. If the call itself panics, the error is a PanicError, and the cluster keeps it.
func (m *machine) asNode(ctx context.Context, call func() error) (err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		words := harness.LastWords(fmt.Sprintf("panic: %v\n\n%s", p, debug.Stack()))
		if !byNode(words) {
			panic(p) // a bug of the simulation itself
		}
		err = &PanicError{m.panicked(words)}
	}()
	pprof.Do(ctx, pprof.Labels(nodeLabel, string(m.id)), func(context.Context) { err = call() })
	return err
}

// panicked keeps the last words of the node.
func (m *machine) panicked(words string) harness.Panic {
	p := harness.Panic{Node: m.id, Words: words}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	m.cluster.panics = append(m.cluster.panics, p)
	return p
}

// goroutine returns how the stack of the calling goroutine begins: "goroutine 17 ".
func goroutine() string {
	b := make([]byte, 40)
	name, _, _ := strings.Cut(string(b[:runtime.Stack(b, false)]), "[")
	return name
}

// hangs returns the last words of a node whose stop hangs on a goroutine. They say where it waits.
func hangs(goroutine string) string {
	words := fmt.Sprintf("fatal error: the node did not stop within %v", stopTimeout)
	var all strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&all, 2) // a Builder takes everything
	stack := regexp.MustCompile(`(?m)^` + goroutine + `\[.*\n(.+\n)*`).FindString(all.String())
	stack = regexp.MustCompile(`(?m)^sync\..*\n.*\n`).ReplaceAllString(stack, "")
	return cmp.Or(harness.LastWords(words+"\n"+stack), words)
}

// Panics implements harness.Panicker. It knows the panics at the start and the stop of a node, and
// the stops that hang. Any other panic ends the process: see PanicError.
func (c *Cluster) Panics() []harness.Panic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.panics)
}
