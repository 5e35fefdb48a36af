package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestBadOptions(t *testing.T) {
	for set, want := range map[string]string{
		"acks=2":                                `bad option acks="2"`,
		"flush.messages=0":                      `bad option flush.messages="0"`,
		"min.insync.replicas=4":                 "do not fit 3 brokers",
		"replication.factor=4":                  "do not fit 3 brokers",
		"acks=1 enable.idempotence=true":        "needs acks=all",
		"acks=ladder retries=1":                 "needs retries=0",
		"version=3.8.0":                         "too old",
		"version=3.9.1 " + optEligible + "=1":   "needs kafka 4.0",
		"log.dirs=/var":                         "assay sets it",
		"log.flush.interval.messages=1":         "set flush.messages",
		"compression.type=gzip":                 "as it was sent",
		"log.cleanup.policy=compact":            "--workload compacted",
		"producer=java":                         "a version such as java@",
		"producer=java@4.1":                     "a version such as java@",
		"producer=java@4.1.1 acks=0":            "needs acks=all or 1",
		"java.batch.size=1":                     "needs producer=java@",
		"producer=java@4.1.1 java.acks=1":       "cannot set java.acks",
		"producer=java@4.1.1 java.batch.size=x": "want a positive integer",
		"broker.rack=a\x00b":                    "printable",
	} {
		_, err := Target().Effective(threeWith(set))
		require.ErrorContains(t, err, want, set)
	}
}

func systemWith(t *testing.T, set string) (*target.System, *system) {
	t.Helper()
	sys, err := Target().System(threeWith(set), target.Place{Addr: func(n harness.NodeID, port string) string { return string(n) + ":" + port }})
	require.NoError(t, err)
	return sys, sys.Operator.(*system)
}

func TestNodes(t *testing.T) {
	_, s := systemWith(t, `broker.rack=a\`)
	for _, line := range []string{
		"process.roles=broker,controller", "listeners=PLAINTEXT://n2:kafka,CONTROLLER://n2:controller", `broker.rack=a\\`,
		"controller.quorum.voters=1@n1:controller,2@n2:controller,3@n3:controller",
	} {
		require.Contains(t, string(s.properties("n2", "data")), line+"\n")
	}
	sys, s := systemWith(t, "controllers=1")
	require.Equal(t, [][]harness.NodeID{{"n1", "n2", "n3"}}, s.Groups())
	require.Equal(t, []target.Port{{Name: portKafka, Number: 9092}}, sys.PortsOf("n3"))
	require.Equal(t, []target.Port{{Name: portController, Number: 9093}}, sys.PortsOf("n4"))
	require.Contains(t, string(s.properties("n3", "data")), "process.roles=broker\n")
	require.Contains(t, string(s.properties("n4", "data")), "process.roles=controller\n")
	require.Contains(t, string(s.properties("n3", "data")), "controller.quorum.voters=4@n4:controller\n")
}

// The promise for offsets is that for messages, so their topic needs the same settings.
func TestOffsetsAreKeptAsMessagesAre(t *testing.T) {
	_, s := systemWith(t, "min.insync.replicas=2 flush.messages=1 replication.factor=2")
	for _, line := range []string{"\nmin.insync.replicas=2", "log.flush.interval.messages=1", "offsets.topic.replication.factor=2"} {
		require.Contains(t, string(s.properties("n1", "data")), line+"\n")
	}
	_, err := Target().Promise(threeWith("version=3.9.1 protocol=consumer"))
	require.ErrorContains(t, err, "needs kafka 4.0")
}

// Followers lag only where no acknowledgement waits for them, and unless the user says otherwise.
func TestFollowersLag(t *testing.T) {
	for set, want := range map[string]string{"": "1", "acks=ladder": "1", "acks=1": "1048576", "acks=1 " + optFetch + "=1": "1"} {
		_, s := systemWith(t, set)
		require.Contains(t, string(s.properties("n1", "data")), optFetch+"="+want+"\n", set)
	}
}

// Where a Produce names its topic, no two lives of a topic have the same name.
func TestNamesOfTopics(t *testing.T) {
	for version, same := range map[string]bool{"3.9.1": false, "4.0.1": false, "4.1.0": true, "4.10.0": true} {
		_, s := systemWith(t, "version="+version)
		topics := s.config.Topics
		require.Equal(t, same, topics.Name(harness.Topic{Name: "t"}) == topics.Name(harness.Topic{Name: "t", First: 3}), version)
	}
}

// A broker has caught up only if it is in the cluster, in sync, and has its leader's whole log.
func TestCaughtUp(t *testing.T) {
	at := place{"t", 0}
	for want, change := range map[string]func(v *view){
		"":                        func(*view) {},
		"not in the ISR of t-0":   func(v *view) { v.parts[0].ISR = []int32{1} },
		"not in the ISR of t":     func(v *view) { v.everywhere, v.parts[0].Replicas, v.parts[0].ISR = true, []int32{1}, []int32{1} },
		"it has 4 of 5 messages":  func(v *view) { v.after["n2"][at] = 4 },
		"it has 0 of 0 messages":  func(v *view) { v.before["n1"][at], v.after["n2"] = 0, nil },
		"no leader for offsets-0": func(v *view) { v.offsets = &partition{place: place{"offsets", 0}, living: true}; v.everywhere = true },
		"no leader for t-0":       func(v *view) { delete(v.before, "n1") },
		"n1 does not list n2 as ": func(v *view) { v.brokers["n1"] = &kmsg.MetadataResponse{} },
	} {
		both := &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1}, {NodeID: 2}}}
		p := &partition{place: at, living: true}
		p.Leader, p.Replicas, p.ISR = 1, []int32{1, 2}, []int32{1, 2}
		v := &view{
			brokers: map[harness.NodeID]*kmsg.MetadataResponse{"n1": both, "n2": both}, parts: []*partition{p},
			before: map[harness.NodeID]map[place]int64{"n1": {at: 5}, "n2": {at: 4}},
			after:  map[harness.NodeID]map[place]int64{"n1": {at: 6}, "n2": {at: 5}},
		}
		change(v)
		require.Contains(t, v.lacks("n2"), want)
		require.Equal(t, want == "", v.lacks("n2") == "")
		require.EqualValues(t, "n1", v.chief())
	}
}
