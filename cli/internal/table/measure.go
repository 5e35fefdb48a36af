package table

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

const (
	// baselineWindow is the period before the first injection in which normal latency is measured.
	baselineWindow = int64(5 * time.Second)
	// availabilityWindow is the period at the end of a fault in which availability is measured.
	availabilityWindow = int64(3 * time.Second)
)

// ack is an acknowledged send. Times are in ns.
type ack struct {
	at, latency int64
	node        string
}

// collectAcks returns the acknowledged sends of a run in time order.
func collectAcks(run *recorded.Run) (acks []ack) {
	for inv, done := range run.Pairs() {
		if inv.F == histories.Send && done != nil && done.Type == histories.OK {
			acks = append(acks, ack{done.Time, done.Time - inv.Time, done.Node})
		}
	}
	return acks
}

// measureThroughput measures a run at full load. It ignores the first half, in which a JVM is still
// warming up.
func measureThroughput(run *recorded.Run) (Service, Figures, error) {
	acks := collectAcks(run)
	if len(acks) == 0 {
		return NotMeasured, Figures{}, errors.New("nothing was acknowledged")
	}
	half := (run.LoadTo - acks[0].at) / 2
	acks = slices.DeleteFunc(acks, func(a ack) bool { return a.at < run.LoadTo-half || a.at >= run.LoadTo })
	if len(acks) == 0 {
		return NotMeasured, Figures{}, errors.New("nothing was acknowledged in the second half of the load")
	}
	return ServesOn, Figures{CalmUS: medianLatency(acks), PerSecond: int64(len(acks)) * int64(time.Second) / half}, nil
}

// measureSlowDisks measures the latency before and during the fault of a row that counts copies.
func measureSlowDisks(run *recorded.Run) (Service, Figures, error) {
	_, from, to, err := faultTimes(run)
	if err != nil {
		return NotMeasured, Figures{}, err
	}
	var before, during []ack
	for _, a := range collectAcks(run) {
		if sent := a.at - a.latency; from <= sent && sent < to {
			during = append(during, a)
		} else if a.at < from {
			before = append(before, a)
		}
	}
	if len(during) == 0 {
		return NotMeasured, Figures{}, errors.New("no send during the fault was acknowledged")
	}
	return ServesOn, Figures{CalmUS: medianLatency(before), FaultUS: medianLatency(during)}, nil
}

// measureFault measures how a run's last fault injection affected writes. It returns the
// availability class (Service), such as FailsOver, and the latencies and outage times (Figures).
func measureFault(run *recorded.Run) (Service, Figures, error) {
	first, from, to, err := faultTimes(run)
	if err != nil {
		return NotMeasured, Figures{}, err
	}
	acks := collectAcks(run)
	within := func(from, to int64) []ack {
		return slices.DeleteFunc(slices.Clone(acks), func(a ack) bool { return a.at < from || a.at >= to })
	}
	beforeFault, endOfFault := within(first-baselineWindow, first), within(to-availabilityWindow, to)
	if len(beforeFault) == 0 {
		return NotMeasured, Figures{}, errors.New("nothing was acknowledged before the fault")
	}
	f := Figures{CalmUS: medianLatency(beforeFault), FaultUS: medianLatency(endOfFault)}
	last := first
	for _, a := range append(within(first, to), ack{at: to}) {
		f.PauseMS, last = max(f.PauseMS, (a.at-last)/1e6), a.at
	}
	before := within(0, from)
	fromOtherNode := func(a ack) bool { return a.node != before[len(before)-1].node }
	switch {
	case slices.ContainsFunc(endOfFault, fromOtherNode):
		during := within(from, to)
		f.FailoverMS = (during[slices.IndexFunc(during, fromOtherNode)].at - from) / 1e6
		return FailsOver, f, nil
	case len(endOfFault) > 0:
		return ServesOn, f, nil
	case acks[len(acks)-1].at >= to: // the harness sends more messages after the recovery
		return Stops, f, nil
	}
	return StaysDown, f, nil
}

// faultTimes returns the start of the first injection, and the interval in which the last one was
// active under load, in ns.
func faultTimes(run *recorded.Run) (first, from, to int64, err error) {
	injections := run.Events.Strikes
	if len(injections) == 0 {
		return 0, 0, 0, errors.New("no fault was injected")
	}
	for i := range injections {
		// A slow disk delays nothing in a system that does not flush.
		if s := &injections[i]; s.Missed || !s.Felt() && !s.Has(histories.DelaysDisk) {
			return 0, 0, 0, fmt.Errorf("fault %s had no effect: %s", s.Fault, s.Effect+s.Err)
		}
	}
	last := &injections[len(injections)-1]
	from, to = last.From, last.To
	if last.Apart != nil { // exclude the time that nodes take to start
		from, to = last.Apart.From, last.Apart.To
	}
	if run.LoadTo < to-availabilityWindow/2 || to-from < availabilityWindow {
		return 0, 0, 0, fmt.Errorf("fault %s was injected too late: the machine is too busy", last.Fault)
	}
	return injections[0].From, from, to, nil
}

// medianLatency returns the median latency in µs; 0 without an acknowledgement.
func medianLatency(acks []ack) int64 {
	if len(acks) == 0 {
		return 0
	}
	byLatency := slices.SortedFunc(slices.Values(acks), func(a, b ack) int { return cmp.Compare(a.latency, b.latency) })
	return byLatency[len(acks)/2].latency / 1e3
}
