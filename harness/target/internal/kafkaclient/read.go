package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

const (
	pollWait  = 100 * time.Millisecond // how long a broker may wait for messages before it says that there are none
	pollBytes = 256 << 10
	readBytes = 4 << 20 // of a chunk of a final read or scan
	readMost  = 100_000 // messages of one final read or scan, or a few more: each is a line of the history, which has a bound

	replicaConsumer = -1
	replicaScanner  = -2 // reads a replica, whatever its role, to its log end: see broker/kafka.Scanner
	replicaMover    = -3 // see Dialect.CommittedScans
)

// fetch is one Fetch of one partition from one broker.
type fetch struct {
	broker  int32
	addr    string  // of the broker; "": unknown
	replica int32   // replicaConsumer or replicaScanner
	part    int32   // its number within the run
	at      []route // one, or several lives' ids to try in turn
	from    int64
	epoch   int32 // the leader's, as the client knows it; -1: not checked
	wait    time.Duration
	bytes   int32
	// beside is another partition, which the request also asks for; nil: none.
	beside *fetch
	style  fetchStyle
	// committed means read_committed. Unlike styleCommitted, it stops at an open transaction.
	committed bool
}

// chunk is the result of a fetch.
type chunk struct {
	msgs   []histories.Message
	end    int64 // the high watermark
	stable int64 // the last stable offset
	next   int64 // the offset to fetch next
}

// addTo appends the chunk to the result of a read.
func (k chunk) addTo(op *histories.Op) {
	if op.Msgs == nil {
		op.Msgs = k.msgs
	} else {
		op.Msgs = append(op.Msgs, k.msgs...)
	}
	op.HW, op.Next = k.end, 0
	if k.next > position(op.Msgs, max(op.From, op.Start)) {
		op.Next = k.next
	}
	if op.ReadCommitted {
		op.LSO = k.stable
	}
}

// position returns the offset after the last message, or from if there is none.
func position(msgs []histories.Message, from int64) int64 {
	if len(msgs) == 0 {
		return from
	}
	return msgs[len(msgs)-1].Offset + 1
}

// stand is the place behind the last message of an answer. A client that reads on from there says
// which epoch that message had, and the broker compares this with its log. So it notices that the
// message is not there any more, and tells (KIP-320).
type stand struct {
	part int32
	next int64
}

// maxStands bounds the positions that a client of an existing cluster remembers, because its run may
// never end. A read from a forgotten position is like one after a seek.
const maxStands = 1024

// errTruncated is what a broker tells a reader whose last message is not in the log any more.
var errTruncated = harness.WithCode(errors.New("LOG_TRUNCATED"), histories.CodeLogTruncated)

// do returns the messages from f.from on and the high watermark. Its errors are ErrNotApplied: a
// read that failed changed nothing.
func (c *Client) do(ctx context.Context, f fetch) (chunk, error) {
	var got chunk
	var err error
	for _, r := range f.at {
		if got, err = c.tryFetch(ctx, f, r); !errors.Is(err, kerr.UnknownTopicID) {
			break
		}
	}
	if err == nil {
		return got, nil
	}
	if movedOn(err) {
		c.outdated(f.part)
	}
	return chunk{}, notApplied("reading partition %d from n%d at offset %d: %w", f.part, f.broker, f.from, err)
}

// fetchAfter sends a Fetch for a reader whose last message had an epoch; -1: none. The answer is
// valid until the next request.
func (c *Client) fetchAfter(ctx context.Context, f fetch, r route, epoch int32) (*kmsg.FetchResponseTopicPartition, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID = fetchVersion, f.replica
	if f.replica == replicaScanner && c.cfg.Dialect.CommittedScans {
		req.ReplicaID = replicaMover
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(f.wait.Milliseconds()), 1, f.bytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.name, TopicID: r.topic, Partitions: f.partitions(r, epoch)}}
	if f.committed || f.style&styleCommitted != 0 {
		req.IsolationLevel = 1
	}
	resp, err := c.sendFetch(ctx, &f, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || !c.answers(&resp.Topics[0], req.Topics[0].Partitions) {
		return nil, errNotAsked
	}
	answer := fetched(&resp.Topics[0], r.index)
	if answer == nil { // the other partition may have filled the response
		f.beside = nil
		return c.fetchAfter(ctx, f, r, epoch)
	}
	if answer.ErrorCode != 0 {
		return nil, codeError(answer.ErrorCode, nil)
	}
	withheld := !hasBatch(answer.RecordBatches) && answer.HighWatermark > f.from
	if withheld && f.style&styleCommitted != 0 && c.cfg.Options.Variety.Shared {
		f.style &^= styleCommitted // another application may have an open transaction
		return c.fetchAfter(ctx, f, r, epoch)
	}
	if len(resp.Topics[0].Partitions) == 1 {
		return answer, nil
	}
	other := fetched(&resp.Topics[0], f.beside.at[0].index).RecordBatches
	if len(other) > 0 && !c.cfg.decodes() && !intact(other, f.beside.from) {
		return nil, fmt.Errorf("%w: the same response has corrupt batches for partition %d",
			harness.ErrContradiction, f.beside.part)
	}
	if len(other) > 0 && withheld { // only an answer's first batch may exceed the limits
		f.beside = nil
		return c.fetchAfter(ctx, f, r, epoch)
	}
	return answer, nil
}

// askFetch sends a Fetch, and returns an error if the request as a whole was rejected.
func (c *Client) askFetch(ctx context.Context, f *fetch, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	got, err := c.ask(ctx, f.addr, req, f.wait)
	if err != nil {
		return nil, err
	}
	resp := got.(*kmsg.FetchResponse)
	if resp.ErrorCode != 0 {
		return nil, codeError(resp.ErrorCode, nil)
	}
	if len(resp.Topics) == 0 && resp.ThrottleMillis > 0 { // how Kafka enforces a fetch quota (KIP-219)
		return nil, fmt.Errorf("throttled for %d ms", resp.ThrottleMillis)
	}
	if t := resp.Topics; len(t) == 2 && !c.cfg.Dialect.InOrder && t[0].TopicID == t[1].TopicID && t[0].Topic == t[1].Topic {
		t[0].Partitions = append(t[0].Partitions, t[1].Partitions...) // a broker may repeat the topic
		resp.Topics = t[:1]
	}
	return resp, nil
}

// answers reports whether a response has exactly the requested partitions. Some brokers omit the
// second one when the records of the first reach the size limit.
func (c *Client) answers(topic *kmsg.FetchResponseTopic, asked []kmsg.FetchRequestTopicPartition) bool {
	if got := topic.Partitions; len(got) == 1 && hasRecords(got[0]) && !c.cfg.Dialect.InOrder {
		return slices.ContainsFunc(asked, func(q kmsg.FetchRequestTopicPartition) bool { return q.Partition == got[0].Partition })
	}
	if len(topic.Partitions) != len(asked) {
		return false
	}
	for i, q := range asked {
		if fetched(topic, q.Partition) == nil || c.cfg.Dialect.InOrder && topic.Partitions[i].Partition != q.Partition {
			return false
		}
	}
	return true
}

func hasRecords(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 }

// hasBatch reports whether fetched bytes include a whole batch.
func hasBatch(batches []byte) bool {
	for range wholeBatches(batches) {
		return true
	}
	return false
}

// intact reports whether batches have records from an offset on, and no damaged ones.
func intact(batches []byte, from int64) bool {
	msgs, err := decodeBatches(nil, batches, from)
	advances := len(msgs) > 0 || offsetAfter(batches, from) > from
	return err == nil && advances && !slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Value < 0 })
}

// partitions returns what a request asks for.
func (f *fetch) partitions(r route, epoch int32) (all []kmsg.FetchRequestTopicPartition) {
	if f.beside != nil {
		all = f.beside.partitions(f.beside.at[0], -1)
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes, p.LastFetchedEpoch = r.index, f.from, f.epoch, f.bytes, epoch
	if f.style&styleOwnFirst != 0 {
		return slices.Insert(all, 0, p)
	}
	return append(all, p)
}

// companion returns what a poll asks for beside its partition, or nil. Real consumers ask for many,
// and a broker must keep their answers apart. So every other poll asks for the first batch of the
// one before again, if that was about another partition of the topic at that broker.
func (c *Client) companion(f fetch) *fetch {
	last := c.polled
	c.polled = f
	if !c.cfg.Dialect.InOrder || c.cfg.Rewritten || last.broker != f.broker {
		return nil
	}
	if len(last.at) != 1 || len(f.at) != 1 || last.at[0].topic != f.at[0].topic || last.at[0].index == f.at[0].index {
		return nil
	}
	if c.polls++; c.polls%2 == 0 {
		return nil
	}
	last.bytes = 1
	return new(last)
}

func (c *Client) tryFetch(ctx context.Context, f fetch, r route) (chunk, error) {
	epoch, follows := c.stands[stand{f.part, f.from}]
	if follows = follows && f.replica == replicaConsumer && f.epoch >= 0; !follows {
		epoch = -1
	}
	answer, err := c.fetchAfter(ctx, f, r, epoch)
	if err != nil {
		return chunk{}, err
	}
	f.beside = nil
	if fork := answer.DivergingEpoch; follows && fork.EndOffset >= 0 {
		delete(c.stands, stand{f.part, f.from}) // it knows now, and may go on
		if c.cfg.Dialect.Forks && c.stillHas(ctx, f, r, epoch) {
			return chunk{}, fmt.Errorf("%w: epoch %d reportedly ends at offset %d, but offset %d has epoch %d",
				harness.ErrContradiction, fork.Epoch, fork.EndOffset, f.from-1, epoch)
		}
		return chunk{}, fmt.Errorf("%w: the last record read was truncated, and epoch %d ends at offset %d",
			errTruncated, fork.Epoch, fork.EndOffset)
	}
	if c.cfg.decodes() {
		answer.RecordBatches = asSent(answer.RecordBatches)
	}
	visible := answer.RecordBatches
	if f.committed {
		visible = withoutAborted(visible, answer.AbortedTransactions)
	}
	msgs, err := decodeBatches(nil, visible, f.from)
	if err != nil {
		return chunk{}, fmt.Errorf("%w: %w", harness.ErrContradiction, err)
	}
	next := offsetAfter(answer.RecordBatches, position(msgs, f.from))
	got := chunk{msgs: msgs, end: answer.HighWatermark, stable: answer.LastStableOffset, next: next}
	if next == f.from {
		return got, nil
	}
	last := lastEpoch(answer.RecordBatches)
	if f.replica == replicaConsumer {
		if c.cfg.Rewritten && len(c.stands) >= maxStands {
			clear(c.stands)
		}
		c.stands[stand{f.part, next}] = last
	}
	if c.cfg.Dialect.EarlyWatermark {
		got.end, got.stable = max(got.end, next), max(got.stable, next)
	}
	if c.cfg.Dialect.Forks && follows && last > epoch {
		err = c.forks(ctx, f, r, epoch, firstAfter(answer.RecordBatches, epoch))
	}
	return got, err
}

// ask sends a request to a broker, which may wait so long before it answers. The answer is valid
// until the next request.
func (c *Client) ask(ctx context.Context, addr string, req kmsg.Request, wait time.Duration) (kmsg.Response, error) {
	p := c.readers[addr]
	if !p.alive() {
		var err error
		if p, err = c.openPipe(ctx, addr); err != nil {
			return nil, err
		}
		c.readers[addr] = p
	}
	f, err := p.write(ctx, req)
	if err != nil {
		return nil, err
	}
	return p.await(ctx, f, c.after(ctx, wait+c.step()))
}

var errNotAsked = fmt.Errorf("%w: the response does not match the request", harness.ErrContradiction)

// poll reads what follows op.From, once.
func (c *Client) poll(ctx context.Context, op histories.Op) (histories.Op, error) {
	f, err := c.whom(ctx, op)
	if err != nil {
		return op, err
	}
	f.wait, f.bytes = pollWait, pollBytes
	if op.Bytes > 0 {
		f.bytes = int32(min(op.Bytes, readBytes))
	}
	if c.cfg.Options.Variety.On {
		c.vary(&f)
	} else if op.Member == nil {
		f.beside = c.companion(f)
	}
	got, err := c.doFromStart(ctx, &f, &op)
	// A member must get on. As Kafka's consumer does, it turns to the leader if a follower has no
	// such offset.
	if r := f.at[0]; op.Member != nil && errors.Is(err, kerr.OffsetOutOfRange) && r.leader >= 0 && r.leader != f.broker {
		f.broker, f.addr, f.epoch = r.leader, r.addr, r.epoch
		got, err = c.doFromStart(ctx, &f, &op)
	}
	op.Node, op.Msgs = string(NodeName(f.broker)), nil
	if err == nil {
		got.addTo(&op)
	}
	return op, err
}

// doFromStart is do, and goes on at the log's start where that is behind f.from: what was between
// the two is removed. Then op.Start tells.
func (c *Client) doFromStart(ctx context.Context, f *fetch, op *histories.Op) (chunk, error) {
	got, err := c.do(ctx, *f)
	if !errors.Is(err, kerr.OffsetOutOfRange) {
		return got, err
	}
	start, _, no := c.listOf(ctx, *f, histories.Earliest)
	follows := errors.Is(no, kerr.NotLeaderForPartition)
	if follows { // a follower tells its start only to a scanner
		scan := *f
		scan.replica = replicaScanner
		start, _, no = c.listOf(ctx, scan, histories.Earliest)
	}
	switch {
	case no == nil && start <= f.from && c.onlyTheEpoch(ctx, f):
		return chunk{}, fmt.Errorf("%w (the broker does not know the epoch of the previous message)", err)
	case no == nil && start <= f.from:
		err = fmt.Errorf("%w (past the end of the log, which begins at %d)", err, start)
		return chunk{}, harness.WithCode(err, histories.CodePastEnd)
	case no != nil || follows:
		return chunk{}, err
	}
	f.from, op.Start = start, start
	return c.do(ctx, *f)
}

// onlyTheEpoch reports whether a read that was out of range is not without the epoch of the message
// before. A replaced leader refuses a later epoch in the same words as an offset past its end.
func (c *Client) onlyTheEpoch(ctx context.Context, f *fetch) bool {
	at := stand{f.part, f.from}
	epoch, follows := c.stands[at]
	if !follows {
		return false
	}
	delete(c.stands, at)
	_, err := c.do(ctx, *f)
	c.stands[at] = epoch
	return !errors.Is(err, kerr.OffsetOutOfRange)
}

// whom decides which broker a read asks: the node that op names, or else the leader or, where the
// options say so and the read is one under load, a follower.
func (c *Client) whom(ctx context.Context, op histories.Op) (fetch, error) {
	f := fetch{replica: replicaConsumer, part: op.Part, from: max(op.From, 0), epoch: -1, committed: op.ReadCommitted}
	if op.F == histories.Scan {
		f.replica = replicaScanner
	}
	if op.Node != "" || op.F == histories.Scan {
		id, err := BrokerID(op.Node)
		if err != nil {
			return f, err
		}
		if f.at, err = c.named(ctx, op.Part); err == nil {
			f.broker, f.addr = id, c.locate(ctx, id)
		}
		return f, err
	}
	r, err := c.route(ctx, op.Part)
	if err != nil {
		return f, err
	}
	f.at = []route{r}
	if c.cfg.Options.ReadFollower && op.F == histories.Poll {
		followers := slices.DeleteFunc(slices.Clone(r.replicas), func(id int32) bool { return id == r.leader })
		if len(followers) > 0 {
			c.turn++
			f.broker = followers[c.turn%len(followers)]
			f.addr = c.addrs[f.broker]
			return f, nil
		}
	}
	if r.leader < 0 {
		c.outdated(op.Part)
		return f, notApplied("partition %d has no leader", op.Part)
	}
	f.broker, f.addr, f.epoch = r.leader, r.addr, r.epoch
	return f, nil
}

// readToEnd reads from op.From to the end: the high watermark or, for a scan, the replica's log
// end. What was read before ctx ended or a chunk failed is a good answer too, and so is readMost: a
// prefix, with the end that it did not reach.
func (c *Client) readToEnd(ctx context.Context, op histories.Op) (histories.Op, error) {
	f, err := c.whom(ctx, op)
	if err != nil {
		return op, err
	}
	f.bytes = readBytes
	op.Node, op.Msgs = string(NodeName(f.broker)), nil
	logEnd, err := c.scanEnd(ctx, f)
	if err != nil {
		return op, err
	}
	for first := true; ; first = false {
		start := op.Start
		got, err := c.doFromStart(ctx, &f, &op)
		if op.Start != start {
			op.Msgs = nil // what was read before is removed by now
		}
		if err != nil && first {
			return op, err
		}
		if err != nil {
			return op, nil
		}
		got.addTo(&op)
		op.HW = max(op.HW, logEnd)
		if got.next >= got.end || got.next == f.from || len(op.Msgs) >= readMost {
			return op, nil
		}
		f.from = got.next
	}
}

// scanEnd returns the offset that a scan must reach, or 0 if the responses report it. A follower's
// high watermark lags behind its log end offset.
func (c *Client) scanEnd(ctx context.Context, f fetch) (end int64, err error) {
	if f.replica == replicaScanner && c.cfg.Dialect.CommittedScans {
		end, _, err = c.listOf(ctx, f, histories.Latest)
	}
	return end, err
}
