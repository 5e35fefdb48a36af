package service

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/output/text"
)

// This file runs the baseline: the user's service processes input messages without faults, so that
// assay can measure its normal behavior. A failure here makes the run inconclusive, and never
// counts as a loss.

const (
	baselineName = "baseline"
	// maxPadding limits the inputs that fill a service's buffer, because each round needs them again.
	maxPadding = 2_000
	// startupNoticeDelay is how long assay waits for the service to start before it logs the reason
	// for the wait.
	startupNoticeDelay = 10 * time.Second
)

// profile describes the service's behavior without faults. All timeouts are scaled to it.
type profile struct {
	startup time.Duration // time until it first fetches the input
	latency time.Duration // the longest time from an input to its output
	// commitDelay is the longest time from an input to its commit, or 0 if the service does not commit.
	commitDelay time.Duration
	topics      []string // the output topics that it normally writes, excluding dead-letter topics
	// padding is how many more inputs per partition make it flush, or 0 if it flushes by itself.
	padding       int
	delayedInputs int           // the first inputs, which waited until assay had learned the padding
	cost          time.Duration // the time per input under load; 0 until measureCost has run
}

// runBaseline measures the service, and returns a summary.
func (d *driver) runBaseline() string {
	d.Log("starting the service; its log is " + d.procs.logPath(0))
	began := time.Now()
	d.procs.startInstance(0)
	if !d.awaitFirstFetch() {
		return ""
	}
	d.profile.startup = time.Since(began)
	d.procs.hasGroup = len(d.cluster.Members()) > 0
	d.sendToAll(d.feeder.plain, 2, false)
	firstInputs := len(d.inputs)
	d.awaitBaselineOutput()
	commits := d.awaitCommit(0)
	// The second batch of inputs begins just after an offset commit, and so shows a whole commit
	// interval.
	secondWave := len(d.inputs)
	d.feeder.rate = busyRate
	d.wait(busyTime)
	if commits {
		d.awaitCommit(secondWave)
	}
	d.feeder.rate = 0
	d.sendProbes(1)
	d.awaitBaselineOutput()
	d.learnDestinations(firstInputs)
	if d.ctx.Err() != nil {
		return ""
	}
	d.measureLatencies(secondWave)
	summary := fmt.Sprintf("starts in %s, writes within %s",
		text.Seconds(d.profile.startup, 1), text.Seconds(d.profile.latency, 1))
	if d.profile.commitDelay == 0 {
		return summary + ", and commits no offsets"
	}
	return summary + ", and commits within " + text.Seconds(d.profile.commitDelay, 1)
}

// awaitFirstFetch waits until the service fetches all input partitions. Earlier input could be
// skipped by a service that starts at the end of the log.
func (d *driver) awaitFirstFetch() bool {
	ready := func() bool { return d.abortCrashLoop() || d.whyNotReady() == "" }
	timeout := d.Cluster.Patience
	if timeout > startupNoticeDelay && !d.await(startupNoticeDelay, ready) && d.ctx.Err() == nil {
		timeout -= startupNoticeDelay
		d.Log(fmt.Sprintf("waiting up to %v more: %s", timeout, d.whyNotReady()))
	}
	// A process that is still computing, such as a JVM on a busy machine, gets more time.
	const maxPeriods, busyShare = 5, 50
	for range maxPeriods {
		before := d.procs.cpuTime()
		if d.await(timeout, ready) {
			return d.ctx.Err() == nil
		}
		if d.procs.cpuTime()-before < timeout/busyShare {
			break
		}
	}
	d.abort(inconclusiveError(d.whyNotReady() + ". If it starts slowly, raise --patience"))
	return false
}

// whyNotReady returns "" once the service fetches all input partitions.
func (d *driver) whyNotReady() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case len(d.fetched) >= d.partitions:
		return ""
	case !d.connected:
		return fmt.Sprintf("the service has not connected. It must use $ASSAY_BROKERS (%s), or you must match its "+
			"settings with --port and --tls-dir", strings.Join(d.cluster.Brokers(), ","))
	case len(d.fetched) > 0:
		return fmt.Sprintf("the service fetches only %d of the %d partitions of %s. Set their number with --topic %[3]s:%[1]d",
			len(d.fetched), d.partitions, d.In)
	case len(d.consumed) > 0:
		return fmt.Sprintf("the service fetches %q, but not %s. Check --in", d.consumed, d.In)
	}
	return fmt.Sprintf("the service has connected, but does not fetch %s. Check --in and --user, and create "+
		"its other topics with --topic", d.In)
}

// abortCrashLoop ends the run if the service keeps exiting, and reports whether it did.
func (d *driver) abortCrashLoop() bool {
	inst := d.procs.instances[0]
	if inst.exits >= crashLoopExits {
		d.abort(inconclusiveError(fmt.Sprintf("the service exited %d times without any fault (%s). It must keep running in "+
			"the foreground, and accept the --message", inst.exits, inst.lastExit)))
	}
	return inst.exits >= crashLoopExits
}

func (d *driver) awaitBaselineOutput() {
	complete := func() bool { return d.abortCrashLoop() || d.tally().missing() == 0 }
	d.awaitProgress(d.Cluster.Patience, func() bool { return complete() || d.tally().pending == 0 })
	if d.tally().pending == 0 {
		d.awaitProgress(2*d.Grace, complete)
	}
	if d.tally().pending > 0 || d.tally().handled == 0 {
		d.learnPadding(complete)
	}
	t := d.tally()
	if t.missing() == 0 {
		return
	}
	reason := fmt.Sprintf("%d of %d inputs have no output, even without faults. ", t.missing(), t.missing()+t.handled)
	if d.outputs.err != nil {
		d.abort(inconclusiveError(reason + d.outputs.err.Error()))
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.produced) > 0 {
		reason += fmt.Sprintf("The service produces to %q. ", d.produced)
	}
	flag := "--grace"
	if t.pending > 0 {
		flag = "--patience"
	}
	d.abort(inconclusiveError(reason + "Each input needs an output that contains its ID, so filters and aggregates are out of scope. " +
		"Check --message, --out and --out-command. If the output is only late, raise " + flag))
}

// learnPadding sends ever more input to a service that may flush only when its buffer is full.
func (d *driver) learnPadding(complete func() bool) {
	if complete() || d.ctx.Err() != nil {
		return
	}
	d.Log("some output is missing; sending more input, in case the service flushes by count")
	sent := d.profile.padding
	for more := max(sent, burstSize); (sent+more)*d.feeder.partitions <= maxPadding; more = sent {
		d.sendPadding(more)
		sent += more
		if d.awaitProgress(time.Second, complete) {
			d.profile.padding, d.profile.delayedInputs = sent+burstSize, len(d.inputs)
			return
		}
	}
}

// awaitCommit waits until the service commits past any input at or after index from. It keeps
// sending input, because some services commit only after a number of messages.
func (d *driver) awaitCommit(from int) bool {
	d.feeder.rate = steadyRate
	timeout := d.Cluster.Patience + d.Grace // the default outlasts the 30 s of Kafka Streams
	if !d.procs.hasGroup {
		timeout = d.Grace + time.Second
	}
	committed := func(delivery testcluster.Delivery) bool { return delivery.Committed }
	return d.await(timeout, func() bool {
		return slices.ContainsFunc(d.deliveries[min(from, len(d.deliveries)):], committed)
	})
}

func (d *driver) measureLatencies(secondWave int) {
	t := &d.profile
	for i, h := range d.cluster.DeliveryHistories(d.In, d.inputIDs()) {
		if i < t.delayedInputs {
			continue
		}
		if len(h.Reported) > 0 {
			t.latency = max(t.latency, h.Reported[0]-h.Acknowledged)
		}
		if h.Committed > 0 && i >= secondWave {
			t.commitDelay = max(t.commitDelay, h.Committed-h.Acknowledged, time.Millisecond)
		}
	}
}

// learnDestinations learns from the first inputs where the service writes.
func (d *driver) learnDestinations(firstInputs int) {
	if d.ctx.Err() != nil {
		return
	}
	destinations := d.outputs.destinations
	if main := destinations[0]; len(main.counts) == 0 {
		d.abort(inconclusiveError(fmt.Sprintf("no input reached the main output (%s), even without faults. If all went to a dead-letter "+
			"topic, correct --message. Otherwise, name the main output first", main.name())))
	}
	for _, dest := range destinations {
		if dest.topic != "" && len(dest.counts) > 0 {
			d.profile.topics = append(d.profile.topics, dest.topic)
		}
		dest.required = true
		for i := range firstInputs {
			dest.required = dest.required && dest.counts[i+1] > 0
		}
	}
	d.poll()
	d.awaitBaselineOutput()
	for _, dest := range destinations {
		d.learnOutputsPerInput(dest)
	}
	d.poll()
}

// learnOutputsPerInput handles a destination in which most inputs have several outputs. One of them
// must not hide the loss of another.
func (d *driver) learnOutputsPerInput(dest *destination) {
	sorted := func() []int { return slices.Sorted(maps.Values(dest.counts)) }
	uniform := func() bool { return len(slices.Compact(sorted())) <= 1 }
	// An input may get more outputs until it is committed, or later if the service commits first.
	d.awaitProgress(d.Cluster.Patience, func() bool { return uniform() || d.tally().committed == len(d.inputs) })
	d.await(d.Grace, uniform)
	if all := sorted(); len(all) == 0 || all[len(all)/2] < 2 {
		return
	}
	switch {
	case d.Guarantee == ExactlyOnce:
		d.abort(inconclusiveError("most inputs have several outputs, even without faults. To check exactly-once, assay needs one"))
	case !uniform():
		d.abort(inconclusiveError("the number of outputs per input varies, even without faults. An output may repeat the IDs of " +
			"earlier inputs, as an aggregate does, and that would hide a loss"))
	default:
		dest.perInput = sorted()[0]
		d.addNote(fmt.Sprintf("Each input needs %d outputs in %s, as in the baseline. assay only counts them, so a duplicate "+
			"of one can hide the loss of another.", dest.perInput, dest.name()))
	}
}
