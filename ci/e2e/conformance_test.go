package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/internal/testing/trials"
)

// TestResponsesMatchKafka checks that the broker responds to group and topic requests as Apache
// Kafka does, even if a request has several errors at once. With -kafka, the test also queries
// Kafka, and -update records Kafka's responses.
func TestResponsesMatchKafka(t *testing.T) {
	trials.Integration(t, "needs real Kafka clients")
	const file = "testdata/kafka-answers.txt"
	if *withKafka {
		output := runProbes(t, startKafka(t, 1))
		if *update {
			require.NoError(t, os.WriteFile(file, []byte(output), 0o644))
		}
		golden, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, string(golden), output, "Kafka itself")
	}
	golden, err := os.ReadFile(file)
	require.NoError(t, err)
	want := strings.Split(string(golden), "\n")
	got := strings.Split(runProbes(t, startCluster(t, 1, "isr", "preset: vendor, "+groupOptions)), "\n")
	require.Len(t, got, len(want), "run `make clients` to record Kafka's responses again")
	for i := range want {
		label, _, _ := strings.Cut(want[i], ": ")
		if expected, differs := intentionalDifferences[label]; differs {
			require.NotEqual(t, want[i], label+": "+expected, "the response no longer differs from Kafka's")
			want[i] = label + ": " + expected
		}
		if got[i] != want[i] {
			t.Errorf("\n got %s\nwant %s", got[i], want[i])
		}
	}
}

// intentionalDifferences lists the responses that deliberately differ from Kafka's.
var intentionalDifferences = map[string]string{
	// A failover may lose a group. UNKNOWN_MEMBER_ID makes its members rejoin, whereas
	// GROUP_ID_NOT_FOUND would be fatal to them.
	"ConsumerGroupHeartbeat 1, unknown group":                  "UNKNOWN_MEMBER_ID",
	"ConsumerGroupHeartbeat 1, stranger to a group of offsets": "UNKNOWN_MEMBER_ID",
	// Generations continue from the last group epoch, so that no number is reused.
	"JoinGroup 3, joins an empty consumer group": "ok Generation=3 Protocol=range {}",
	// The broker accepts at most 100.
	"values of min.insync.replicas": `INT ["1" "4" "10" "23"]`,
}

// prober sends raw requests with exact API versions to one node, and records the responses in a
// transcript.
type prober struct {
	t          *testing.T
	address    string
	topicID    [16]byte // the id of the topic "read"
	transcript strings.Builder
}

// runProbes sends all probe requests to a new single-node cluster, and returns one line per
// response.
func runProbes(t *testing.T, c *processCluster) string {
	p := &prober{t: t, address: c.brokers[0]}
	admin := newAdmin(t, c)
	require.True(t, eventually(opTimeout, func() bool {
		_, _ = admin.CreateTopics(timeoutContext(t, opTimeout), 2, 1, nil, "read", "unread")
		topics, err := admin.ListTopics(timeoutContext(t, opTimeout), "read", "unread")
		p.topicID = topics["read"].ID
		return err == nil && topics.Error() == nil
	}), "no topics")
	p.probeNotCoordinator()
	require.True(t, eventually(opTimeout, func() bool {
		p.roundTrip(0, &kmsg.FindCoordinatorRequest{CoordinatorKey: "any"})
		return p.roundTrip(7, &kmsg.OffsetFetchRequest{Group: "any"}).(*kmsg.OffsetFetchResponse).ErrorCode == 0
	}), "no coordinator")
	p.probeUnknownGroups()
	p.probeJoinValidation()
	p.probeClassicGroup()
	p.probeStaticMembers()
	p.probeOffsets()
	p.probeInvalidHeartbeats()
	p.probeConsumerGroup()
	p.probeStaticConsumers()
	p.probeListGroups()
	p.probeInternalTopicPattern()
	p.probeTopicConfigValues()
	p.probeInvalidRecords()
	p.probeStoredBatches()
	return p.transcript.String()
}

// send sends a request on a new connection, without waiting for the response.
func (p *prober) send(version int16, req kmsg.Request) net.Conn {
	conn, err := new(net.Dialer).DialContext(p.t.Context(), "tcp", p.address)
	require.NoError(p.t, err)
	require.NoError(p.t, conn.SetDeadline(time.Now().Add(opTimeout)))
	p.t.Cleanup(func() { _ = conn.Close() })
	req.SetVersion(version)
	_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("asker")).AppendRequest(nil, req, 1))
	require.NoError(p.t, err)
	return conn
}

func (p *prober) roundTrip(version int16, req kmsg.Request) kmsg.Response {
	conn := p.send(version, req)
	defer func() { _ = conn.Close() }()
	size := kbin.Reader{Src: make([]byte, 4)}
	_, err := io.ReadFull(conn, size.Src)
	require.NoError(p.t, err, "%+v", req)
	frame := make([]byte, size.Int32())
	_, err = io.ReadFull(conn, frame)
	require.NoError(p.t, err)
	resp, header := req.ResponseKind(), 4
	if resp.IsFlexible() {
		header++ // no tags
	}
	require.NoError(p.t, resp.ReadFrom(frame[header:]))
	return resp
}

// record sends req with each version, and adds the responses to the transcript under label, which
// keys them in testdata/kafka-answers.txt. It returns the last response.
func (p *prober) record(label string, req kmsg.Request, versions ...int16) (resp kmsg.Response) {
	for _, version := range versions {
		resp = p.roundTrip(version, req)
		fmt.Fprintf(&p.transcript, "%s %d, %s: %s\n", kmsg.NameForKey(req.Key()), version, label, summarizeResponse(reflect.ValueOf(resp).Elem()))
	}
	return resp
}

// summarizeResponse returns a response's error codes and deterministic fields. Lists are sorted,
// because clients look up their elements by name.
func summarizeResponse(v reflect.Value) string {
	stable := []string{
		"Group", "Topic", "Partition", "Offset", "State", "GroupState", "GroupType", "ProtocolType", "Protocol", "Generation",
		"SkipAssignment", "RelativeOffset",
	}
	var parts []string
	for field, value := range v.Fields() {
		switch value = reflect.Indirect(value); {
		case field.Name == "ErrorCode" && value.Int() == 0:
			parts = append(parts, "ok")
		case field.Name == "ErrorCode":
			parts = append(parts, kerr.TypedErrorForCode(int16(value.Int())).Message)
		case slices.Contains(stable, field.Name) && value.IsValid() && !value.IsZero():
			parts = append(parts, fmt.Sprintf("%s=%v", field.Name, value))
		case value.Kind() == reflect.Slice && value.Len() > 0 && value.Index(0).Kind() == reflect.Struct:
			var all []string
			for _, element := range value.Seq2() {
				all = append(all, "{"+summarizeResponse(element)+"}")
			}
			parts = append(parts, slices.Sorted(slices.Values(all))...)
		}
	}
	return strings.Join(parts, " ")
}
