package testcluster

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/internal/kafka/kafkaproxy"
)

// This file limits an injected response to a topic or partition. One request can name several, so
// the proxy rejects the part in scope, forwards the rest, and merges the two responses.

const anyPartition = -1

// The APIs that Answer.On applies to, separated by spaces.
const (
	// PartitionAPIs can be limited to a topic or a partition.
	PartitionAPIs = "Produce Fetch Metadata ListOffsets OffsetCommit OffsetFetch OffsetForLeaderEpoch DeleteRecords"
	// TopicAPIs can be limited only to a topic.
	TopicAPIs = "CreateTopics CreatePartitions DeleteTopics"
)

// topicFilter selects the topic or partition that an injected response affects. The zero value
// matches everything.
type topicFilter struct {
	topic     string
	partition int32
	topicName func(id [16]byte) string // for requests that identify topics by ID
}

// parseTopicFilter parses a.On, and checks that the API's requests name such a target.
func (c *Cluster) parseTopicFilter(a *Answer) (topicFilter, error) {
	if a.On == "" {
		return topicFilter{}, nil
	}
	topic, number, hasPartition := strings.Cut(a.On, "/")
	partition, err := strconv.ParseUint(number, 10, 31)
	if topic == "" || strings.ContainsAny(topic, ":, ") || hasPartition && err != nil {
		return topicFilter{}, fmt.Errorf("invalid target %q (want TOPIC or TOPIC/PARTITION, such as orders/0)", a.On)
	}
	f := topicFilter{topic: topic, partition: int32(partition), topicName: c.ledger.lookupTopicName}
	apis := strings.Fields(PartitionAPIs)
	if !hasPartition {
		f.partition, apis = anyPartition, append(apis, strings.Fields(TopicAPIs)...)
	}
	switch {
	case !slices.Contains(apis, a.API):
		return f, fmt.Errorf("%s cannot be limited to %s (want one of %s)", a.API, a.On, strings.Join(apis, ", "))
	case isSessionError(a.Code):
		return f, fmt.Errorf("%s applies to a whole request, and cannot be limited to %s", kafkaproxy.ErrorName(a.Code), a.On)
	}
	return f, nil
}

func (l *ledger) lookupTopicName(id [16]byte) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.topicName("", id)
}

// matches reports whether a request concerns the target.
func (f topicFilter) matches(req kmsg.Request) bool {
	if m, ok := req.(*kmsg.MetadataRequest); ok && (m.Topics == nil || m.Version == 0 && len(m.Topics) == 0) {
		return true // the request is for all topics
	}
	return f.topic == "" || f.subRequest(req, true) != nil
}

// subRequest returns a copy of a request with only the items inside the target, or only those
// outside. It returns nil if there are none.
func (f topicFilter) subRequest(req kmsg.Request, inside bool) kmsg.Request {
	part := kmsg.RequestForKey(req.Key())
	v := reflect.ValueOf(part).Elem()
	v.Set(reflect.ValueOf(req).Elem())
	if !f.filterTopics(v, inside) {
		return nil
	}
	return part
}

func (f topicFilter) filterTopics(v reflect.Value, inside bool) bool {
	keep := func(topic reflect.Value) bool {
		topicMatches := f.topicOf(topic) == f.topic
		if !topicMatches || f.partition == anyPartition || !fieldOf(topic, "Partitions").IsValid() {
			return topicMatches == inside
		}
		return filterList(fieldOf(topic, "Partitions"), func(p reflect.Value) bool {
			if p.Kind() == reflect.Struct {
				p = p.FieldByName("Partition")
			}
			return (p.Int() == int64(f.partition)) == inside
		})
	}
	// Each version of a request uses only one of these lists.
	return filterList(fieldOf(v, "Topics"), keep) || filterList(fieldOf(v, "TopicNames"), keep) ||
		filterList(fieldOf(v, "Groups"), func(group reflect.Value) bool { return f.filterTopics(group, inside) })
}

func (f topicFilter) topicOf(topic reflect.Value) string {
	if topic.Kind() == reflect.String {
		return topic.String()
	}
	if name := reflect.Indirect(fieldOf(topic, "Topic")); name.IsValid() && name.String() != "" {
		return name.String()
	}
	if id := fieldOf(topic, "TopicID"); id.IsValid() {
		return f.topicName([16]byte(id.Bytes()))
	}
	return ""
}

// fieldOf returns the zero Value unless v is a struct with this field.
func fieldOf(v reflect.Value, name string) reflect.Value {
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return v.FieldByName(name)
}

// filterList replaces a list with copies of the elements to keep, and reports whether any remain.
// keep may change the copies.
func filterList(list reflect.Value, keep func(reflect.Value) bool) bool {
	if !list.IsValid() {
		return false
	}
	kept := reflect.Zero(list.Type())
	for i := range list.Len() {
		if extended := reflect.Append(kept, list.Index(i)); keep(extended.Index(kept.Len())) {
			kept = extended
		}
	}
	list.Set(kept)
	return kept.Len() > 0
}

// failsAfterAppend reports whether Kafka returns the injected error only after it has appended the
// records.
func (a *Answer) failsAfterAppend(req kmsg.Request) bool {
	return req.Key() == kmsg.Produce.Int16() && a.Code == kerr.NotEnoughReplicasAfterAppend.Code
}

// failAppended replaces the acknowledgements in scope with the injected error.
func (a *Answer) failAppended(resp *kmsg.ProduceResponse) {
	f := a.filter
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			inScope := f.topic == "" ||
				f.topicOf(reflect.ValueOf(t).Elem()) == f.topic && (f.partition == anyPartition || f.partition == p.Partition)
			if inScope && p.ErrorCode == 0 {
				p.ErrorCode = a.Code
			}
		}
	}
}

// reject applies the injected error to a request. It returns the frame to forward, or nil.
func (a *Answer) reject(r kafkaproxy.Request) []byte {
	f := a.filter
	if r.Body.Key() == kmsg.Metadata.Int16() { // without the list of brokers, a client could not retry
		return r.Frame
	}
	if a.failsAfterAppend(r.Body) {
		return r.Frame
	}
	if f.topic == "" {
		return nil
	}
	remainder := f.subRequest(r.Body, false)
	if remainder == nil {
		return nil
	}
	if fetch, ok := remainder.(*kmsg.FetchRequest); ok {
		fetch.MaxWaitMillis = 0 // Kafka responds at once if a partition has an error
	}
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(r.ClientID)).AppendRequest(nil, remainder, r.ID)
}

// addError puts the injected error into the response to the request that reject forwarded.
func (a *Answer) addError(req kmsg.Request, resp kmsg.Response) {
	if a.failsAfterAppend(req) {
		a.failAppended(resp.(*kmsg.ProduceResponse))
		return
	}
	f, code := a.filter, a.Code
	metadata, ok := resp.(*kmsg.MetadataResponse)
	if !ok {
		f.merge(reflect.ValueOf(resp).Elem(), reflect.ValueOf(errorResponse(f.subRequest(req, true), code)).Elem())
		return
	}
	for i := range metadata.Topics {
		t := &metadata.Topics[i]
		topicMatches := t.Topic != nil && *t.Topic == f.topic
		if f.topic == "" || topicMatches && f.partition == anyPartition {
			t.ErrorCode, t.Partitions = code, nil
		}
		for j := range t.Partitions {
			if p := &t.Partitions[j]; topicMatches && p.Partition == f.partition {
				p.ErrorCode = code
				if code == kerr.LeaderNotAvailable.Code {
					p.Leader = -1
				}
			}
		}
	}
}

// merge adds the groups, topics and partitions of one response to another.
func (f topicFilter) merge(into, from reflect.Value) {
	if partitions := fieldOf(into, "Partitions"); partitions.IsValid() {
		partitions.Set(reflect.AppendSlice(partitions, fieldOf(from, "Partitions")))
	}
	f.mergeList(fieldOf(into, "Topics"), fieldOf(from, "Topics"), f.topicOf)
	f.mergeList(fieldOf(into, "Groups"), fieldOf(from, "Groups"), func(group reflect.Value) string {
		return fieldOf(group, "Group").String()
	})
}

func (f topicFilter) mergeList(into, from reflect.Value, name func(reflect.Value) string) {
	for i := 0; from.IsValid() && i < from.Len(); i++ {
		j := 0
		for j < into.Len() && name(into.Index(j)) != name(from.Index(i)) {
			j++
		}
		if j < into.Len() {
			f.merge(into.Index(j), from.Index(i))
		} else {
			into.Set(reflect.Append(into, from.Index(i)))
		}
	}
}
