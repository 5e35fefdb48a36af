package harness

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

// ErrContradiction is returned (wrapped) by a Client when the system's response is
// self-contradictory. It makes the run invalid, but does not determine the completion type.
var ErrContradiction = errors.New(histories.Contradiction)

// Panicker is an environment that reports which nodes panicked. A node's panic is a bug in the
// system under test, not a harness error.
type Panicker interface {
	// Panics is called after Cluster.Stop.
	Panics() []Panic
}

// Panic is a panic of a node.
type Panic struct {
	Node  NodeID
	Words string // see LastWords
}

// Note returns the op that records the panic.
func (p Panic) Note() histories.Op {
	op := histories.NewNote(histories.NotePanic, string(p.Node))
	op.Err = p.Words
	return op
}

// LastWords finds the first panic or fatal error in the output of a Go program. It returns the
// message and the place in one line, or "" if there is none. A program that runs out of memory
// says nothing about itself, so that does not count.
func LastWords(output string) string {
	m := regexp.MustCompile(`(?m)^(?:\w+: )?((?:panic|fatal error): .*)\n(?:.*\n){0,40}?goroutine \d+ .*:\n((?:.+\n?)*)`).FindStringSubmatch(output)
	if m == nil || strings.Contains(m[1], "out of memory") || strings.Contains(m[1], "cannot allocate") {
		return ""
	}
	words, stack := strings.TrimSuffix(m[1], " [recovered, repanicked]"), "\n"+m[2]
	stack = stack[max(0, strings.LastIndex(stack, "\npanic(")):] // before that come deferred functions
	for _, frame := range regexp.MustCompile(`\n(\S+)\(.*\)\n\t\S*?([^/\s]+:\d+)`).FindAllStringSubmatch(stack, -1) {
		if f := frame[1]; f != "panic" && !strings.HasPrefix(f, "runtime.") && !strings.HasPrefix(f, "internal/") {
			return words + ", in " + f + " (" + frame[2] + ")"
		}
	}
	return words
}

// PanicsIn returns the first panic in the log file of each node. A file that cannot be read has
// none.
func PanicsIn(nodes []NodeID, file func(NodeID) string) []Panic {
	var all []Panic
	for _, n := range nodes {
		output, _ := os.ReadFile(file(n))
		if words := LastWords(string(output)); words != "" {
			all = append(all, Panic{n, words})
		}
	}
	return all
}

// notePanics records the panics of the nodes, and reports whether there was one.
func (r *run) notePanics() (some bool, err error) {
	defer Guard("collecting node panics", &err)
	if p, ok := Can[Panicker](r.t.Cluster); ok {
		for _, one := range p.Panics() {
			some, err = true, errors.Join(err, r.note(one.Note()))
		}
	}
	return some, err
}

// possible returns op without the positions that no replica can have, and notes each of them as the
// mistake of its node. The history would refuse them, which would blame the harness.
func (r *run) possible(op histories.Op) (_ histories.Op, err error) {
	if op.Event == nil {
		return op, nil
	}
	event := *op.Event
	event.Held = slices.DeleteFunc(slices.Clone(event.Held), func(h histories.Held) bool {
		why := h.Impossible()
		if why != nil {
			note := histories.NewNote(histories.NoteContradiction, h.Node)
			note.Part, note.Err = h.Part, why.Error()
			err = errors.Join(err, r.note(note))
		}
		return why != nil
	})
	op.Event = &event
	return op, err
}
