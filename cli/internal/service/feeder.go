package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
)

// Rates of input, in messages per second. A slow service gets less: see feed.
const (
	steadyRate = 50
	busyRate   = 600
)

const (
	burstSize = 5
	// After maxRoundInputs inputs in one round (the test of one kind of fault), the rate drops to
	// steadyRate. After twice as many, the input stops.
	maxRoundInputs = 2_500
	// produceTimeout limits the wait for the acknowledgements of inputs.
	produceTimeout = time.Minute
)

// input is a message for the service. The driver's lock guards the fields from offset on.
type input struct {
	id        string
	round     int // index in driver.rounds of the round that sent it
	partition int32
	aborted   bool

	// Padding only makes a service flush the earlier inputs, and may itself stay in its buffer.
	isPadding bool
	classes   []view.Class // of its recorded anomalies

	offset    int64 // -1 until it is acknowledged
	outputs   int   // output count at the last poll
	isGivenUp bool  // it is recorded as missing
	firstSeen time.Time
	attempts  []*produceAttempt
}

func (in *input) isAwaited() bool { return !in.isPadding && !in.isGivenUp }

// feeder produces the input.
type feeder struct {
	plain, transactional *kgo.Client
	partitions           int // number of partitions that receive input; see killBeforeFirstCommit
	rate                 int
	minBacklog           int // raises the limit in feed
	lastSent             time.Time
}

func (d *driver) connectFeeder() (err error) {
	f := &d.feeder
	f.partitions = d.partitions
	if slices.ContainsFunc(d.plan, func(r round) bool { return r.needs&needsUnusedPartition != 0 }) {
		f.partitions = max(d.partitions-1, 1)
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(d.cluster.Brokers()...), kgo.Dialer(d.cluster.DialDirect), kgo.DefaultProduceTopic(d.In),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(time.Millisecond), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // not every client has every codec
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
	if f.plain, err = kgo.NewClient(options...); err == nil {
		f.transactional, err = kgo.NewClient(append(options, kgo.TransactionalID("assay-input"))...)
	}
	return err
}

func (f *feeder) close() {
	f.plain.Close()
	f.transactional.Close()
}

// feed sends the bursts that are due. It limits the backlog to what the service has processed in the
// last second, so that a slow service is always busy, and still catches up quickly.
func (d *driver) feed() {
	f, sent := &d.feeder, d.rounds[len(d.rounds)-1].Inputs
	rate := f.rate
	if rate > 0 {
		rate = max(rate, d.profile.padding*f.partitions) // fill the service's buffer every second
	}
	if sent > maxRoundInputs {
		rate = min(rate, steadyRate)
	}
	due := int(min(time.Since(f.lastSent), 200*time.Millisecond).Seconds() * float64(rate))
	if due < burstSize || sent > 2*maxRoundInputs {
		return
	}
	backlog, processed := len(d.inputs)-len(d.deliveries), 0
	for i, delivery := range d.deliveries {
		mayWaitInOutbox := delivery.State == testcluster.Unhandled && d.fault.backoff > 0
		isWaiting := delivery.State == testcluster.Pending || mayWaitInOutbox
		if isWaiting && !d.inputs[i].isGivenUp {
			backlog++
		} else if time.Since(d.inputs[i].firstSeen) < time.Second {
			processed++
		}
	}
	limit := max(processed, 2*burstSize, f.minBacklog, 2*d.profile.padding*f.partitions)
	for quota := min(due, limit-backlog); quota >= burstSize; quota -= burstSize {
		d.sendBurst()
		f.lastSent = time.Now()
	}
}

// sendBurst sends several inputs to one partition, so that a commit can pass over some of them.
func (d *driver) sendBurst() { d.sendBurstTo(d.rng.IntN(d.feeder.partitions)) }

func (d *driver) sendBurstTo(partition int) {
	for range burstSize {
		d.send(d.feeder.plain, partition, false)
	}
}

// sendToAll sends n inputs to each partition, and waits until all inputs are acknowledged.
func (d *driver) sendToAll(client *kgo.Client, n int, aborted bool) {
	for i := range n * d.feeder.partitions {
		d.send(client, i%d.feeder.partitions, aborted)
	}
	ctx, cancel := context.WithTimeout(d.ctx, produceTimeout)
	defer cancel()
	if err := client.Flush(ctx); err != nil {
		d.abort(fmt.Errorf("the brokers do not acknowledge the input: %w", err))
	}
}

// sendProbes sends n inputs to each partition, after which the service must process all inputs so far.
func (d *driver) sendProbes(n int) {
	d.requirePadding()
	d.sendToAll(d.feeder.plain, n, false)
	d.sendPadding(d.profile.padding)
}

func (d *driver) sendPadding(perPartition int) {
	first := len(d.inputs)
	d.sendToAll(d.feeder.plain, perPartition, false)
	for _, in := range d.inputs[first:] {
		in.isPadding = true
	}
}

// requirePadding turns the padding so far into ordinary inputs.
func (d *driver) requirePadding() {
	for _, in := range d.inputs {
		in.isPadding = false
	}
}

func (d *driver) sendTransaction(end kgo.TransactionEndTry) {
	if client := d.feeder.transactional; d.abortOnError(client.BeginTransaction()) {
		d.sendToAll(client, 2, end == kgo.TryAbort)
		d.abortOnError(client.EndTransaction(d.ctx, end))
	}
}

func (d *driver) send(client *kgo.Client, partition int, aborted bool) {
	sequence := len(d.inputs) + 1
	if sequence > maxInputs {
		d.abort(inconclusiveError("the run has used all its message IDs: select fewer rounds"))
	}
	if d.ctx.Err() != nil {
		return
	}
	in := &input{id: d.ids.name(sequence), round: len(d.rounds) - 1, partition: int32(partition), aborted: aborted, offset: -1}
	d.rounds[in.round].Inputs++
	d.mu.Lock()
	d.inputs = append(d.inputs, in)
	d.mu.Unlock()
	record := d.template.render(sequence)
	record.Partition = in.partition
	d.produce(client, record, func(offset int64) { in.offset = offset })
}

// produce sends a record, and calls acknowledged under the driver's lock.
func (d *driver) produce(client *kgo.Client, record *kgo.Record, acknowledged func(offset int64)) {
	client.Produce(d.ctx, record, func(r *kgo.Record, err error) {
		if err != nil {
			d.abort(fmt.Errorf("produce to %s: %w", d.In, err))
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		acknowledged(r.Offset)
	})
}

func (d *driver) inputIDs() []string {
	all := make([]string, len(d.inputs))
	for i, in := range d.inputs {
		all[i] = in.id
	}
	return all
}
