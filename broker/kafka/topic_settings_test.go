package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The first of several mistakes is the one that Kafka names, too.
func TestCreateTopicsNamesTheFirstMistake(t *testing.T) {
	w := loopback(t, 1, defaultConfig())
	w.createTopic("old", 1)
	r := w.raw(0)
	text := kmsg.StringPtr
	for _, c := range []struct {
		name       string
		partitions int32
		factor     int16
		setting    string
		value      *string
		want       *kerr.Error
		text       string
	}{
		{"old", 0, 77, "nonsense", text("1"), kerr.TopicAlreadyExists, "already exists"},
		{"old", 1, 1, "retention.ms", text("1"), kerr.TopicAlreadyExists, "already exists"},
		{"a b", 0, 77, "nonsense", text("1"), kerr.InvalidTopicException, "bad topic name"},
		{"new", 0, 77, "nonsense", text("1"), kerr.InvalidConfig, "unknown setting nonsense"},
		{"new", 0, 77, "retention.ms", nil, kerr.InvalidConfig, "has no value"},
		{"new", 0, 77, "retention.ms", text("long"), kerr.InvalidConfig, `retention.ms="long" (want a whole number from -1`},
		{"new", 0, 77, "cleanup.policy", text("compact"), kerr.InvalidConfig, `cleanup.policy=compact is not supported here (want "delete")`},
		{"new", 0, 77, "flush.ms", text("1000"), kerr.InvalidConfig, "flush.ms=1000 is not supported here"},
		{"new", 0, 77, "retention.ms", text("1"), kerr.InvalidPartitions, "bad number of partitions"},
		{"new", 1, 77, "retention.ms", text("1"), kerr.InvalidReplicationFactor, "bad replication factor"},
	} {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.TimeoutMillis = 7, 1000
		asked := kmsg.NewCreateTopicsRequestTopic()
		asked.Topic, asked.NumPartitions, asked.ReplicationFactor = c.name, c.partitions, c.factor
		asked.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: c.setting, Value: c.value}}
		req.Topics = append(req.Topics, asked)
		got := call[*kmsg.CreateTopicsResponse](r, req).Topics[0]
		require.Equal(t, c.want.Code, got.ErrorCode, "%+v", c)
		require.Contains(t, *got.ErrorMessage, c.text)
	}
}

// alteration is one change of a setting.
type alteration struct {
	kind    kmsg.ConfigResourceType
	name    string
	op      kmsg.IncrementalAlterConfigOp
	setting string
	value   *string
}

// alter returns the code and the text of the answer.
func alter(r *raw, a alteration) (int16, string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: a.kind, ResourceName: a.name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: a.setting, Op: a.op, Value: a.value}},
	}}
	got := call[*kmsg.IncrementalAlterConfigsResponse](r, req).Resources[0]
	if got.ErrorMessage == nil {
		return got.ErrorCode, ""
	}
	return got.ErrorCode, *got.ErrorMessage
}

func TestAlterConfigs(t *testing.T) {
	w := loopback(t, 1, defaultConfig())
	w.createTopic("t", 1)
	r := w.raw(0)
	text := kmsg.StringPtr
	const (
		topic, broker   = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
		set, remove     = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete
		add, subtract   = kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract
		rate, throttled = "leader.replication.throttled.rate", "leader.replication.throttled.replicas"
	)
	for _, c := range []struct {
		alteration
		want int16
		text string
	}{
		{alteration{topic, "t", set, "retention.ms", text(" 7200000 ")}, 0, ""},
		{alteration{topic, "t", set, "retention.ms", nil}, kerr.InvalidRequest.Code, "has no value"},
		{alteration{topic, "t", set, "retention.ms", text("")}, kerr.InvalidConfig.Code, "bad setting"},
		{alteration{topic, "t", set, "nonsense", text("1")}, kerr.InvalidConfig.Code, "unknown setting"},
		{alteration{topic, "t", set, "nonsense", nil}, kerr.InvalidRequest.Code, "has no value"},
		{alteration{topic, "nope", set, "nonsense", text("1")}, kerr.InvalidConfig.Code, "unknown setting"},
		{alteration{topic, "nope", set, "retention.ms", text("1")}, kerr.UnknownTopicOrPartition.Code, "nope"},
		{alteration{topic, "", set, "retention.ms", text("1")}, kerr.InvalidRequest.Code, "no name"},
		{alteration{topic, "t", set, "cleanup.policy", text("delete")}, 0, ""},
		{alteration{topic, "t", set, "compression.type", text("producer")}, 0, ""},
		{alteration{topic, "t", set, "compression.type", text("gzip")}, kerr.InvalidConfig.Code, "not supported"},
		{alteration{topic, "t", remove, "segment.ms", nil}, 0, ""},
		{alteration{topic, "t", remove, "nonsense", nil}, 0, ""},
		{alteration{topic, "t", add, "retention.ms", text("1")}, kerr.InvalidConfig.Code, "not a list"},
		{alteration{topic, "t", add, "cleanup.policy", text("delete")}, 0, ""},
		{alteration{topic, "t", add, "cleanup.policy", text("compact")}, kerr.InvalidConfig.Code, "delete,compact is not supported"},
		{alteration{topic, "t", subtract, "cleanup.policy", text("compact")}, 0, ""},
		{alteration{topic, "t", subtract, "cleanup.policy", text("delete")}, kerr.InvalidConfig.Code, "not supported"},
		{alteration{topic, "t", remove, throttled, nil}, 0, ""},
		{alteration{topic, "t", subtract, throttled, text("0:1")}, 0, ""},
		{alteration{topic, "t", set, throttled, text("0:1")}, kerr.InvalidConfig.Code, "not supported"},
		{alteration{broker, "1", remove, rate, nil}, 0, ""},
		{alteration{broker, "", remove, rate, nil}, 0, ""},
		{alteration{broker, "1", set, rate, text("1000")}, kerr.InvalidRequest.Code, "it has no throttles"},
		{alteration{broker, "2", remove, rate, nil}, kerr.InvalidRequest.Code, `not broker "2"`},
		{alteration{kmsg.ConfigResourceTypeClientMetrics, "x", set, "match", text("")}, kerr.InvalidRequest.Code, "unsupported resource"},
	} {
		code, got := alter(r, c.alteration)
		require.Equal(t, c.want, code, "%+v: %s", c, got)
		require.Contains(t, got, c.text, "%+v", c)
	}
	require.Equal(t, "7200000", *describe(r, topic, "t")["retention.ms"].Value)

	replace := kmsg.NewPtrAlterConfigsRequest()
	replace.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms"}}}}
	require.Equal(t, kerr.InvalidRequest.Code, call[*kmsg.AlterConfigsResponse](r, replace).Resources[0].ErrorCode)
	replace.Resources[0].Configs = nil
	require.Zero(t, call[*kmsg.AlterConfigsResponse](r, replace).Resources[0].ErrorCode)
	require.Equal(t, "-1", *describe(r, topic, "t")["retention.ms"].Value)
}

func describe(r *raw, kind kmsg.ConfigResourceType, name string) map[string]kmsg.DescribeConfigsResponseResourceConfig {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version, req.IncludeSynonyms = 4, true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	all := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, c := range call[*kmsg.DescribeConfigsResponse](r, req).Resources[0].Configs {
		all[c.Name] = c
	}
	return all
}

// What was set on a topic can be told from defaults, and what would hold without it is named.
func TestDescribeSettings(t *testing.T) {
	cfg := defaultConfig()
	cfg.BrokerConfigs = map[string]string{"segment.bytes": "5000000", "partitions": "7"}
	w := loopback(t, 1, cfg)
	w.createTopic("t", 1)
	r := w.raw(0)
	alter(r, alteration{kmsg.ConfigResourceTypeTopic, "t", kmsg.IncrementalAlterConfigOpSet, "retention.ms", kmsg.StringPtr("5")})
	topic := describe(r, kmsg.ConfigResourceTypeTopic, "t")
	for name, c := range topic {
		require.False(t, c.ReadOnly, name)
		require.Equal(t, name == "retention.ms", c.Source == kmsg.ConfigSourceDynamicTopicConfig, name)
		require.Equal(t, name != "retention.ms", c.Source == kmsg.ConfigSourceDefaultConfig, name)
	}
	type synonym struct {
		name, value string
		source      kmsg.ConfigSource
	}
	var got []synonym
	for _, s := range topic["retention.ms"].ConfigSynonyms {
		got = append(got, synonym{s.Name, *s.Value, s.Source})
	}
	require.Equal(t, []synonym{{"retention.ms", "5", kmsg.ConfigSourceDynamicTopicConfig}, {"log.retention.ms", "-1", kmsg.ConfigSourceDefaultConfig}}, got)
	require.Equal(t, kmsg.ConfigTypeLong, topic["retention.ms"].ConfigType)
	require.Equal(t, "5000000", *topic["segment.bytes"].Value)

	broker := describe(r, kmsg.ConfigResourceTypeBroker, "1")
	for name, want := range map[string]string{"node.id": "1", "num.partitions": "7", "log.segment.bytes": "5000000", "log.cleanup.policy": "delete", "message.max.bytes": "1048588"} {
		require.Equal(t, want, *broker[name].Value, name)
		require.True(t, broker[name].ReadOnly)
	}
	require.Empty(t, describe(r, kmsg.ConfigResourceTypeBroker, ""), "nothing is set for all brokers together")
}
