package queue_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/workloads/queue"
)

const sec = time.Second

// rulings checks a history of one node. It returns entries such as "duplicate allowed".
func rulings(t *testing.T, p contract.Promise, build func(builder)) (all []string) {
	t.Helper()
	h := histtest.New()
	h.Did(histories.NewGroupNote(0, "n1"))
	build(h)
	p.SingleNode = true
	j := judge.Judge(t.Context(), judge.Input{History: h.History(), Rules: queue.Judging, Promise: p, NoScans: true})
	for _, a := range j.Anomalies {
		status := "forbidden"
		if a.Doubtful {
			status = "unspecified"
		} else if a.Permitted {
			status = "allowed"
		}
		all = append(all, fmt.Sprint(a.Count, " ", a.Class, " ", status))
	}
	return all
}

// scenario is a history and the rulings on its anomalies.
type scenario struct {
	guarantee contract.Promise
	build     func(builder)
	want      []string
}

func runScenarios(t *testing.T, all map[string]scenario) {
	t.Helper()
	for name, s := range all {
		require.Equal(t, s.want, rulings(t, s.guarantee, s.build), name)
	}
}

func now(h builder) time.Duration { return time.Duration(h.History()[h.Len()-1].Time) }

// stop records a fault that stops n1 for a second. The node is ready a second after its restart, and
// whileStarting, which may be nil, adds the ops in between.
func stop(h builder, harm histories.Harm, traits histories.Traits, whileStarting func()) {
	from, number := now(h)+sec, h.Len()
	h.At(from).Did(histories.NewInject("stop", histories.Event{Strike: number, Harm: harm, Traits: traits}, "n1"))
	if h.At(from + sec + time.Millisecond); whileStarting != nil {
		whileStarting()
	}
	heal := histories.NewHeal("stop", number, "n1")
	heal.Effect, heal.Event.Outcome = "done", histories.OutcomeEffective
	heal.Event.Apart = &histories.Apart{From: int64(from), To: int64(from + sec)}
	h.At(from + 2*sec).Did(heal)
}

func losePower(h builder) { stop(h, histories.HarmUnsynced, histories.Crashes, nil) }
func kill(h builder)      { stop(h, histories.HarmNone, histories.Crashes, nil) }
func restart(h builder)   { stop(h, histories.HarmNone, histories.Restarts|histories.StopsCleanly, nil) }

func enqueue(h builder, values ...int64) {
	for _, v := range values {
		h.Enqueue(1, v).Done()
	}
}

func deliver(h builder, process int, values ...int64) {
	for _, v := range values {
		h.Dequeue(process).Got(v)
	}
}

// deliverWeakly records a delivery without a confirmed removal.
func deliverWeakly(h builder, process int, value int64, code histories.Code) {
	deliver(h, process, value)
	op := &h.History()[h.Len()-1]
	op.Type, op.Code = histories.Weak, code
}

func whileOffline(h builder, during func()) {
	h.Did(histories.NewNote(histories.NoteConsumersOffline))
	during()
	h.At(now(h) + time.Millisecond).Did(histories.NewNote(histories.NoteConsumersOnline))
}

func cached(q contract.Queue) contract.Promise {
	return contract.Promise{Permitted: contract.OneCopy(contract.Cached), Queue: q}
}

func TestCrashExcusesOnlyWhatItCanLose(t *testing.T) {
	plain, subscribed := cached(contract.Queue{}), cached(contract.Queue{Subscribes: true, SingleConsumer: true})
	buffered := plain
	buffered.Buffered = true
	lostIn := func(fault func(builder)) func(builder) {
		return func(h builder) { enqueue(h, 7); fault(h); drain(h) }
	}
	abandon := func(h builder) { deliverWeakly(h.At(now(h)+5*sec), 2, 7, histories.CodeAbandoned) }
	resubscribe := func(h builder) { enqueue(h, 8); deliver(h, 2, 8) }
	allowed, forbidden := []string{"1 lost-write allowed"}, []string{"1 lost-write forbidden"}
	runScenarios(t, map[string]scenario{
		"abandoned after the power loss": {plain, lostIn(func(h builder) { losePower(h); abandon(h) }), forbidden},
		"abandoned after an indeterminate dequeue has ended": {plain, func(h builder) {
			h.Dequeue(3).Info()
			kill(h)
			lostIn(func(h builder) { losePower(h); abandon(h) })(h)
		}, forbidden},
		"abandoned before it":              {plain, lostIn(func(h builder) { abandon(h); losePower(h) }), allowed},
		"abandoned by a new subscription":  {subscribed, lostIn(func(h builder) { losePower(h); resubscribe(h); h.Dequeue(2).Fail(); abandon(h) }), forbidden},
		"prefetched before the power loss": {subscribed, lostIn(func(h builder) { resubscribe(h); losePower(h); abandon(h) }), allowed},
		"sent before the power loss":       {plain, lostIn(losePower), allowed},
		"sent after the restart":           {plain, func(h builder) { losePower(h); enqueue(h, 7); drain(h) }, forbidden},
		"sent before the node was seen to be ready": {plain, func(h builder) {
			stop(h, histories.HarmUnsynced, histories.Crashes, func() { enqueue(h, 7) })
			drain(h)
		}, forbidden},
		"cached, and killed":              {plain, lostIn(kill), forbidden},
		"buffered, and killed":            {buffered, lostIn(kill), allowed},
		"buffered, and shut down":         {buffered, lostIn(restart), forbidden},
		"buffered, and sent after a kill": {buffered, func(h builder) { kill(h); enqueue(h, 7); restart(h); drain(h) }, forbidden},
		"sent before the consumer subscribed again": {subscribed, func(h builder) {
			losePower(h)
			enqueue(h, 7, 8)
			deliver(h, 2, 8)
			drain(h)
		}, allowed},
		"sent to a session that survived": {subscribed, func(h builder) {
			whileOffline(h, func() { enqueue(h, 6); losePower(h); enqueue(h, 7) })
			drain(h, 6)
		}, forbidden},
		"an old connection's buffer shows no session": {subscribed, func(h builder) {
			deliver(h, 2, histories.Unset)
			enqueue(h, 6)
			losePower(h)
			enqueue(h, 7)
			deliver(h, 2, 6)
			drain(h)
		}, allowed},
		"a shared queue needs no subscription": {cached(contract.Queue{Subscribes: true}), func(h builder) {
			losePower(h)
			enqueue(h, 7, 8)
			deliver(h, 2, 8)
			drain(h)
		}, forbidden},
		"sent after a message that reached the new subscription": {subscribed, func(h builder) {
			losePower(h)
			enqueue(h, 8, 7)
			deliver(h, 2, 8)
			drain(h)
		}, forbidden},
		"sent long after the consumer returned": {subscribed, func(h builder) {
			losePower(h)
			deliver(h, 2, histories.Unset)
			enqueue(h.At(now(h)+3*sec), 7)
			drain(h)
		}, forbidden},
		"an indeterminate dequeue may take a later message": {plain, func(h builder) { h.Dequeue(2).Info(); enqueue(h, 7); drain(h) }, nil},
		"but not across a restart":                          {plain, func(h builder) { h.Dequeue(2).Info(); kill(h); enqueue(h, 7); drain(h) }, forbidden},
	})
}

func TestCrashThatMayLoseAMessageMayUndoItsRemoval(t *testing.T) {
	plain, flushed := cached(contract.Queue{}), contract.Promise{Permitted: contract.OneCopy(contract.Flushed)}
	undoneBy := func(fault func(builder), again ...int64) func(builder) {
		return func(h builder) { enqueue(h, 7); deliver(h, 2, 7); fault(h); drain(h, again...) }
	}
	buffered := func(h builder) {
		deliver(h, 3, histories.Unset)
		enqueue(h, 7)
		deliver(h, 2, 7)
		deliverWeakly(h, 3, 7, "")
		drain(h)
	}
	pushed := contract.Promise{Permitted: flushed.Permitted, Queue: contract.Queue{Subscribes: true}}
	// rejectedAfter delivers a removed message to process 4, whose acknowledgement fails.
	rejectedAfter := func(disconnect func(builder)) func(builder) {
		return func(h builder) {
			deliver(h, 4, histories.Unset)
			enqueue(h, 7)
			deliver(h, 2, 7)
			disconnect(h)
			deliverWeakly(h, 4, 7, "")
			drain(h)
		}
	}
	// prefetched has process 3 confirm 7 while process 2 holds 6.
	prefetched := func(second int) func(builder) {
		return func(h builder) {
			enqueue(h, 6, 7)
			slow := h.Dequeue(2)
			deliver(h.At(2*sec), 3, 7)
			slow.Got(6)
			deliver(h, second, 7)
			drain(h)
		}
	}
	timesOut := func(after time.Duration) contract.Promise {
		return cached(contract.Queue{Subscribes: true, Redelivery: after})
	}
	held := func(h builder) {
		enqueue(h, 7)
		slow := h.Dequeue(2)
		deliver(h.At(2*sec), 3, 7)
		slow.Got(7)
		drain(h)
	}
	allowed, forbidden := []string{"1 duplicate allowed"}, []string{"1 duplicate forbidden"}
	runScenarios(t, map[string]scenario{
		"cached":                          {plain, undoneBy(losePower, 7), allowed},
		"flushed":                         {flushed, undoneBy(losePower, 7), forbidden},
		"cached, and killed":              {plain, undoneBy(kill, 7), forbidden},
		"undone twice by one":             {plain, undoneBy(losePower, 7, 7), slices.Concat(forbidden, allowed)},
		"removed after the crash":         {plain, func(h builder) { enqueue(h, 7); losePower(h); drain(h, 7, 7) }, forbidden},
		"repeated before it":              {plain, func(h builder) { enqueue(h, 7); deliver(h, 2, 7, 7); losePower(h); drain(h) }, forbidden},
		"fetched after a removal":         {plain, buffered, forbidden},
		"pushed before a removal":         {cached(contract.Queue{Subscribes: true}), buffered, nil},
		"pushed to a new process":         {pushed, func(h builder) { enqueue(h, 7); deliver(h, 2, 7); kill(h); deliverWeakly(h, 3, 7, ""); drain(h) }, forbidden},
		"pushed to a new connection":      {pushed, rejectedAfter(func(h builder) { kill(h); h.Dequeue(4).Fail() }), forbidden},
		"pushed after an absence":         {pushed, rejectedAfter(func(h builder) { whileOffline(h, func() { kill(h) }) }), forbidden},
		"buffered across a crash":         {pushed, rejectedAfter(kill), nil},
		"prefetched beyond the timeout":   {timesOut(sec), prefetched(2), nil},
		"prefetched within the timeout":   {timesOut(5 * sec), prefetched(2), forbidden},
		"timed out, but subscribed later": {timesOut(sec), prefetched(4), forbidden},
		"held without a timeout":          {plain, held, forbidden},
		"it waited for offline consumers": {timesOut(sec), func(h builder) {
			whileOffline(h, func() { enqueue(h, 7); enqueue(h.At(5*sec), 8) })
			deliver(h, 2, 7, 7)
			drain(h, 8)
		}, forbidden},
		"held beyond the timeout": {cached(contract.Queue{Redelivery: sec}), held, nil},
		"held within the timeout": {cached(contract.Queue{Redelivery: 5 * sec}), held, forbidden},
	})
}

func TestDuplicateThatATimeoutMayExplainSaysSo(t *testing.T) {
	for wait, suggestsTimeout := range map[time.Duration]bool{sec / 2: false, 2 * sec: true} {
		h := histtest.New()
		deliver(h, 2, histories.Unset)
		enqueue(h, 7)
		deliver(h.At(wait), 2, 7, 7)
		drain(h)
		j := judge.Judge(t.Context(), judge.Input{History: h.History(), Rules: queue.Judging, Promise: cached(contract.Queue{Subscribes: true})})
		require.Len(t, j.Anomalies, 1)
		require.Equal(t, suggestsTimeout, strings.Contains(j.Anomalies[0].Explanation, "must declare its redelivery timeout"), wait)
	}
}

func TestMessageIsNotLostWhileItMayBeRedelivered(t *testing.T) {
	for _, c := range []struct {
		timeout, emptyFor time.Duration
		failsLate         bool
		want              checker.Verdict
	}{
		{0, 9 * sec, false, checker.Invalid},
		{60 * sec, 60 * sec, false, checker.Unknown},
		{60 * sec, 64 * sec, false, checker.Invalid},
		{60 * sec, 64 * sec, true, checker.Unknown},
	} {
		h := histtest.New()
		enqueue(h, 7)
		deliverWeakly(h, 2, 7, histories.CodeAbandoned)
		h.Recovered("")
		deliver(h, 9, histories.Unset)
		if c.failsLate {
			h.At(10 * sec).Dequeue(9).Fail()
			deliver(h, 9, histories.Unset)
		}
		deliver(h.At(c.emptyFor), 9, histories.Unset)
		j := judge.Judge(t.Context(), judge.Input{History: h.History(), Rules: queue.Judging, Promise: cached(contract.Queue{Redelivery: c.timeout})})
		require.Equal(t, c.want, j.Report.Results[0].Result.Verdict, "%+v", c)
		require.Equal(t, checker.Unchecked, j.Linearizability.Result, "nothing guarantees or checks it")
		require.False(t, j.Linearizability.Guaranteed)
	}
}

func TestMessageIsNotLostWhileADeadConnectionMayHoldIt(t *testing.T) {
	for cut, want := range map[time.Duration]checker.Verdict{2 * sec: checker.Invalid, 30 * sec: checker.Unknown} {
		res := check(t, func(h builder) {
			enqueue(h, 7)
			h.At(sec).Did(histories.NewInject("partition", histories.Event{Strike: 1, Traits: histories.CutsClients}, "n1"))
			h.Dequeue(2).Fail()
			h.At(sec + cut).Did(histories.NewHeal("partition", 1, "n1"))
			h.Recovered("")
			deliver(h, 9, histories.Unset)
			deliver(h.At(now(h)+9*sec), 9, histories.Unset)
		})
		require.Equal(t, want, res.Verdict, "a cut of %v", cut)
		require.Equal(t, want == checker.Invalid, len(res.Anomalies) > 0)
	}
}

func TestBacklogKeepsItsOrderAcrossARestart(t *testing.T) {
	pushed := cached(contract.Queue{FIFO: true, Subscribes: true, Redelivery: time.Minute})
	// backlog sends the messages 1 to 10 to offline consumers, two a second, and restarts the node.
	backlog := func(online func(builder)) func(builder) {
		return func(h builder) {
			kill(h)
			enqueue(h.At(now(h)+2*sec), 0)
			deliver(h, 2, 0)
			whileOffline(h, func() {
				for value := range int64(10) {
					enqueue(h.At(now(h)+sec/2), 1+value)
				}
				restart(h)
			})
			online(h)
			deliver(h.At(30*sec), 2, histories.Unset)
			drain(h)
		}
	}
	// around delivers messages before and after an event.
	around := func(before []int64, event func(builder), after ...int64) func(builder) {
		return backlog(func(h builder) { deliver(h, 2, before...); event(h); deliver(h, 2, after...) })
	}
	nothing, failure := func(builder) {}, func(h builder) { h.Dequeue(2).Fail() }
	secondConsumer := func(h builder) { h.Dequeue(3).Fail() }
	late := []string{"1 nonmonotonic-send forbidden"}
	runScenarios(t, map[string]scenario{
		"soon after a crash":                    {pushed, around(nil, nothing, 1, 2, 3, 4, 5, 7, 6, 8, 9, 10), late},
		"reversed":                              {pushed, around(nil, nothing, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1), []string{"8 nonmonotonic-send forbidden"}},
		"the close may not have been seen":      {pushed, around(nil, nothing, 2, 3, 4, 5, 6, 7, 8, 9, 10, 1), nil},
		"an earlier connection may have had it": {pushed, around([]int64{1, 2, 3, 4, 5}, failure, 7, 8, 9, 10, 6), nil},
		"overtaken before a disconnect":         {pushed, around([]int64{1, 2, 3, 4, 5, 7, 8}, failure, 9, 10, 6), late},
		"overtaken before a crash":              {pushed, around([]int64{1, 2, 3, 4, 5, 7, 8}, kill, 9, 10, 6), late},
		"another consumer may have had it":      {pushed, around([]int64{1, 2, 3, 4, 5, 7, 8}, secondConsumer, 9, 10, 6), nil},
	})

	h := histtest.New()
	h.Did(histories.NewGroupNote(0, "n1"))
	around([]int64{1, 2, 3, 4, 5}, failure, 7, 8, 9, 10, 6)(h)
	want := map[string]float64{"order_checked": 4, "order_recovered": 4, "order_unchecked": 7, "overtaken": 0}
	require.Equal(t, want, queue.Judging(contract.Terms{Queue: pushed.Queue}).Checkers[3].Check(t.Context(), h.History()).Figures)
}

func TestFirstInFirstOut(t *testing.T) {
	fetched, pushed := cached(contract.Queue{FIFO: true}), cached(contract.Queue{FIFO: true, Subscribes: true})
	// swapped delivers 8 to process 2, and then 7.
	swapped := func(second int, before func(builder)) func(builder) {
		return func(h builder) {
			enqueue(h, 7, 8)
			before(h)
			deliver(h, 2, 8)
			deliver(h, second, 7)
			deliver(h.At(30*sec), 2, histories.Unset)
			deliver(h, second, histories.Unset)
			drain(h)
		}
	}
	nothing, failure := func(builder) {}, func(h builder) { h.Dequeue(4).Fail() }
	reversedAfterFailure := func(h builder) { enqueue(h, 7, 8, 9); failure(h); deliver(h, 2, 9, 8, 7); drain(h) }
	late := []string{"1 nonmonotonic-send forbidden"}
	runScenarios(t, map[string]scenario{
		"no order is guaranteed":                 {cached(contract.Queue{}), swapped(2, nothing), nil},
		"one consumer":                           {fetched, swapped(2, nothing), late},
		"two consumers":                          {fetched, swapped(3, nothing), late},
		"one subscription":                       {pushed, swapped(2, nothing), late},
		"two subscriptions":                      {pushed, swapped(3, nothing), nil},
		"a failed dequeue":                       {fetched, swapped(2, failure), nil},
		"an indeterminate dequeue":               {fetched, swapped(2, func(h builder) { h.Dequeue(4).Info() }), nil},
		"a failed dequeue hides one message":     {fetched, reversedAfterFailure, late},
		"a closed subscription hides any number": {pushed, reversedAfterFailure, nil},
		"a power loss reorders nothing":          {fetched, swapped(2, losePower), late},
		"a crash ends subscriptions":             {pushed, swapped(2, kill), nil},
		"a process has ended long before": {pushed, func(h builder) {
			deliver(h, 3, histories.Unset)
			h.Enqueue(3, 6).Info()
			swapped(2, nothing)(h.At(20 * sec))
		}, late},
		"a redelivery": {fetched, swapped(2, func(h builder) { deliverWeakly(h, 4, 7, histories.CodeAbandoned) }), nil},
		"an unconfirmed removal keeps the subscription": {pushed, func(h builder) {
			enqueue(h, 7, 8)
			deliverWeakly(h, 2, 8, histories.CodeUnconfirmed)
			deliverWeakly(h, 2, 7, histories.CodeUnconfirmed)
			deliver(h.At(30*sec), 2, histories.Unset)
			drain(h)
		}, late},
		"concurrent enqueues": {fetched, func(h builder) {
			slow := h.Enqueue(5, 7)
			enqueue(h, 8)
			slow.Done()
			drain(h, 8, 7)
		}, nil},
		"an indeterminate enqueue": {fetched, func(h builder) { h.Enqueue(5, 7).Info(); enqueue(h, 8); drain(h, 8, 7) }, nil},
		"concurrent dequeues": {fetched, func(h builder) {
			enqueue(h, 7, 8)
			slow := h.Dequeue(3)
			deliver(h, 2, 8)
			slow.Got(7)
			drain(h)
		}, nil},
		"an allowed loss": {fetched, func(h builder) { enqueue(h, 7, 8); losePower(h); drain(h, 8) }, []string{"1 lost-write allowed"}},
	})
}

func TestOrderThatWasNeverCheckedIsInconclusive(t *testing.T) {
	h := histtest.New()
	enqueue(h, 7)
	deliverWeakly(h, 2, 7, histories.CodeAbandoned)
	drain(h, 7)
	report := checker.Run(t.Context(), h.History(), queue.Judging(contract.Terms{Queue: contract.Queue{FIFO: true}}).Checkers...)
	require.Contains(t, report.Reasons(), "queue-order: no delivery is known to be a message's first, so the order was not checked")
}

// The broker returns the messages of a closed subscription at the back of its queue, and notices the
// close late.
func TestCorrectQueueWithSubscriptionsIsNeverOutOfOrder(t *testing.T) {
	for seed := range uint64(100) {
		rng, checked := rand.New(rand.NewPCG(seed, 0)), 0.0
		consumers := []int{1, 3}[seed%2]
		got := rulings(t, cached(contract.Queue{FIFO: true, Subscribes: true}), func(h builder) {
			var ready []int64
			var buffers [3][]int64
			for value := range int64(400) {
				h.At(time.Duration(value+1) * 100 * time.Millisecond)
				enqueue(h, value)
				ready = append(ready, value)
				for c := rng.IntN(consumers); len(ready) > 0 && len(buffers[c]) < 4; c = rng.IntN(consumers) {
					buffers[c], ready = append(buffers[c], ready[0]), ready[1:]
				}
				for range 2 {
					switch c := rng.IntN(consumers); {
					case rng.IntN(100) == 0:
						h.Dequeue(10 + c).Fail()
						ready, buffers[c] = append(ready, buffers[c]...), nil
					case rng.IntN(3) == 0 && consumers == 1: // so that messages wait in its buffer
					case len(buffers[c]) > 0:
						deliver(h, 10+c, buffers[c][0])
						buffers[c] = buffers[c][1:]
					default:
						deliver(h, 10+c, histories.Unset)
					}
				}
			}
			drain(h, slices.Concat(ready, buffers[2], buffers[1], buffers[0])...)
			order := queue.Judging(contract.Terms{Queue: contract.Queue{Subscribes: true}}).Checkers[3]
			checked = order.Check(t.Context(), h.History()).Figures["order_checked"]
		})
		require.Empty(t, got, "seed %d", seed)
		require.Greater(t, checked, 100.0, "seed %d", seed)
	}
}

func TestStallOfDelivery(t *testing.T) {
	plain, slowStart := cached(contract.Queue{}), cached(contract.Queue{})
	slowStart.Restarts = 30 * sec
	// starve lets process 2 find the queue empty for some seconds, while messages from 100 on are added.
	starve := func(h builder, seconds int64) (added []int64) {
		for value := range seconds {
			enqueue(h.At(now(h)+sec), 100+value)
			deliver(h, 2, histories.Unset)
			added = append(added, 100+value)
		}
		return added
	}
	after := func(first func(builder), seconds int64) func(builder) {
		return func(h builder) { first(h); drain(h, starve(h, seconds)...) }
	}
	pass := func(process int) func(builder) { return func(h builder) { enqueue(h, 9); deliver(h, process, 9) } }
	abandon := func(h builder) {
		enqueue(h, 7)
		deliverWeakly(h, 3, 7, histories.CodeAbandoned)
		deliver(h, 2, 7)
	}
	abandonOnly := func(h builder) { enqueue(h, 7); deliverWeakly(h, 3, 7, histories.CodeAbandoned) }
	blocked := func(h builder) { abandonOnly(h); drain(h, append([]int64{7}, starve(h, 27)...)...) }
	slow, slowFIFO := cached(contract.Queue{Redelivery: time.Minute}), cached(contract.Queue{Redelivery: time.Minute, FIFO: true})
	mayStayDown := plain
	mayStayDown.Permitted = func(f contract.Facts) []contract.Permit {
		every := func(*contract.Damage) bool { return true }
		reason := contract.StallReason{Cause: histories.CauseDisk, Lasts: true}
		return contract.Permits(checker.Stall, "its disk failed", f.Stalls(every, reason, every))
	}
	failDisk := func(h builder) { stop(h, histories.HarmWrites, histories.FailsSyncs, nil) }
	stall := []string{"1 stall forbidden"}
	runScenarios(t, map[string]scenario{
		"27 s":                             {plain, after(pass(2), 27), stall},
		"9 s":                              {plain, after(pass(2), 9), nil},
		"the messages were lost":           {plain, func(h builder) { starve(h, 27); drain(h) }, []string{"27 lost-write forbidden"}},
		"the drain may meet another stall": {plain, func(h builder) { drain(h, starve(h, 27)[:5]...) }, stall},
		"a loss besides it":                {plain, func(h builder) { drain(h, starve(h, 27)[1:]...) }, slices.Concat([]string{"1 lost-write forbidden"}, stall)},
		"during the drain": {plain, func(h builder) {
			h.Recovered("")
			enqueue(h, 7)
			for range 27 {
				deliver(h.At(now(h)+sec), 9, histories.Unset)
			}
			deliver(h, 9, 7, histories.Unset)
		}, stall},
		"no message was waiting": {plain, func(h builder) {
			for range 27 {
				deliver(h.At(now(h)+sec), 2, histories.Unset)
			}
			after(pass(2), 1)(h)
		}, nil},
		"no consumer asked": {plain, func(h builder) {
			enqueue(h, 7)
			deliver(h, 2, histories.Unset)
			after(func(h builder) { h.At(27*sec).Enqueue(1, 8).Fail() }, 0)(h)
			drain(h, 7)
		}, nil},
		"the consumers were offline": {plain, func(h builder) {
			added := starve(h, 5)
			h.Did(histories.NewNote(histories.NoteConsumersOffline))
			h.At(30 * sec).Did(histories.NewNote(histories.NoteConsumersOnline))
			deliver(h, 2, histories.Unset)
			drain(h, added...)
		}, nil},
		"the node may still be starting":     {slowStart, after(kill, 27), nil},
		"it has delivered since its restart": {slowStart, after(func(h builder) { kill(h); pass(2)(h) }, 27), stall},
		"its disk has returned errors":       {mayStayDown, after(failDisk, 27), []string{"1 stall allowed"}},
		"those errors came after the stall": {mayStayDown, func(h builder) {
			added := starve(h, 15)
			failDisk(h)
			deliver(h, 2, histories.Unset)
			drain(h, added...)
		}, stall},
		"those errors came within the budget": {mayStayDown, func(h builder) {
			added := starve(h, 5)
			failDisk(h)
			for range 20 {
				deliver(h.At(now(h)+sec), 2, histories.Unset)
			}
			drain(h, added...)
		}, []string{"1 stall allowed"}},
		"it has delivered since those errors": {mayStayDown, after(func(h builder) { failDisk(h); pass(2)(h) }, 27), stall},
		"a timeout may hold older messages back": {slow, func(h builder) {
			enqueue(h, 8)
			abandonOnly(h)
			for range 27 {
				deliver(h.At(now(h)+sec), 2, histories.Unset)
			}
			drain(h, 7, 8)
		}, nil},
		"but not newer ones":                 {slow, blocked, stall},
		"nor those sent after a crash":       {slow, after(func(h builder) { kill(h); pass(2)(h) }, 27), stall},
		"unless they must wait their turn":   {slowFIFO, blocked, nil},
		"the message has been redelivered":   {slowFIFO, after(func(h builder) { abandon(h); pass(2)(h.At(5 * sec)) }, 27), stall},
		"the timeout has passed":             {cached(contract.Queue{Redelivery: 10 * sec, FIFO: true}), blocked, stall},
		"the other subscription has ended":   {cached(contract.Queue{Subscribes: true}), after(func(h builder) { pass(3)(h); h.Enqueue(3, 8).Info() }, 27), stall},
		"no consumer has gone":               {cached(contract.Queue{Redelivery: 60 * sec}), after(pass(2), 27), stall},
		"an idle subscription may hold them": {cached(contract.Queue{Subscribes: true}), after(pass(3), 27), nil},
		"the only subscription is asking":    {cached(contract.Queue{Subscribes: true}), after(pass(2), 27), stall},
	})
}

func TestDequeuesThatKeepFailingAreAStall(t *testing.T) {
	for name, c := range map[string]struct {
		seconds        int64
		enqueuesFail   bool
		othersGetEmpty bool
		want           int
	}{
		"to the end":           {seconds: 27, want: 1},
		"briefly":              {seconds: 9},
		"like the enqueues":    {seconds: 27, enqueuesFail: true},
		"on one consumer only": {seconds: 27, othersGetEmpty: true},
	} {
		h := histtest.New()
		enqueue(h, 7, 8)
		deliverWeakly(h, 2, 7, histories.CodeAbandoned)
		for value := range c.seconds {
			if m := h.At(now(h)+sec).Enqueue(1, 100+value); c.enqueuesFail {
				m.Fail()
			} else {
				m.Done()
			}
			if h.Dequeue(2).Fail(); c.othersGetEmpty {
				deliver(h, 3, histories.Unset)
			}
		}
		stalls := queue.Judging(contract.Terms{Queue: contract.Queue{Subscribes: true, FIFO: true}}).Checkers[2]
		found := stalls.Check(t.Context(), h.History()).Anomalies
		require.Len(t, found, c.want, name)
		for _, a := range found {
			require.Equal(t, checker.OfDelivery, a.Kind)
			require.Contains(t, a.Explanation, "the last dequeue failed: refused")
		}
	}
}

// BenchmarkMillion checks a million operations. One message in a hundred is lost, and another is
// delivered about 90,000 times. live-MB is the heap that the run and its result keep.
func BenchmarkMillion(b *testing.B) {
	h := histtest.New()
	enqueue(h, 0)
	for value := int64(1); h.Len() < 2_000_000; value++ {
		enqueue(h, value)
		if value%100 != 0 {
			deliver(h, 2, value)
		}
		if value%5 == 0 {
			deliver(h, 3, 0)
		}
	}
	h.Recovered("")
	deliver(h, 9, 0, histories.Unset)
	deliver(h.At(now(h)+time.Minute), 9, histories.Unset)
	ops := h.History() // it validates every op, so it must not be called in the loop
	for i := range ops {
		if op := &ops[i]; op.Process == 3 && op.Type == histories.OK {
			op.Type, op.Code = histories.Weak, histories.CodeAbandoned
		}
	}
	var file bytes.Buffer
	require.NoError(b, histories.Write(&file, ops))
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for b.Loop() {
		run, _, err := recorded.ReadPacked(bytes.NewReader(file.Bytes()))
		require.NoError(b, err)
		j := judge.Judge(b.Context(), judge.Input{History: run, Rules: queue.Judging, Promise: cached(contract.Queue{FIFO: true})})
		require.Greater(b, j.Report.Count(checker.LostWrite), 4000)
		runtime.GC()
		runtime.ReadMemStats(&after)
		runtime.KeepAlive(j)
	}
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "live-MB")
}
