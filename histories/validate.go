package histories

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// ErrInvalid is wrapped by every validation error. See Validator for the rules.
var ErrInvalid = errors.New("not a valid history")

// Validator checks ops one by one. A valid history follows these rules:
//
//   - indexes count from 0 without a gap, and time is not negative and never goes backwards;
//   - a client process has at most one pending operation. Its completion has the same function and
//     partition as its invocation, and the same values (a send) or position (a read);
//   - the partition of a client's operation is not negative;
//   - a process is not used after info, because its last operation may still be running;
//   - only a send or a dequeue has an acknowledgement level, which must be a known one;
//   - a completion has the transaction and isolation level of its invocation. A commit or abort names
//     its transaction, and an initialization its producer;
//   - a nemesis op has the type info, and no completion;
//   - only a nemesis op has an event. Its Harm, Traits and Outcome are known, its injection number
//     is from 0 to 1<<31-1, and no replica's offsets exceed its log end offset.
//
// The zero value is ready to use. It is not safe for concurrent use.
type Validator struct {
	nextIndex int64
	lastTime  int64
	procs     map[int]procState
	// retired is a sparse bitmap, in 64-bit words, of the processes that completed with info after
	// procs had reached maxProcs.
	retired map[int]uint64
}

// maxProcs is the size of Validator.procs at which newly retired processes move to the bitmap.
const maxProcs = 1 << 14

// procState is the state of a process (a logical client) and its pending operation. A process is
// retired after an indeterminate (Info) completion. The zero value is idle.
type procState struct {
	open    bool
	retired bool
	f       string
	part    int32
	value   int64
	from    int64
	msgs    []Message // the values of a batch send

	txn           int64
	readCommitted bool
}

// Add checks the next op. After an error the validator's state is as before, so the op can be
// dropped.
func (v *Validator) Add(op *Op) error {
	switch {
	case op.Index != v.nextIndex:
		return invalidf("op %d where op %d is expected", op.Index, v.nextIndex)
	case op.Time < 0:
		return invalidf("op %d has the negative time %d", op.Index, op.Time)
	case op.Time < v.lastTime:
		return invalidf("op %d: time goes backwards, from %d to %d", op.Index, v.lastTime, op.Time)
	case op.F == "":
		return invalidf("op %d has no function", op.Index)
	}
	deferredAck := op.F == Dequeue && (op.Holds() || op.Abandons())
	if op.Acks != "" && !deferredAck &&
		(op.F != Send || !slices.Contains([]string{AcksAll, AcksLeader, AcksNone, AcksAlone}, op.Acks)) {
		return invalidf("op %d: a %s with acks %q (want all, 1, 0 or alone on a send, or hold or abandon on a dequeue)",
			op.Index, op.F, op.Acks)
	}
	if err := checkEvent(op); err != nil {
		return err
	}
	if err := checkTxn(op); err != nil {
		return err
	}
	if err := v.advanceProcess(op); err != nil {
		return err
	}
	v.nextIndex++
	v.lastTime = op.Time
	return nil
}

// checkEvent validates op.Event. A Recorder writes every op that passes, so it must reject
// everything that the decoder rejects.
func checkEvent(op *Op) error {
	e := op.Event
	switch {
	case e == nil:
		return nil
	case op.Process != NemesisProcess:
		return invalidf("op %d of process %d has an event, which only nemesis ops may have", op.Index, op.Process)
	case e.Harm != "" && !e.Harm.Known():
		return invalidf("op %d: unknown harm %q (want one of %q)", op.Index, e.Harm, knownHarms)
	case !e.Traits.Known():
		return invalidf("op %d: unknown traits %#x", op.Index, uint32(e.Traits))
	case e.Outcome != "" && !slices.Contains(knownOutcomes[:], e.Outcome):
		return invalidf("op %d: unknown outcome %q (want one of %q)", op.Index, e.Outcome, knownOutcomes)
	case e.Strike < 0 || e.Strike > math.MaxInt32:
		return invalidf("op %d: strike %d out of range", op.Index, e.Strike)
	}
	if err := e.checkEvidence(); err != nil {
		return invalidf("op %d: %v", op.Index, err)
	}
	for i := range e.Held {
		if err := e.Held[i].validate(); err != nil {
			return invalidf("op %d: %v", op.Index, err)
		}
	}
	return nil
}

// advanceProcess checks op against the state of its process, and updates that state.
func (v *Validator) advanceProcess(op *Op) error {
	if op.Process == NemesisProcess {
		if op.Type != Info {
			return invalidf("op %d of the nemesis is %q, not info", op.Index, op.Type)
		}
		return nil
	}
	p := v.procs[op.Process]
	switch {
	case op.Process < 0:
		return invalidf("op %d has the negative process %d", op.Index, op.Process)
	case op.Part < 0:
		return invalidf("op %d has the negative partition %d", op.Index, op.Part)
	case p.retired, v.retired[op.Process/64]&(1<<(op.Process%64)) != 0:
		return invalidf("op %d: process %d is reused after an indeterminate (info) operation", op.Index, op.Process)
	case op.Type == Invoke && p.open:
		return invalidf("op %d: process %d invokes %s while its %s is pending", op.Index, op.Process, op.F, p.f)
	case op.Type == Invoke:
		p = procState{
			open:          true,
			f:             op.F,
			part:          op.Part,
			value:         op.Value,
			from:          op.From,
			txn:           op.Txn,
			readCommitted: op.ReadCommitted,
		}
		if op.F == Send {
			p.msgs = op.Msgs
		}
	case !op.Type.Completion():
		return invalidf("op %d has no type", op.Index)
	case !p.open:
		return invalidf("op %d: process %d completes a %s that it did not invoke", op.Index, op.Process, op.F)
	case op.F != p.f:
		return invalidf("op %d: process %d completes a %s while its %s is pending", op.Index, op.Process, op.F, p.f)
	case op.Part != p.part:
		return invalidf("op %d: process %d completes partition %d, but invoked partition %d",
			op.Index, op.Process, op.Part, p.part)
	default:
		if err := p.checkCompletion(op); err != nil {
			return err
		}
		p = procState{retired: op.Type == Info}
	}
	v.setProcState(op.Process, p)
	return nil
}

func (v *Validator) setProcState(process int, p procState) {
	if v.procs == nil {
		v.procs = make(map[int]procState)
	}
	if !p.retired || len(v.procs) < maxProcs {
		v.procs[process] = p
		return
	}
	if v.retired == nil {
		v.retired = make(map[int]uint64)
	}
	delete(v.procs, process)
	v.retired[process/64] |= 1 << (process % 64)
}

// checkCompletion checks that a completion matches the pending invocation.
func (p *procState) checkCompletion(op *Op) error {
	switch {
	case op.Txn != p.txn:
		return invalidf("op %d: process %d completes a %s in transaction %d, but invoked it in transaction %d",
			op.Index, op.Process, op.F, op.Txn, p.txn)
	case op.ReadCommitted != p.readCommitted:
		return invalidf("op %d: process %d completes a %s at another isolation level than it invoked", op.Index, op.Process, op.F)
	case op.F != Send && op.From != p.from && op.From != Unset:
		return invalidf("op %d: process %d completes a %s from %d, but invoked one from %d",
			op.Index, op.Process, op.F, op.From, p.from)
	case op.F != Send:
		return nil
	case op.Value != p.value:
		return invalidf("op %d: process %d completes a send of %d, but invoked one of %d",
			op.Index, op.Process, op.Value, p.value)
	case len(op.Msgs) != len(p.msgs):
		return invalidf("op %d: process %d completes a batch of %d, but invoked one of %d",
			op.Index, op.Process, len(op.Msgs), len(p.msgs))
	}
	for i := range op.Msgs {
		if op.Msgs[i].Value != p.msgs[i].Value {
			return invalidf("op %d: process %d completes a batch with %d, but invoked it with %d",
				op.Index, op.Process, op.Msgs[i].Value, p.msgs[i].Value)
		}
	}
	return nil
}

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Validate checks all of h. Operations that never completed are legal.
func Validate(h Reader) error {
	var v Validator
	for op := range h.Ops() {
		if err := v.Add(op); err != nil {
			return err
		}
	}
	return nil
}
