package models

// This file requires that a history looked at what it wrote. Without a later observation, a system
// that discards every write would pass.

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/histories/jepsen"
)

// keysPerUnreadKey is how many written keys a history needs for each one that is not read after a
// write. jepsen.independent has no final reads, so a fault or the time limit ends a few keys early.
// In Porcupine's kv/c01-ok.txt, 2 of 10 keys are not read.
const keysPerUnreadKey = 4

// location identifies what an op accesses: a key, or one register of a multi-register under that key.
type location struct{ key, register jepsen.Value }

// requireReadsAfterWrites makes the result inconclusive if too many keys have acknowledged writes,
// but no observation that began after one of them.
func (cs *checkState) requireReadsAfterWrites(ops []*op) {
	var written []location
	firstWrite, lastRead := make(map[location]*op), make(map[location]*op)
	record := func(o *op, loc location, writes, reads bool) {
		if writes && firstWrite[loc] == nil {
			written = append(written, loc)
		}
		if writes && (firstWrite[loc] == nil || o.Return < firstWrite[loc].Return) {
			firstWrite[loc] = o
		}
		if reads {
			lastRead[loc] = o // ops are in call order
		}
	}
	for _, o := range ops {
		switch {
		case !isOK(o):
		case o.F == "txn":
			for step := range o.Out.Items() {
				parts := slices.Collect(step.Items()) // parseAccesses has checked the shape
				record(o, location{o.Key, parts[1]}, isWriteStep(step), !isWriteStep(step))
			}
		default:
			record(o, location{key: o.Key}, isWrite(o.F), observesState(o))
		}
	}
	total := len(written)
	unread := slices.DeleteFunc(written, func(loc location) bool {
		return lastRead[loc] != nil && firstWrite[loc].Return < lastRead[loc].Call
	})
	const advice = "To check only the rest, use --allow not_read_yet"
	switch {
	case len(unread) == 0:
	case len(unread)*keysPerUnreadKey <= total:
		cs.res.Notes = append(cs.res.Notes, fmt.Sprintf("%d of %d written keys ended without a read after a write", len(unread), total))
	case total == 1:
		cs.addInconclusive("no successful read began after a write was acknowledged, such as %s. "+advice, firstWrite[unread[0]])
	default:
		cs.addInconclusive("for %d of %d written keys, no successful read began after a write was acknowledged, such as %s. "+advice,
			len(unread), total, firstWrite[unread[0]])
	}
}

// observesState reports whether an op's success says something about the state before it.
func observesState(o *op) bool {
	if o.F != "txn" {
		return isOK(o) && (!isWrite(o.F) || o.F == "cas")
	}
	isObservation := func(step jepsen.Value) bool { return !isWriteStep(step) }
	return isOK(o) && slices.ContainsFunc(slices.Collect(o.Out.Items()), isObservation)
}

func isWriteStep(step jepsen.Value) bool {
	return slices.Contains([]string{"write", "w"}, microOpFunc(step))
}
