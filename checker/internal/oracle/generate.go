// Package oracle supports the checkers' tests. It runs test cases from text files. For differential
// tests, it generates small faulty histories of the log workload and extracts the facts that the
// definitions in cli/explain.yaml refer to. The implementation is deliberately naive and slow, and
// shares no code with the checkers or package recorded.
package oracle

import (
	"math/rand/v2"
	"slices"

	"github.com/assay-project/assay/histories"
)

const (
	parts             = 2
	clients           = 3
	firstInfoProcess  = 50  // processes from this number on make one indeterminate send
	firstFinalProcess = 100 // processes from this number on make final reads and scans
)

// Generate returns a short random history of two partitions, usually with n1 as leader and n2 as
// follower. It has sends and batches with every outcome, duplicated retries, offset gaps, truncated
// logs, polls, scans, and usually chunked final reads. Its faults are recorded but have no effect.
// Finally, up to four completions are falsified.
func Generate(r *rand.Rand) histories.History {
	g := &generator{
		r:              r,
		sharedProducer: r.IntN(2) == 0,
		clock:          100,
		activeFaults:   make(map[string]bool),
		timestamps:     make(map[int64]int64),
	}
	if r.IntN(2) == 0 {
		g.add(histories.NewGroupNote(0, []string{"n1", "n2", "n3"}[:2+r.IntN(2)]...))
	}
	for range 3 + r.IntN(8) {
		g.step()
		if r.IntN(10) == 0 {
			g.injectFault()
		}
	}
	if r.IntN(3) > 0 {
		g.addRecoveryNote()
	}
	for p := range int32(parts) {
		if r.IntN(6) > 0 {
			g.addLeaderNote(p)
		}
		for range min(r.IntN(4), 2) {
			g.readAll(histories.Final, "", p, len(g.logs[p]))
		}
	}
	g.step() // the final reads cannot reflect this step
	for p := range int32(parts) {
		for _, node := range []string{"n1", "n2", "n3"}[:r.IntN(4)] {
			g.readAll(histories.Scan, node, p, len(g.logs[p])-r.IntN(2))
		}
	}
	for range r.IntN(5) {
		g.mutate()
	}
	return g.h
}

type generator struct {
	r            *rand.Rand
	h            histories.History
	logs         [parts][]histories.Message
	value        int64
	fullReads    int             // the number of final reads and scans; each gets a new process
	activeFaults map[string]bool // unhealed faults, keyed by name and nodes
	// infoProcesses counts the client processes whose last send had an unknown outcome (info).
	infoProcesses int
	// sharedProducer means that all clients use one producer, which numbers its sends.
	sharedProducer bool
	seq            [parts]int64
	clock          int64           // in ms; never decreases, but may repeat
	timestamps     map[int64]int64 // value -> ms
}

func (g *generator) add(op histories.Op) {
	op.Index, op.Time = int64(len(g.h)), int64(len(g.h))
	g.h = append(g.h, op)
}

func (g *generator) addLeaderNote(part int32) {
	op := histories.New(histories.Info, histories.NemesisProcess, histories.Note)
	op.Fault, op.Node, op.Part = "leader", []string{"n1", "n1", "n1", "n2"}[g.r.IntN(4)], part
	g.add(op)
}

// addRecoveryNote records a recovery, which sometimes fails.
func (g *generator) addRecoveryNote() {
	op := histories.NewNote(histories.NoteRecovery)
	if g.r.IntN(4) == 0 {
		op.Err = "not well"
	}
	g.add(op)
}

// injectFault adds a fault injection, perhaps a step, and usually a heal. An unhealed fault is not
// injected again.
func (g *generator) injectFault() {
	op := histories.New(histories.Info, histories.NemesisProcess, histories.Inject)
	op.Fault = []string{"wipe:leader", "power", "corrupt", "promote", "kill", "full"}[g.r.IntN(6)]
	op.Node = []string{"n1", "n2", "n3", "n2,n4", ""}[g.r.IntN(5)]

	if g.activeFaults[op.Fault+op.Node] {
		return
	}
	g.add(op)
	if g.r.IntN(2) == 0 {
		g.step()
	}
	if g.activeFaults[op.Fault+op.Node] = g.r.IntN(4) == 0; !g.activeFaults[op.Fault+op.Node] {
		op.F = histories.Heal
		g.add(op)
	}
}

// step adds one client operation or two concurrent ones. It sometimes truncates a log first.
func (g *generator) step() {
	if g.r.IntN(8) == 0 {
		log := &g.logs[g.r.IntN(parts)]
		*log = slices.Clone((*log)[:max(0, len(*log)-1-g.r.IntN(2))])
	}
	a, done := g.randomOp(g.r.IntN(clients))
	if g.r.IntN(3) > 0 {
		g.add(a)
		g.add(done)
		return
	}
	b, after := g.randomOp(clients)
	g.add(a)
	g.add(b)
	g.add(after)
	g.add(done)
}

// randomOp returns an operation of process p, and applies it immediately.
func (g *generator) randomOp(p int) (inv, done histories.Op) {
	part := int32(g.r.IntN(parts))
	g.clock += int64(g.r.IntN(3))
	if g.r.IntN(12) == 0 {
		return g.randomLookup(p, part)
	}
	if g.r.IntN(3) == 0 {
		inv = histories.New(histories.Invoke, p, histories.Poll)
		inv.Part, inv.From = part, int64(g.r.IntN(len(g.logs[part])+1))
		done = inv
		done.Type, done.Node, done.HW = histories.OK, "n1", logEndOffset(g.logs[part])
		for _, m := range g.logs[part] {
			if m.Offset >= inv.From && g.r.IntN(8) > 0 {
				done.Msgs = append(done.Msgs, m)
			} else if m.Offset >= inv.From {
				break
			}
		}
		return inv, done
	}
	inv = histories.New(histories.Invoke, p, histories.Send)
	inv.Part = part
	values := 1
	if g.r.IntN(4) == 0 {
		values = 2
	}
	for range values {
		g.value++
		inv.Msgs = append(inv.Msgs, histories.Message{Offset: histories.Unset, Value: g.value})
	}
	done = inv
	done.Msgs = slices.Clone(inv.Msgs)
	done.Type = []histories.Type{histories.OK, histories.OK, histories.OK, histories.OK, histories.Weak, histories.Info, histories.Fail}[g.r.IntN(7)]
	if done.Type == histories.Info { // its process is not used again
		g.infoProcesses++
		inv.Process = firstInfoProcess + g.infoProcesses
		done.Process = inv.Process
	}
	g.setSeqAndTimestamp(&inv, &done)
	stored := done.Type != histories.Fail && (done.Type != histories.Info || g.r.IntN(2) == 0)
	for i := range done.Msgs {
		if stored {
			at := g.appendToLog(part, done.Msgs[i].Value)
			if done.Type != histories.Info {
				done.Msgs[i].Offset = at
			}
		}
	}
	if stored && g.r.IntN(12) == 0 { // a retry
		g.appendToLog(part, done.Msgs[0].Value)
	}
	if values == 1 {
		inv.Value, done.Value, done.Offset = inv.Msgs[0].Value, inv.Msgs[0].Value, done.Msgs[0].Offset
		inv.Msgs, done.Msgs = nil, nil
	}
	return inv, done
}

// setSeqAndTimestamp gives a send its position in the producer's order, and its timestamp.
func (g *generator) setSeqAndTimestamp(inv, done *histories.Op) {
	if g.sharedProducer && done.Type != histories.Info {
		g.seq[inv.Part]++
		inv.Producer, done.Producer, done.Seq = 1, 1, g.seq[inv.Part]
	}
	done.Stamp = g.clock - int64(g.r.IntN(2))
	if done.Type == histories.Info { // simulates clock skew
		return
	}
	for _, m := range done.Msgs {
		g.timestamps[m.Value] = done.Stamp
	}
}

// randomLookup returns an offset lookup, which sometimes has a wrong result.
func (g *generator) randomLookup(p int, part int32) (inv, done histories.Op) {
	inv = histories.New(histories.Invoke, p, histories.List)
	inv.Part, inv.Stamp = part, []int64{histories.Earliest, histories.Latest, g.clock - int64(g.r.IntN(6)), g.clock - int64(g.r.IntN(6)), g.clock + 1}[g.r.IntN(5)]
	done = inv
	done.Type, done.Node, done.Offset = histories.OK, "n1", histories.Unset
	switch inv.Stamp {
	case histories.Earliest:
		done.Offset = 0
	case histories.Latest:
		done.Offset = logEndOffset(g.logs[part])
	default:
		for _, m := range g.logs[part] {
			if g.timestamps[m.Value] >= inv.Stamp {
				done.Offset = m.Offset
				break
			}
		}
	}
	if g.r.IntN(6) == 0 {
		done.Offset = int64(g.r.IntN(7)) - 1
	}
	return inv, done
}

func (g *generator) appendToLog(part int32, value int64) int64 {
	at := logEndOffset(g.logs[part])
	if g.r.IntN(10) == 0 {
		at++ // a gap
	}
	g.logs[part] = append(g.logs[part], histories.Message{Offset: at, Value: value})
	return at
}

func logEndOffset(log []histories.Message) int64 {
	if len(log) == 0 {
		return 0
	}
	return log[len(log)-1].Offset + 1
}

// readAll reads the first n messages of a log in chunks.
func (g *generator) readAll(f, node string, part int32, n int) {
	log := g.logs[part][:max(n, 0)]
	end := logEndOffset(log)
	op := histories.New(histories.Invoke, firstFinalProcess+g.fullReads, f)
	g.fullReads++
	op.Part, op.Node, op.From = part, node, 0
	for {
		g.add(op)
		done := op
		done.Type, done.HW = histories.OK, end
		k := len(log)
		if g.r.IntN(3) == 0 {
			k = g.r.IntN(k + 1)
		}
		done.Msgs = slices.Clone(log[:k])
		log = log[k:]
		g.add(done)
		if len(done.Msgs) > 0 {
			op.From = done.Msgs[k-1].Offset + 1
		}
		if len(log) == 0 || k == 0 {
			return
		}
	}
}

// mutate falsifies a client's completion. The history stays well formed.
func (g *generator) mutate() {
	op := &g.h[g.r.IntN(len(g.h))]
	if op.Process == histories.NemesisProcess || op.Type == histories.Invoke || op.Type == histories.Info {
		return
	}
	op.Msgs = slices.Clone(op.Msgs)
	n := len(op.Msgs)
	if op.F == histories.List {
		return // randomLookup already falsifies some lookups
	}
	if op.F == histories.Send {
		k, offset := g.r.IntN(3), &op.Offset
		if k > 0 && n > 0 {
			offset = &op.Msgs[g.r.IntN(n)].Offset
		}
		switch k {
		case 0:
			op.Type = []histories.Type{histories.OK, histories.Weak, histories.Fail}[g.r.IntN(3)]
		case 1:
			*offset = int64(g.r.IntN(6))
		default:
			*offset = histories.Unset
		}
		return
	}
	switch k := g.r.IntN(9); {
	case k == 0:
		op.HW = int64(g.r.IntN(8)) - 1
	case k == 1 && g.r.IntN(2) == 0:
		op.Type, op.Msgs = histories.Fail, nil
	case n == 0:
		op.Msgs = append(op.Msgs, histories.Message{Offset: op.From, Value: 1 + g.r.Int64N(g.value+2)})
	case k == 2:
		op.Msgs = op.Msgs[:g.r.IntN(n)]
	case k == 3, k == 4:
		i := g.r.IntN(n)
		op.Msgs = slices.Delete(op.Msgs, i, i+1)
	case k == 5:
		op.Msgs[g.r.IntN(n)].Value = g.r.Int64N(g.value+3) - 1
	case k == 6:
		op.Msgs[g.r.IntN(n)].Offset += int64(g.r.IntN(3) - 1)
	case k == 7:
		op.Msgs = append(op.Msgs, histories.Message{Offset: op.Msgs[n-1].Offset + 1, Value: 1 + g.r.Int64N(g.value+2)})
	default:
		slices.Reverse(op.Msgs)
	}
}
