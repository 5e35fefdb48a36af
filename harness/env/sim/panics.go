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

// All nodes share one process with the harness. To attribute a panic to a node, the node's
// goroutines carry its name as a pprof label, which the runtime prints in stack traces.
const (
	nodeLabel       = "assay-node"
	labelPattern    = `\] \{.*"` + nodeLabel + `": "?([^",}]+).*:` // ends a goroutine's header
	tracebackLabels = "tracebacklabels=1"                          // for GODEBUG
)

// PanicError is returned (wrapped) by Spawn when a node's panic terminated the simulation's child
// process, or when a node's busy loop kept virtual time from advancing. Its Message field is the
// panic summary: the message and the function in which it occurred.
type PanicError struct{ harness.Panic }

// Error implements error.
func (e *PanicError) Error() string { return fmt.Sprintf("node %s: %s", e.Node, e.Message) }

// findNodePanic returns the node panic in a child's output, or nil if there is none.
func findNodePanic(output string) *PanicError {
	header := regexp.MustCompile(`(?m)^goroutine \d+ .*:$`).FindString(output)
	node := regexp.MustCompile(labelPattern).FindStringSubmatch(header)
	if summary := harness.PanicMessage(output); node != nil && isInNodeCode(summary) {
		return &PanicError{harness.Panic{Node: harness.NodeID(node[1]), Message: summary}}
	}
	return nil
}

// findNodeBusyLoop searches the stack dump of a stalled child for a running node goroutine, and
// returns nil if there is none. Such a node is to blame: packet delivery takes virtual time, so its
// peers cannot be keeping it busy.
func findNodeBusyLoop(output string) *PanicError {
	running := regexp.MustCompile(`(?m)^goroutine \d+ .*\[running, .*` + labelPattern + `\n(.+\n)*`).FindStringSubmatch(output)
	if running == nil { // the runtime may have just preempted it, as it does with every long loop
		running = regexp.MustCompile(`(?m)^goroutine \d+ .*\[runnable, .*` + labelPattern + `\nruntime\.asyncPreempt(.+\n)*`).FindStringSubmatch(output)
	}
	if running == nil {
		return nil
	}
	stdlibFrames := regexp.MustCompile(`(?m)^[a-z0-9/]+\.[^/\n]*\(.*\n\t.*\n`) // these do not identify the culprit
	summary := harness.PanicMessage("fatal error: the node loops without waiting\n" + stdlibFrames.ReplaceAllString(running[0], ""))
	if !isInNodeCode(summary) {
		return nil
	}
	return &PanicError{harness.Panic{Node: harness.NodeID(running[1]), Message: summary}}
}

// isInNodeCode reports whether a panic summary points to the node's own code. A node's goroutines
// also run harness code: the simulated network and disk, and the event log.
func isInNodeCode(summary string) bool {
	harnessFrame := regexp.MustCompile(`, in github\.com/assay-project/assay/(internal/|histories\.|experiment\.\(|harness/env/sim\.\()`)
	return summary != "" && !harnessFrame.MatchString(summary)
}

// runAsNode calls node code, such as Start, with the node's pprof label, which new goroutines
// inherit. If the call itself panics, runAsNode records the panic and returns a PanicError.
func (m *machine) runAsNode(ctx context.Context, call func() error) (err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		summary := harness.PanicMessage(fmt.Sprintf("panic: %v\n\n%s", p, debug.Stack()))
		if !isInNodeCode(summary) {
			panic(p) // a bug in the simulator
		}
		err = &PanicError{m.recordPanic(summary)}
	}()
	pprof.Do(ctx, pprof.Labels(nodeLabel, string(m.id)), func(context.Context) { err = call() })
	return err
}

// recordPanic adds a panic of this node to the list that Cluster.Panics returns.
func (m *machine) recordPanic(summary string) harness.Panic {
	p := harness.Panic{Node: m.id, Message: summary}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	m.cluster.panics = append(m.cluster.panics, p)
	return p
}

// currentStackPrefix returns the start of the calling goroutine's stack trace, such as "goroutine
// 17 ".
func currentStackPrefix() string {
	b := make([]byte, 40)
	name, _, _ := strings.Cut(string(b[:runtime.Stack(b, false)]), "[")
	return name
}

// describeHungStop returns the panic summary for a Stop call that hangs, including where its
// goroutine is blocked.
func describeHungStop(stackPrefix string) string {
	summary := fmt.Sprintf("fatal error: the node did not stop within %v", stopTimeout)
	var dump strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&dump, 2) // writes to a Builder cannot fail
	stack := regexp.MustCompile(`(?m)^` + stackPrefix + `\[.*\n(.+\n)*`).FindString(dump.String())
	stack = regexp.MustCompile(`(?m)^sync\..*\n.*\n`).ReplaceAllString(stack, "")
	return cmp.Or(harness.PanicMessage(summary+"\n"+stack), summary)
}

// Panics implements harness.Panicker. It returns the panics in a node's Start or Stop, and the bugs
// that count as panics, such as a Stop that hangs. Any other panic terminates the process: see
// PanicError.
func (c *Cluster) Panics() []harness.Panic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.panics)
}
