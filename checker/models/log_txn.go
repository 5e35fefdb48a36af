package models

// This file adds transactions to the log model. In a transactional history of jepsen.tests.kafka,
// each op is one transaction, whether its function is txn, send or poll.

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// write is a message that a transaction sent, with the offset that its completion states.
type write struct {
	*partition
	record
}

// hasMicroOps reports whether an op's value is a list of sends and polls.
func hasMicroOps(o *op) bool { return o.F == "send" || o.F == "poll" || o.F == "txn" }

// has reports whether an op has a micro-op with a function.
func has(o *op, f string) bool {
	for step := range o.In.Items() {
		if head(step) == f {
			return true
		}
	}
	return false
}

// isTransaction reports whether only a transactional client can have run an op. Several sends to
// one key may be a plain batch.
func isTransaction(o *op) bool {
	if !hasMicroOps(o) {
		return false
	}
	if o.F == "txn" || isFencing(o.Error) || o.Error.Get("tried-commit?") != "" {
		return true
	}
	var first jepsen.Value
	for i, step := range slices.Collect(o.In.Items()) {
		var key jepsen.Value
		if parts := slices.Collect(step.Items()); len(parts) == 3 {
			key = parts[1]
		}
		if i > 0 && (key == "" || key != first) {
			return true
		}
		first = key
	}
	return false
}

// isFencing reports whether an error says that a producer was fenced. Clients record a keyword, an
// error code or the name of an exception.
func isFencing(err jepsen.Value) bool {
	name := strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(string(err)), "-", ""), "_", "")
	return strings.Contains(name, "producerfenced") || strings.Contains(name, "invalidproducerepoch")
}

// ranEveryStep reports whether each micro-op has a result, so that the commit may have been sent.
func ranEveryStep(o *op) bool {
	done := slices.Collect(o.Out.Items())
	for i, step := range slices.Collect(o.In.Items()) {
		if i >= len(done) || done[i] == step {
			return false
		}
	}
	return true
}

// reopenCommits changes failed commits that may have succeeded to info, and returns them. A client
// library retries a commit whose response was lost, and reports only the last error.
func reopenCommits(ops []*op) (reopened []*op) {
	recordsProgress := slices.ContainsFunc(ops, func(o *op) bool {
		return hasMicroOps(o) && !isOK(o) && o.Out.IsList() && o.Out != o.In
	})
	for _, o := range ops {
		if o.Type != histories.Fail || !hasMicroOps(o) || o.Error.Get("abort-ok?") == "true" {
			continue
		}
		tried := o.Error.Get("tried-commit?")
		if tried == "true" || tried == "" && isFencing(o.Error) && (!recordsProgress || ranEveryStep(o)) {
			o.Type, o.Return, reopened = histories.Info, jepsen.Never, append(reopened, o)
		}
	}
	return reopened
}

// committed reports whether an op was acknowledged, or is a transaction that a read proves committed.
func (l *logs) committed(o *op) bool { return isOK(o) || l.proofs[o] != nil }

// firstRead returns a write of a transaction that was read, or nil.
func (l *logs) firstRead(o *op) *write {
	for i := range l.writes[o] {
		if w := &l.writes[o][i]; len(w.places) > 0 && w.send == o {
			return w
		}
	}
	return nil
}

// resolveCommits treats an indeterminate transaction as committed from the first read of one of its
// messages. All its other messages must then be readable too.
func (l *logs) resolveCommits(ops, reopened []*op) {
	for _, o := range ops {
		if w := l.firstRead(o); w != nil && o.Type == histories.Info {
			l.proofs[o] = w.places[0].by
			o.Return = max(o.Call, l.proofs[o].Return)
			for _, w := range l.writes[o] {
				w.record.message.offset = w.offset
				l.claim(w.partition, w.record)
			}
		}
	}
	l.key = ""
	for _, o := range reopened {
		tried := o.Error.Get("tried-commit?") == "true"
		switch {
		case !l.committed(o):
		case tried && isFencing(o.Error.Get("body-error")), !tried && ranEveryStep(o):
			l.count(1, "fenced commits that took effect, treated as info because a retry may have been fenced "+
				"(Jepsen reports G1a): %d")
		case tried:
			l.undecided("%s read a message of %s, whose commit and abort both failed: this is an aborted read "+
				"unless the client had retried the commit", l.proofs[o], o)
		default:
			l.undecided("%s read a message of %s, whose producer was fenced at an unrecorded step: this is an "+
				"aborted read unless that step was the commit", l.proofs[o], o)
		}
	}
}

// atomicity checks each transaction as a whole. It needs the result of losses.
func (l *logs) atomicity(ops []*op) {
	for _, o := range ops {
		if len(l.writes[o]) == 0 {
			continue
		}
		l.count(1, map[histories.Type]string{
			histories.OK: "committed", histories.Fail: "aborted", histories.Info: "indeterminate",
		}[o.Type]+" transactions with sends: %d")
		l.ownReads(o)
		lost := slices.IndexFunc(l.writes[o], func(w write) bool { return w.lost })
		kept := slices.IndexFunc(l.writes[o], func(w write) bool { return !w.lost && len(w.places) > 0 })
		if lost >= 0 && kept >= 0 {
			gone, read := l.writes[o][lost], l.writes[o][kept]
			l.key = gone.key
			l.found(checker.TornTransaction, gone.value, []*op{o, read.places[0].by, gone.highest.by},
				"%s is lost, although %s read %s of key %s from the same transaction (%s)",
				gone.value, read.places[0].by, read.value, read.key, o)
		}
	}
	l.key = ""
}

// ownReads reports a transaction that polled a message that it had not committed yet.
func (l *logs) ownReads(o *op) {
	for _, b := range l.polled[o] {
		if i := slices.IndexFunc(b.records, func(r record) bool { return r.send == o }); i >= 0 && !b.resent {
			l.key = b.key
			l.found(checker.PrecommittedRead, b.records[i].value, []*op{o},
				"%s polled its own message %s before it committed", o, b.records[i].value)
			return
		}
	}
}

// unprocessed reports the messages that only aborted transactions polled, although a committed one
// polled a later offset. Jepsen counts them as lost writes.
func (l *logs) unprocessed(ops []*op) {
	processed, furthest := make(map[*message]bool), make(map[*partition]record)
	for _, o := range ops {
		for _, b := range l.polled[o] {
			for _, r := range b.records {
				processed[r.message] = processed[r.message] || o.Type != histories.Fail
				if isOK(o) && r.offset > furthest[b.partition].offset {
					furthest[b.partition] = r
				}
			}
		}
	}
	for _, p := range l.partitions {
		for _, m := range p.messages {
			if len(m.places) == 0 || processed[m] || m.send == nil || !l.committed(m.send) || p.exact || p.resent {
				continue
			}
			if read, last := m.places[0], furthest[p]; last.by != nil && read.offset < last.offset {
				l.key = p.key
				l.found(checker.SkippedMessage, m.value, []*op{m.send, read.by, last.by},
					"only aborted transactions polled %s at offset %d (%s), although %s went on to offset %d",
					m.value, read.offset, read.by, last.by, last.offset)
			}
		}
	}
	l.key = ""
}
