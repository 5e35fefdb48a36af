package jepsen

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/histories"
)

// Write writes a history of sends and reads as that of jepsen.tests.kafka, one op in each line. A
// key is the number of a partition. Other ops of clients, such as scans of replicas, are left out.
//
// Jepsen has no weak acknowledgement, so it becomes info. Jepsen's consumers do not seek, so an
// assign without the partition and one with it stand for a seek. A poll has more fields, which
// Jepsen ignores: :from, :next, :start and :end are offsets (see histories.Op), and :final? marks a
// final read of a cluster that has recovered.
//
// A transaction becomes one :txn op. If there are any, read_uncommitted reads are left out.
func Write(w io.Writer, h histories.Reader) error {
	e := &writer{w: bufio.NewWriter(w), next: make(map[int]map[int32]int64)}
	txns := transactionsOf(h)
	for op := range h.Ops() {
		e.transaction(txns, op)
		switch {
		case txns.omits(op):
		case op.Process == histories.NemesisProcess:
			e.nemesis(op)
		case op.F == histories.Send:
			e.send(op)
		case op.F == histories.Poll || op.F == histories.Final:
			e.poll(op)
		case op.F == histories.Delete:
			var keys []int32
			for i := range int32(min(op.Value, maxKeys)) {
				keys = append(keys, op.Part+i)
			}
			e.line(op, op.Type, "delete", fmt.Sprint(keys), "")
		}
	}
	return e.w.Flush() // it returns the first error of any write
}

// maxKeys bounds the partitions of a topic, which a damaged history may give as any number.
const maxKeys = 1 << 16

type writer struct {
	w      *bufio.Writer
	index  int
	next   map[int]map[int32]int64 // by process and assigned partition: where Jepsen expects it
	unwell bool                    // the cluster did not recover, so a final read may end early
}

// line writes an op. more are further fields, each after a comma.
func (e *writer) line(op *histories.Op, t histories.Type, f, value, more string) {
	process, why := strconv.Itoa(op.Process), op.Err
	if op.Process == histories.NemesisProcess {
		process = ":nemesis"
	}
	if t == histories.Weak {
		t, why = histories.Info, cmp.Or(why, "weak acknowledgement")
	}
	fmt.Fprintf(e.w, "{:index %d, :time %d, :type :%s, :process %s, :f :%s, :value %s%s", e.index, op.Time, t, process, f, value, more)
	if op.Node != "" {
		fmt.Fprintf(e.w, ", :node %s", quote(op.Node))
	}
	if why != "" {
		fmt.Fprintf(e.w, ", :error %s", quote(why))
	}
	fmt.Fprintln(e.w, "}")
	e.index++
}

// quote returns a string in EDN, whose escapes are those of JSON.
func quote(text string) []byte {
	b, _ := json.Marshal(text) // cannot fail for a string
	return b
}

func (e *writer) nemesis(op *histories.Op) {
	if op.F == histories.Inject || op.F == histories.Heal {
		e.line(op, histories.Info, op.F, string(quote(op.Fault)), "")
	}
	if op.F == histories.Note && op.Fault == histories.NoteRecovery {
		e.unwell = op.Err != ""
	}
}

func (e *writer) send(op *histories.Op) {
	e.line(op, op.Type, "send", "["+strings.Join(sendSteps(op), " ")+"]", "")
}

// sendSteps returns a micro-op for each message of a send.
func sendSteps(op *histories.Op) []string {
	msgs := op.Msgs
	if len(msgs) == 0 {
		msgs = []histories.Message{{Offset: op.Offset, Value: op.Value}}
	}
	steps := make([]string, len(msgs))
	for i, m := range msgs {
		if op.Type == histories.OK {
			steps[i] = fmt.Sprintf("[:send %d %s]", op.Part, pair(m))
		} else {
			steps[i] = fmt.Sprintf("[:send %d %d]", op.Part, m.Value)
		}
	}
	return steps
}

func pair(m histories.Message) string {
	if m.Offset == histories.Unset {
		return fmt.Sprintf("[nil %d]", m.Value)
	}
	return fmt.Sprintf("[%d %d]", m.Offset, m.Value)
}

func (e *writer) poll(op *histories.Op) {
	if op.Type == histories.Invoke {
		e.seek(op)
	}
	if op.Type != histories.OK {
		e.line(op, op.Type, "poll", "[[:poll]]", "")
		return
	}
	next := e.next[op.Process]
	more := fmt.Sprintf(", :from %d", next[op.Part])
	if op.Next > 0 {
		more += fmt.Sprintf(", :next %d", op.Next)
	}
	if op.Start > 0 {
		more += fmt.Sprintf(", :start %d", op.Start)
	}
	if op.HW != histories.Unset {
		more += fmt.Sprintf(", :end %d", op.HW)
	}
	if op.F == histories.Final && !e.unwell {
		more += ", :final? true"
	}
	if n := len(op.Msgs); n > 0 {
		next[op.Part] = op.Msgs[n-1].Offset + 1
	}
	if op.Next > 0 {
		next[op.Part] = op.Next
	}
	e.line(op, op.Type, "poll", "["+pollStep(op)+"]", more)
}

// pollStep returns the micro-op of a successful poll.
func pollStep(op *histories.Op) string {
	pairs := make([]string, len(op.Msgs))
	for i, m := range op.Msgs {
		pairs[i] = pair(m)
	}
	return fmt.Sprintf("[:poll {%d [%s]}]", op.Part, strings.Join(pairs, " "))
}

// seek writes the assigns that let a consumer go on where a poll begins.
func (e *writer) seek(op *histories.Op) {
	if e.next[op.Process] == nil {
		e.next[op.Process] = make(map[int32]int64)
	}
	next := e.next[op.Process]
	assign := func() {
		keys, of := fmt.Sprint(slices.Sorted(maps.Keys(next))), &histories.Op{Process: op.Process, Time: op.Time}
		e.line(of, histories.Invoke, "assign", keys, "")
		e.line(of, histories.OK, "assign", keys, "")
	}
	at, assigned := next[op.Part]
	if assigned && at == op.From {
		return
	}
	if assigned {
		delete(next, op.Part)
		assign()
	}
	next[op.Part] = op.From
	assign()
}
