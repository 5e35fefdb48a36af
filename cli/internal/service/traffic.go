package service

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/kafka/kafkaproxy"
)

// This file observes the service's requests, and passes its outputs and commits to the current fault.

// produceAttempt is a Produce request for an output topic. The driver's lock guards the fields from
// forwarded on.
type produceAttempt struct {
	topic         string
	acks          int16
	transactional bool
	sent          time.Time

	forwarded bool
	ended     time.Time // zero while it is in flight, and if it was never forwarded
	responded bool
	code      int16 // the first error in the response
}

// request is an intercepted Produce or offset commit request from the service.
type request struct {
	node    string
	output  *produceAttempt // nil for a commit
	offsets map[int32]int64 // of the input partitions that a commit advances
}

// hook is the part of a fault that acts on requests. It is called concurrently, and may block.
type hook func(*request) testcluster.Decision

// installHook makes h the current hook until remove is called. remove does not wait for calls in
// progress.
func (d *driver) installHook(h hook) (remove func()) {
	d.hook.Store(&h)
	return func() { d.hook.Store(nil) }
}

func (d *driver) intercept(req *testcluster.ClientRequest) (decision testcluster.Decision) {
	r := d.observe(req)
	if r.output == nil && len(r.offsets) == 0 {
		return decision
	}
	if d.procs.requestsBlocked() {
		return testcluster.Decision{DropRequest: true}
	}
	if h := d.hook.Load(); h != nil {
		decision = (*h)(r)
	}
	if r.output == nil || decision.DropRequest {
		return decision
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r.output.forwarded = true
	done := decision.Done
	decision.Done = func(resp kmsg.Response) {
		d.recordResponse(r.output, resp)
		if done != nil {
			done(resp)
		}
	}
	return decision
}

func (d *driver) recordResponse(a *produceAttempt, resp kmsg.Response) {
	d.mu.Lock()
	defer d.mu.Unlock()
	a.ended, a.responded = time.Now(), resp != nil
	if resp != nil {
		a.code = kafkaproxy.ErrorCode(resp)
	}
}

func (d *driver) observe(req *testcluster.ClientRequest) *request {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.connected = true
	if req.Claims != nil {
		d.claimedIDs = append(d.claimedIDs, *req.Claims)
	}
	r := &request{node: req.Node, offsets: req.Commits[d.In]}
	if len(r.offsets) > 0 {
		d.commits, d.lastCommit = d.commits+1, time.Now()
	}
	for topic := range req.Fetches {
		d.consumed = appendUnique(d.consumed, topic)
	}
	for partition := range req.Fetches[d.In] {
		d.fetched[partition] = true
	}
	for _, record := range req.Records {
		d.produced = appendUnique(d.produced, record.Topic)
		for _, sequence := range d.ids.findInRecord(record) {
			if !slices.Contains(d.Out, record.Topic) || sequence < 1 || sequence > len(d.inputs) {
				continue
			}
			if r.output == nil {
				r.output = &produceAttempt{
					topic:         record.Topic,
					acks:          req.Acks,
					transactional: record.Attrs.IsTransactional(),
					sent:          time.Now(),
				}
			}
			in := d.inputs[sequence-1]
			in.attempts = appendUnique(in.attempts, r.output)
		}
	}
	return r
}

func appendUnique[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// unwrittenInputs returns the inputs that a commit covers, although no output of theirs was seen or
// forwarded.
func (d *driver) unwrittenInputs(commit *request) (sequences []int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, in := range d.inputs {
		needsOutput := in.outputs == 0 && !in.aborted && !in.isGivenUp
		isCovered := 0 <= in.offset && in.offset < commit.offsets[in.partition]
		if !needsOutput || !isCovered {
			continue
		}
		if !slices.ContainsFunc(in.attempts, func(a *produceAttempt) bool { return a.forwarded }) {
			sequences = append(sequences, i+1)
		}
	}
	return sequences
}

// commitsSoFar returns the number of commits, and the time of the last.
func (d *driver) commitsSoFar() (n int, last time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.commits, d.lastCommit
}
