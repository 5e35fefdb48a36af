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

	"github.com/assay-project/assay/internal/trials"
)

// TestAnswers: the broker answers group and topic requests as Apache Kafka does, even when several
// things are wrong at once. With -kafka, Kafka is asked too, and -update records its responses.
func TestAnswers(t *testing.T) {
	trials.Integration(t, "needs real Kafka clients")
	const file = "testdata/kafka-answers.txt"
	if *withKafka {
		says := interview(t, startKafka(t, 1))
		if *update {
			require.NoError(t, os.WriteFile(file, []byte(says), 0o644))
		}
		golden, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, string(golden), says, "Kafka itself")
	}
	golden, err := os.ReadFile(file)
	require.NoError(t, err)
	want := strings.Split(string(golden), "\n")
	got := strings.Split(interview(t, startProcesses(t, 1, "isr", groupOptions)), "\n")
	require.Len(t, got, len(want), "`make clients` asks Kafka anew")
	for i := range want {
		question, _, _ := strings.Cut(want[i], ": ")
		if own, differs := deliberate[question]; differs {
			require.NotEqual(t, want[i], question+": "+own, "it is no difference any more")
			want[i] = question + ": " + own
		}
		if got[i] != want[i] {
			t.Errorf("\n got %s\nwant %s", got[i], want[i])
		}
	}
}

// deliberate has the answers that differ from Kafka's on purpose.
var deliberate = map[string]string{
	// A failover may lose a group. Its members then join again; GROUP_ID_NOT_FOUND would end them.
	"ConsumerGroupHeartbeat 1, unknown group":                  "UNKNOWN_MEMBER_ID",
	"ConsumerGroupHeartbeat 1, stranger to a group of offsets": "UNKNOWN_MEMBER_ID",
	// Generations go on from the epochs, so no number is used twice.
	"JoinGroup 3, joins an empty consumer group": "ok Generation=3 Protocol=range {}",
	// The broker accepts at most 100.
	"values of min.insync.replicas": `INT ["1" "4" "10" "23"]`,
}

// asker sends requests of exact versions to one node, and notes the answers.
type asker struct {
	t       *testing.T
	address string
	topic   [16]byte // the id of the topic "read"
	notes   strings.Builder
}

// interview asks a new cluster of one node all questions, and returns a line for each.
func interview(t *testing.T, c *processes) string {
	a := &asker{t: t, address: c.kafka[0]}
	admin := newAdmin(t, c)
	require.True(t, until(soon, func() bool {
		_, _ = admin.CreateTopics(within(t, soon), 2, 1, nil, "read", "unread")
		topics, err := admin.ListTopics(within(t, soon), "read", "unread")
		a.topic = topics["read"].ID
		return err == nil && topics.Error() == nil
	}), "no topics")
	a.elsewhere()
	require.True(t, until(soon, func() bool {
		a.ask(0, &kmsg.FindCoordinatorRequest{CoordinatorKey: "any"})
		return a.ask(7, &kmsg.OffsetFetchRequest{Group: "any"}).(*kmsg.OffsetFetchResponse).ErrorCode == 0
	}), "no coordinator")
	a.unknownGroups()
	a.joins()
	a.classicGroup()
	a.staticMembers()
	a.offsets()
	a.badBeats()
	a.consumerGroup()
	a.staticConsumers()
	a.lists()
	a.internalTopicPattern()
	a.settingValues()
	a.invalidRecords()
	a.storedBatches()
	return a.notes.String()
}

// post sends a request on a connection of its own.
func (a *asker) post(version int16, req kmsg.Request) net.Conn {
	conn, err := new(net.Dialer).DialContext(a.t.Context(), "tcp", a.address)
	require.NoError(a.t, err)
	require.NoError(a.t, conn.SetDeadline(time.Now().Add(soon)))
	a.t.Cleanup(func() { _ = conn.Close() })
	req.SetVersion(version)
	_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("asker")).AppendRequest(nil, req, 1))
	require.NoError(a.t, err)
	return conn
}

func (a *asker) ask(version int16, req kmsg.Request) kmsg.Response {
	conn := a.post(version, req)
	defer func() { _ = conn.Close() }()
	size := kbin.Reader{Src: make([]byte, 4)}
	_, err := io.ReadFull(conn, size.Src)
	require.NoError(a.t, err, "%+v", req)
	frame := make([]byte, size.Int32())
	_, err = io.ReadFull(conn, frame)
	require.NoError(a.t, err)
	resp, header := req.ResponseKind(), 4
	if resp.IsFlexible() {
		header++ // no tags
	}
	require.NoError(a.t, resp.ReadFrom(frame[header:]))
	return resp
}

// note asks with each version, and returns the last answer.
func (a *asker) note(question string, req kmsg.Request, versions ...int16) (resp kmsg.Response) {
	for _, version := range versions {
		resp = a.ask(version, req)
		fmt.Fprintf(&a.notes, "%s %d, %s: %s\n", kmsg.NameForKey(req.Key()), version, question, gist(reflect.ValueOf(resp).Elem()))
	}
	return resp
}

// gist returns the error codes of an answer, with the fields that do not differ from run to run.
// Lists are sorted, because clients look their elements up by name.
func gist(v reflect.Value) string {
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
				all = append(all, "{"+gist(element)+"}")
			}
			parts = append(parts, slices.Sorted(slices.Values(all))...)
		}
	}
	return strings.Join(parts, " ")
}
