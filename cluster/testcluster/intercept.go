package testcluster

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Interceptor decides what happens to a request before the broker and the ledger see it. Connections
// call it concurrently. While it blocks, the connection's later requests wait.
type Interceptor func(*ClientRequest) Decision

// Offsets has an offset by topic and partition.
type Offsets map[string]map[int32]int64

func (o Offsets) set(p partition, offset int64) {
	if o[p.topic] == nil {
		o[p.topic] = map[int32]int64{}
	}
	o[p.topic][p.number] = offset
}

// ClientRequest describes the effect of a request.
type ClientRequest struct {
	Node    string
	Records []*kgo.Record // of a Produce request
	Acks    int16
	Fetches Offsets
	// Commits has the consumer offsets that the request would advance. Those of a transaction belong to
	// its EndTxn request.
	Commits Offsets
	// Claims is the transactional or static member ID whose other users the request fences, or nil.
	Claims *string
}

// Decision is the result of an Interceptor. The zero value forwards the request and its response.
type Decision struct {
	DropRequest  bool   // close the connection instead of forwarding the request
	DropResponse bool   // close it instead of forwarding the response
	Reject       int16  // an error code for the part of the request that concerns RejectTopic
	RejectTopic  string // "": the whole request
	// Done is called just before the client gets the response, or with nil if it gets none. It is not
	// called with DropRequest.
	Done func(kmsg.Response)
}

// answer returns the response that a decision injects, or nil.
func (d *Decision) answer(l *ledger) *Answer {
	if d.Reject == 0 && !d.DropResponse {
		return nil
	}
	return &Answer{Code: d.Reject, Drop: d.DropResponse, aim: aim{d.RejectTopic, anyPartition, l.topicName}}
}

func (l *ledger) describeRequest(node string, req kmsg.Request) *ClientRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &ClientRequest{Node: node, Fetches: Offsets{}, Commits: Offsets{}}
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		r.Acks = req.Acks
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				for _, record := range producedRecords(p.Records) {
					record.Topic, record.Partition = l.topic(t.Topic, t.TopicID), p.Partition
					r.Records = append(r.Records, record)
				}
			}
		}
	case *kmsg.InitProducerIDRequest:
		if req.ProducerID < 0 {
			r.Claims = req.TransactionalID
		}
	case *kmsg.JoinGroupRequest:
		if req.MemberID == "" {
			r.Claims = req.InstanceID
		}
	case *kmsg.FetchRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				r.Fetches.set(partition{l.topic(t.Topic, t.TopicID), p.Partition}, p.FetchOffset)
			}
		}
	case *kmsg.OffsetCommitRequest:
		for _, t := range req.Topics {
			topic := l.topic(t.Topic, t.TopicID)
			for _, p := range t.Partitions {
				if p.Offset > lastOffset(l.groups[req.Group][topic][p.Partition]) {
					r.Commits.set(partition{topic, p.Partition}, p.Offset)
				}
			}
		}
	case *kmsg.EndTxnRequest:
		if t := l.current[incarnation{req.ProducerID, req.ProducerEpoch}]; t != nil && t.told == txnOpen && req.Commit {
			for _, o := range t.offsets {
				r.Commits.set(o.partition, o.offset)
			}
		}
	}
	return r
}
