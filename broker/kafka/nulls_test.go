package kafka_test

import (
	"bytes"
	"context"
	"net"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/kafka/kafkafake"
	"github.com/assay-project/assay/broker/replication"
)

// nullInKafka are the fields of answers in which Kafka 4.4 sends null, too, and when. Every other
// list and text is there in Kafka's answers, if need be as an empty one, even where the protocol
// permits null: Kafka's Java client does not check.
var nullInKafka = map[string]string{
	"AlterConfigs.Resources.ErrorMessage":                      "there is no error",
	"AlterPartitionAssignments.ErrorMessage":                   "there is no error",
	"AlterPartitionAssignments.Topics.Partitions.ErrorMessage": "there is no error",
	"CreatePartitions.Topics.ErrorMessage":                     "there is no error",
	"CreateTopics.Topics.ErrorMessage":                         "there is no error",
	"DeleteTopics.Topics.ErrorMessage":                         "there is no error",
	"DescribeCluster.ErrorMessage":                             "there is no error",
	"ElectLeaders.Topics.Partitions.ErrorMessage":              "there is no error",
	"IncrementalAlterConfigs.Resources.ErrorMessage":           "there is no error",
	"ListPartitionReassignments.ErrorMessage":                  "there is no error",
	"Produce.Topics.Partitions.ErrorMessage":                   "there is no error",
	"Metadata.Brokers.Rack":                                    "the broker has no rack",
	"Metadata.Topics.Topic":                                    "the id is unknown",
	"DescribeProducers.Topics.Partitions.ErrorMessage":         "there is no error",
	"Fetch.Topics.Partitions.AbortedTransactions":              "the reader also wants what is not committed",
	"DeleteTopics.Topics.Topic":                                "the id is unknown",
	"DescribeConfigs.Resources.Configs.Documentation":          "the client does not want it",
	"DescribeCluster.Brokers.Rack":                             "the broker has no rack",
	"DescribeTopicPartitions.NextCursor":                       "these are the last partitions",
}

// unsent are the parts of answers that this server never sends.
var unsent = map[string]string{
	"Produce.Brokers.Rack":                                "brokers are in Metadata only",
	"Produce.Topics.Partitions.ErrorRecords.ErrorMessage": "a batch is refused as a whole",
	"Fetch.Brokers.Rack":                                  "brokers are in Metadata only",
	"FindCoordinator.Coordinators.ErrorMessage":           "only an error has one",
}

// spoil makes a good request ask for what does not exist.
func spoil(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			spoil(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				spoil(v.Field(i))
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			spoil(v.Index(i))
		}
	case reflect.Array:
		v.Index(0).SetUint(1)
	case reflect.String:
		if v.String() == "t" {
			v.SetString("nope")
		}
	}
}

// answers collects which fields of a response were seen that can be nil in Go, and which of them
// were null on the wire.
type answers struct{ seen, null map[string]bool }

func (a *answers) add(resp kmsg.Response) {
	before := resp.AppendTo(nil)
	a.walk(reflect.ValueOf(resp).Elem(), "", func() bool { return !bytes.Equal(before, resp.AppendTo(nil)) })
}

// walk notes a field as null if the encoding changes when nil becomes empty.
func (a *answers) walk(v reflect.Value, path string, changed func() bool) {
	if v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "UnknownTags" {
				a.walk(v.Field(i), path+"."+name, changed)
			}
		}
		return
	}
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Pointer {
		return
	}
	a.seen[path] = true
	switch {
	case v.IsNil():
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		} else {
			v.Set(reflect.New(v.Type().Elem()))
		}
		if changed() {
			a.null[path] = true
		}
		v.SetZero()
	case v.Kind() == reflect.Pointer:
		a.walk(v.Elem(), path, changed)
	default:
		for i := range v.Len() {
			a.walk(v.Index(i), path, changed)
		}
	}
}

// nilable are the paths that walk can see in a response.
func nilable(t reflect.Type, path string) []string {
	var out []string
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); f.Name != "UnknownTags" {
				out = append(out, nilable(f.Type, path+"."+f.Name)...)
			}
		}
	case reflect.Slice, reflect.Pointer:
		out = append([]string{path}, nilable(t.Elem(), path)...)
	}
	return out
}

// placer is a fake node that places replicas, and does all that it is told.
type placer struct{ kafka.Backend }

var _ replication.Placer = placer{}

func (placer) ElectLeader(context.Context, string, int32, bool) error      { return nil }
func (placer) MovePartition(context.Context, string, int32, []int32) error { return nil }

// placing starts placers on loopback.
func placing(t *testing.T, nodes int) *world {
	w := &world{t: t, cluster: kafkafake.New(), dial: (&net.Dialer{}).DialContext, log: newLog()}
	w.backend = func(n *kafkafake.Node) kafka.Backend { return placer{n} }
	w.listen(nodes, defaultConfig())
	return w
}

// Cluster shows a partition that is on its way.
func (p placer) Cluster(ctx context.Context) replication.Cluster {
	v := p.Backend.Cluster(ctx)
	for i := range v.Topics {
		v.Topics[i].Partitions[0].Adding = []int32{2}
	}
	return v
}

// No answer has a null where Kafka has none, whether the request was good or bad.
func TestNullsAreKafkas(t *testing.T) {
	w := placing(t, 2)
	w.createTopic("t", 1)
	r := w.raw(0)
	call[*kmsg.ProduceResponse](r, produceRequest(9, -1, "t", 0, batch("a", "b")))
	id := metadata(r, 12, false, "t").Topics[0].TopicID
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version, versions.ClientSoftwareName, versions.ClientSoftwareVersion = 4, "raw", "1"
	used := map[string]bool{}
	for _, api := range call[*kmsg.ApiVersionsResponse](r, versions).ApiKeys {
		name := kmsg.NameForKey(api.ApiKey)
		a := &answers{seen: map[string]bool{}, null: map[string]bool{}}
		for version := api.MinVersion; version <= api.MaxVersion; version++ {
			if api.ApiKey == 20 { // what CreateTopics made at that version
				create, _ := filled(19, version, id)
				create.SetVersion(7)
				call[*kmsg.CreateTopicsResponse](r, create)
			}
			good, _ := filled(api.ApiKey, version, id)
			bad, _ := filled(api.ApiKey, version, id)
			spoil(reflect.ValueOf(bad))
			asked := []kmsg.Request{good, bad}
			if api.ApiKey == 20 && version >= 6 {
				unknown := kmsg.NewPtrDeleteTopicsRequest()
				unknown.Version, unknown.Topics = version, []kmsg.DeleteTopicsRequestTopic{{TopicID: [16]byte{1}}}
				asked = append(asked, unknown)
			}
			for _, req := range asked {
				r.send(req)
				_, resp := r.receive(req)
				a.add(resp)
			}
		}
		for path := range a.null {
			key := name + path
			used[key] = true
			assert.NotEmpty(t, nullInKafka[key], "%s answers null in %s; Kafka does not (if it does, add it to nullInKafka)", name, path[1:])
		}
		for _, path := range nilable(reflect.TypeOf(kmsg.ResponseForKey(api.ApiKey)).Elem(), "") {
			assert.True(t, a.seen[path] || unsent[name+path] != "", "no answer of %s had %s: let filled ask for it", name, path[1:])
		}
	}
	for key := range nullInKafka {
		assert.True(t, used[key], "%s is never null: remove it from nullInKafka", key)
	}
}
