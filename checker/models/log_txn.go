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

// write is a message that a transaction sent, with the offset that its completion or a poll states.
type write struct {
	*partition
	record
}

// hasMicroOps reports whether an op's value is a list of sends and polls.
func hasMicroOps(o *op) bool { return o.F == "send" || o.F == "poll" || o.F == "txn" }

// hasMicroOp reports whether an op has a micro-op with the function f.
func hasMicroOp(o *op, f string) bool {
	for step := range o.In.Items() {
		if microOpFunc(step) == f {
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

// markAmbiguousCommits changes failed commits that may have succeeded to info, and returns them. A
// client library retries a commit whose response was lost, and reports only the last error.
func markAmbiguousCommits(ops []*op) (ambiguous []*op) {
	recordsProgress := slices.ContainsFunc(ops, func(o *op) bool {
		return hasMicroOps(o) && !isOK(o) && o.Out.IsList() && o.Out != o.In
	})
	for _, o := range ops {
		if o.Type != histories.Fail || !hasMicroOps(o) || o.Error.Get("abort-ok?") == "true" {
			continue
		}
		tried := o.Error.Get("tried-commit?")
		if tried == "true" || tried == "" && isFencing(o.Error) && (!recordsProgress || ranEveryStep(o)) {
			o.Type, o.Return, ambiguous = histories.Info, jepsen.Never, append(ambiguous, o)
		}
	}
	return ambiguous
}

// isCommitted reports whether an op was acknowledged, or is a transaction that a read proves
// committed.
func (l *logCheck) isCommitted(o *op) bool { return isOK(o) || l.proofs[o] != nil }

// resolveCommits treats an indeterminate transaction as committed from the first read of one of its
// messages. All its other messages must then be readable too.
func (l *logCheck) resolveCommits(ops, ambiguous []*op) {
	for _, o := range ops {
		wasRead := func(w write) bool { return len(w.reads) > 0 && w.send == o }
		if i := slices.IndexFunc(l.writes[o], wasRead); i >= 0 && o.Type == histories.Info {
			l.proofs[o] = l.writes[o][i].reads[0].by
			o.Return = max(o.Call, l.proofs[o].Return)
			for _, w := range l.writes[o] {
				w.message.offset = w.offset
				l.claimOffset(w.partition, w.record)
			}
		}
	}
	l.key = ""
	for _, o := range ambiguous {
		tried := o.Error.Get("tried-commit?") == "true"
		switch {
		case !l.isCommitted(o):
		case tried && isFencing(o.Error.Get("body-error")), !tried && ranEveryStep(o):
			l.countNote("fenced commits that took effect, treated as info because a retry may have been fenced " +
				"(Jepsen reports G1a): %d")
		case tried:
			l.addInconclusive("%s read a message of %s, whose commit and abort both failed: this is an aborted read "+
				"unless the client had retried the commit", l.proofs[o], o)
		default:
			l.addInconclusive("%s read a message of %s, whose producer was fenced at an unrecorded step: this is an "+
				"aborted read unless that step was the commit", l.proofs[o], o)
		}
	}
}

// checkAtomicity checks that no transaction is torn or reads its own writes. It must run after
// checkLosses.
func (l *logCheck) checkAtomicity(ops []*op) {
	for _, o := range ops {
		if len(l.writes[o]) == 0 {
			continue
		}
		l.countNote(map[histories.Type]string{
			histories.OK: "committed", histories.Fail: "aborted", histories.Info: "indeterminate",
		}[o.Type] + " transactions with sends: %d")
		l.checkOwnReads(o)
		lost := slices.IndexFunc(l.writes[o], func(w write) bool { return w.lost })
		kept := slices.IndexFunc(l.writes[o], func(w write) bool { return !w.lost && len(w.reads) > 0 })
		if lost >= 0 && kept >= 0 {
			missing, read := l.writes[o][lost], l.writes[o][kept]
			l.key = missing.key
			l.report(checker.TornTransaction, missing.value, []*op{o, read.reads[0].by, missing.highest.by},
				"%s is lost, although %s read %s of key %s from the same transaction (%s)",
				missing.value, read.reads[0].by, read.value, read.key, o)
		}
	}
	l.key = ""
}

// checkOwnReads reports a transaction that polled a message that it had not committed yet.
func (l *logCheck) checkOwnReads(o *op) {
	for _, b := range l.polled[o] {
		if i := slices.IndexFunc(b.records, func(r record) bool { return r.send == o }); i >= 0 && !b.sentTwice {
			l.key = b.key
			l.report(checker.PrecommittedRead, b.records[i].value, []*op{o},
				"%s polled its own message %s before it committed", o, b.records[i].value)
			return
		}
	}
}

// checkUnprocessed reports the messages that only aborted transactions polled, although a committed
// one polled a later offset. Jepsen counts them as lost writes.
func (l *logCheck) checkUnprocessed(ops []*op) {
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
			if len(m.reads) == 0 || processed[m] || m.send == nil || !l.isCommitted(m.send) || p.hasFetchOffsets || p.sentTwice {
				continue
			}
			if read, last := m.reads[0], furthest[p]; last.by != nil && read.offset < last.offset {
				l.key = p.key
				l.report(checker.SkippedMessage, m.value, []*op{m.send, read.by, last.by},
					"only aborted transactions polled %s at offset %d (%s), although %s went on to offset %d",
					m.value, read.offset, read.by, last.by, last.offset)
			}
		}
	}
	l.key = ""
}
