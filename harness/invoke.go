package harness

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/assay-project/assay/histories"
)

// functionsByName returns the operation types (Jepsen's :f) that a workload declares, by name.
func functionsByName(w Workload) (map[string]Function, error) {
	all := make(map[string]Function)
	for _, f := range w.Functions() {
		if _, duplicate := all[f.Name]; duplicate || f.Name == "" {
			return nil, fmt.Errorf("the workload %s declares the function %q twice, or without a name", w.Name(), f.Name)
		}
		all[f.Name] = f
	}
	return all, nil
}

// undeclaredFunctionError returns the error for an op whose function the workload does not declare.
func undeclaredFunctionError(w Workload, f string) error {
	return fmt.Errorf("the workload %s generated an op %q, which is not among its Functions", w.Name(), f)
}

// invoke executes an op whose invocation is already recorded, and returns its unrecorded
// completion. If the client panics, the completion is info, even for a read. A panic or a response
// that cannot be recorded is returned as a harness error.
func invoke(ctx context.Context, c Client, f Function, op histories.Op) (done histories.Op, harnessErr error) {
	defer func() {
		if p := recover(); p != nil {
			done = op
			done.Type, done.Code, done.Err = histories.Info, histories.CodeOther, fmt.Sprintf("the client panicked: %v", p)
			harnessErr = fmt.Errorf("the client of process %d panicked: %v\n%s", op.Process, p, debug.Stack())
		}
	}()
	req := op
	req.Msgs = slices.Clone(op.Msgs) // the history owns op.Msgs
	req.Member, req.Transactor = op.Member.Clone(), op.Transactor.Clone()
	resp, err := c.Invoke(ctx, req)
	done, harnessErr = f.buildCompletion(op, resp, f.classify(err))
	if err != nil {
		done.Err, done.Code = err.Error(), CodeOf(err)
	}
	return done, harnessErr
}

// classify maps an op's error to a completion type. An indeterminate outcome is info, except for a
// read-only op, which has no side effects and so counts as fail.
func (f Function) classify(err error) histories.Type {
	switch {
	case err == nil:
		return histories.OK
	case f.ReadOnly, errors.Is(err, ErrNotApplied) && !errors.Is(err, ErrWeak):
		return histories.Fail
	case errors.Is(err, ErrWeak):
		return histories.Weak
	}
	return histories.Info
}

// buildCompletion copies the result fields that f.Answer selects from resp into the completion of
// op. Only ok and weak (stored, but not replicated or flushed as requested) completions get all
// results. The others keep just the node, the timestamp, the requested acks, the sequence number of
// a rejected send, and the state of a group member or transactional producer.
func (f Function) buildCompletion(op, resp histories.Op, t histories.Type) (histories.Op, error) {
	done := op
	done.Type = t
	if resp.Node != "" {
		done.Node = resp.Node
	}
	if f.Answer&FieldStamp != 0 && resp.Stamp != 0 {
		done.Stamp = resp.Stamp
	}
	if f.Answer&FieldAcks != 0 {
		done.Acks = resp.Acks
	}
	if f.Answer&FieldSeq != 0 && t != histories.Info {
		done.Seq = resp.Seq
	}
	if op.Member != nil && resp.Member != nil {
		done.Member = resp.Member
	}
	if op.Transactor != nil && resp.Transactor != nil {
		done.Transactor = resp.Transactor
	}
	if t != histories.OK && t != histories.Weak {
		return done, nil
	}
	if resp.Part != op.Part || resp.From != op.From {
		return done, fmt.Errorf("the client of process %d completed a %s of partition %d from %d with partition %d from %d "+
			"(want the requested partition and position)", op.Process, f.Name, op.Part, op.From, resp.Part, resp.From)
	}
	switch {
	case f.Answer&FieldValue == 0 && resp.Value != op.Value:
		return done, f.undeclaredFieldError(op.Process, "Value")
	case f.Answer&FieldOffset == 0 && resp.Offset != op.Offset:
		return done, f.undeclaredFieldError(op.Process, "Offset")
	case f.Answer&FieldHW == 0 && resp.HW != op.HW:
		return done, f.undeclaredFieldError(op.Process, "HW")
	}
	done.Value, done.Offset, done.HW = resp.Value, resp.Offset, resp.HW
	done.Excerpts = resp.Excerpts
	if f.Answer&FieldHW != 0 {
		done.LSO, done.Next = resp.LSO, resp.Next
	}
	if f.Answer&FieldStart != 0 {
		done.Start = resp.Start
	}
	if f.Answer&FieldMsgs == 0 && !slices.Equal(resp.Msgs, op.Msgs) {
		return done, f.undeclaredFieldError(op.Process, "Msgs")
	}
	if f.Answer&FieldMsgs != 0 {
		done.Msgs = resp.Msgs
	}
	return done, nil
}

func (f Function) undeclaredFieldError(process int, field string) error {
	return fmt.Errorf("the client of process %d completed a %s with a changed %s, which this function does not record: "+
		"add it to the Answer of the workload's Function", process, f.Name, field)
}
