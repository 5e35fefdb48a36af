package cli

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/systems"
)

// fakeTopic describes a single-partition topic whose replicas are on the lowest-numbered brokers.
type fakeTopic struct {
	replicas, isr int
	minISR        string // each broker's min.insync.replicas, one digit per broker
	unclean       bool
	unreported    string   // a setting that DescribeConfigs omits
	denied        kmsg.Key // the request that is not authorized, if any
}

// readOnlyKafka is a fake three-broker Kafka cluster. It fails the test on any request that could
// modify a cluster.
type readOnlyKafka struct {
	t                    *testing.T
	topics               map[string]fakeTopic
	listeners            []net.Listener
	supported, finalized atomic.Int32 // levels of metadata.version
	describeCount        atomic.Int64
}

const kafka44Level = 33

func startReadOnlyKafka(t *testing.T, topics map[string]fakeTopic) *readOnlyKafka {
	k := &readOnlyKafka{t: t, topics: topics}
	k.supported.Store(kafka44Level)
	k.finalized.Store(kafka44Level)
	for range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		k.listeners = append(k.listeners, l)
	}
	for id, l := range k.listeners {
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go k.serve(id, conn)
			}
		}()
	}
	return k
}

func (k *readOnlyKafka) serve(id int, conn net.Conn) {
	defer conn.Close()
	var size int32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		r := kbin.Reader{Src: make([]byte, size)}
		if _, err := io.ReadFull(conn, r.Src); err != nil {
			return
		}
		req := kmsg.RequestForKey(r.Int16())
		req.SetVersion(r.Int16())
		out := kbin.AppendInt32(nil, r.Int32())
		r.NullableString()
		if req.IsFlexible() {
			kmsg.SkipTags(&r)
			if req.Key() != kmsg.ApiVersions.Int16() {
				out = append(out, 0)
			}
		}
		assert.NoError(k.t, req.ReadFrom(r.Src))
		_, _ = conn.Write(kbin.AppendBytes(nil, k.respond(id, req).AppendTo(out)))
	}
}

func (k *readOnlyKafka) respond(id int, req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for key := range int16(kmsg.MaxKey + 1) { // advertise every API, so that the client suppresses no request
			if r := kmsg.RequestForKey(key); r != nil {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: r.MaxVersion()})
			}
		}
		resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: "eligible.leader.replicas.version", MaxVersionLevel: 1},
			{Name: "metadata.version", MaxVersionLevel: int16(k.finalized.Load())},
		}
		resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: "metadata.version", MaxVersion: int16(k.supported.Load())}}
	case *kmsg.MetadataResponse:
		k.metadata(req.(*kmsg.MetadataRequest), resp)
	case *kmsg.DescribeConfigsResponse:
		k.describeCount.Add(1)
		for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, k.describe(id, r.ResourceName))
		}
	default:
		k.t.Errorf("the audit sent %s", kmsg.NameForKey(req.Key()))
	}
	return resp
}

func (k *readOnlyKafka) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	assert.False(k.t, req.AllowAutoTopicCreation || req.Version < 4, "Metadata may create topics")
	for id, l := range k.listeners {
		port := int32(l.Addr().(*net.TCPAddr).Port)
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: "127.0.0.1", Port: port})
	}
	var names []string
	if req.Topics == nil {
		names = slices.Sorted(maps.Keys(k.topics))
	}
	for _, t := range req.Topics {
		names = append(names, *t.Topic)
	}
	for _, name := range names {
		out, ids := kmsg.MetadataResponseTopic{Topic: &name, IsInternal: strings.HasPrefix(name, "__")}, []int32{0, 1, 2}
		switch t, ok := k.topics[name]; {
		case !ok:
			out.ErrorCode = kerr.UnknownTopicOrPartition.Code
		case t.denied == kmsg.Metadata:
			out.ErrorCode = kerr.TopicAuthorizationFailed.Code
		default:
			out.Partitions = []kmsg.MetadataResponseTopicPartition{{Replicas: ids[:t.replicas], ISR: ids[:t.isr]}}
		}
		resp.Topics = append(resp.Topics, out)
	}
}

func (k *readOnlyKafka) describe(id int, name string) kmsg.DescribeConfigsResponseResource {
	out, t := kmsg.DescribeConfigsResponseResource{ResourceName: name}, k.topics[name]
	if t.denied == kmsg.DescribeConfigs {
		out.ErrorCode = kerr.TopicAuthorizationFailed.Code
		return out
	}
	for key, value := range map[string]string{
		"min.insync.replicas": cmp.Or(t.minISR, "222")[id : id+1], "unclean.leader.election.enable": fmt.Sprint(t.unclean),
		"flush.messages": "1000", "process.roles": "broker",
	} {
		if key == t.unreported {
			continue
		}
		out.Configs = append(out.Configs,
			kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig})
	}
	return out
}

func (k *readOnlyKafka) run(args ...string) cliResult {
	var out, errOut bytes.Buffer
	a := &app{catalog: systems.Catalog(), stdout: &out, stderr: &errOut}
	code := a.executeWithRecovery(k.t.Context(), append([]string{"contract", "--bootstrap", k.listeners[0].Addr().String()}, args...))
	return cliResult{code, out.String(), errOut.String()}
}

func (k *readOnlyKafka) audit(args ...string) (audit target.Audit) {
	r := k.run(append(args, "--json")...)
	require.NoError(k.t, json.Unmarshal([]byte(r.stdout), &audit), r.stderr)
	require.Equal(k.t, map[bool]int{false: 0, true: 2}[len(audit.Unchecked) > 0], r.code, r.stderr)
	return audit
}

// firstLosses returns each group's topics, its first scenario with a loss, and the advice for it.
func firstLosses(audit target.Audit) (all []string) {
	for _, g := range audit.Groups {
		var names []string
		for _, t := range g.Topics {
			names = append(names, t.Name)
		}
		r := g.Risks[slices.IndexFunc(g.Risks, func(r target.AuditRisk) bool { return r.Loses != "" })]
		all = append(all, fmt.Sprint(names, " ", r.Scenario, " ", r.Change))
	}
	return all
}

func TestAuditGroupsTopicsWeakestFirst(t *testing.T) {
	k := startReadOnlyKafka(t, map[string]fakeTopic{
		"safe":    {replicas: 3, isr: 3},
		"lagging": {replicas: 3, isr: 2},
		"alone":   {replicas: 3, isr: 1},
		"single":  {replicas: 1, isr: 1},
		"unclean": {replicas: 3, isr: 3, unclean: true},
		"drifted": {replicas: 3, isr: 3, minISR: "221"},
		"private": {replicas: 3, isr: 3, denied: kmsg.DescribeConfigs},
		"secret":  {denied: kmsg.Metadata},
	})
	audit := k.audit()
	require.Equal(t, []string{
		"[single] leader-loses-disk [replication.factor=3]",
		"[unclean] leader-dies [unclean.leader.election.enable=false]",
		"[alone] leader-loses-disk [restore the ISR]",
		"[drifted] leader-loses-disk [min.insync.replicas=2]",
		"[lagging] leader-alone []", // it gets no commands while it is under-replicated
		"[safe] leader-alone []",
	}, firstLosses(audit))
	require.Len(t, audit.Unchecked, 2)
	output := strings.Join(strings.Fields(k.run().stdout), " ")
	for _, want := range []string{
		"6 topics checked, 2 unchecked", "min.insync.replicas=1 (broker 2)", "assuming that producers use acks=all",
		"smallest ISR 2, 1 partition under-replicated", "1 partition below the minimum ISR", "private not authorized",
	} {
		require.Contains(t, output, want)
	}
}

func TestAuditOfNoTopicIsUnknown(t *testing.T) {
	k := startReadOnlyKafka(t, nil)
	r := k.run()
	require.Equal(t, 2, r.code, r.stderr)
	require.Contains(t, r.stdout, "UNKNOWN (exit 2): no topic was checked")
	require.Contains(t, k.run("--json").stdout, `"verdict":"unknown","exit":2,"unknown":["no topic was checked`)
}

func TestAuditCreatesNoTopic(t *testing.T) {
	r := startReadOnlyKafka(t, nil).run("--topic", "typo")
	require.Equal(t, 2, r.code, r.stderr)
	require.Contains(t, r.stdout, "does not exist")
}

func TestAuditUsesTheProducersAcks(t *testing.T) {
	k := startReadOnlyKafka(t, map[string]fakeTopic{"orders": {replicas: 3, isr: 3}, "__consumer_offsets": {replicas: 3, isr: 3}})
	file := filepath.Join(t.TempDir(), "client.properties")
	require.NoError(t, os.WriteFile(file, []byte("\ufeffacks=1\r\n"), 0o600))
	for _, flag := range []string{"--set=acks=1", "--client-config=" + file} {
		audit := k.audit(flag)
		require.Equal(t, "[orders] "+contract.LeaderDies+" [acks=all]", firstLosses(audit)[0])
		require.Equal(t, "committed offsets", audit.Groups[1].Holds)
		require.Empty(t, audit.Groups[1].Risks[0].Loses)
	}
	for flag, want := range map[string]string{
		"--set=acks=2": "invalid acks", "--set=flush.messages=1": "only acks", "--nodes=3": "omit files", file: "omit files",
		"--target=redis": "cannot audit", "--client-config=": "is empty",
	} {
		r := k.run(flag)
		require.Equal(t, 1, r.code, flag)
		require.Contains(t, r.stderr, want)
	}
}

func TestAuditOfManyTopicsWithABrokerDown(t *testing.T) {
	topics := make(map[string]fakeTopic)
	for i := range 1000 {
		topics[fmt.Sprint("t", i)] = fakeTopic{replicas: 3, isr: 3}
	}
	k := startReadOnlyKafka(t, topics)
	require.NoError(t, k.listeners[2].Close())
	group := k.audit().Groups[0]
	require.Len(t, group.Topics, 1000)
	require.Contains(t, group.Assumes, "unreachable brokers have the same defaults")
	require.Contains(t, group.Assumes, "ZooKeeper or the controllers (not evaluated) keep their data")
	require.LessOrEqual(t, k.describeCount.Load(), int64(6))
}

func TestAuditAssessesTransactions(t *testing.T) {
	topics := map[string]fakeTopic{"orders": {replicas: 3, isr: 3}}
	require.Empty(t, startReadOnlyKafka(t, topics).audit().Transactions.Hazards)

	k := startReadOnlyKafka(t, map[string]fakeTopic{"__transaction_state": {replicas: 1, isr: 1}})
	for _, flags := range [][]string{nil, {"--set=transaction.protocol=v2"}} {
		output := strings.Join(strings.Fields(k.run(flags...).stdout), " ")
		for _, want := range []string{"Which transaction state", "(KAFKA-17754): possible", "transaction.version=0 cluster"} {
			require.Contains(t, output, want)
		}
		require.NotContains(t, output, "prevented")
	}
}

func TestAuditDoesNotRateATopicWithoutKafkasSettings(t *testing.T) {
	for _, key := range []string{"min.insync.replicas", "unclean.leader.election.enable", "flush.messages"} {
		r := startReadOnlyKafka(t, map[string]fakeTopic{"orders": {replicas: 3, isr: 3, unreported: key}}).run()
		require.Equal(t, 2, r.code, r.stderr)
		require.Contains(t, strings.Join(strings.Fields(r.stdout), " "), "does not report "+key)
		require.NotRegexp(t, "at risk|no loss|Steps", r.stdout)
	}
}

func TestAuditPrintsQuotedCommandsAndLimits(t *testing.T) {
	k := startReadOnlyKafka(t, map[string]fakeTopic{"a$b": {replicas: 3, isr: 3, minISR: "111"}, "safe": {replicas: 3, isr: 3}})
	file := filepath.Join(t.TempDir(), "my client")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	out := k.run("--client-config", file).stdout
	require.Contains(t, out, fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --command-config '%s' --alter "+
		"--entity-type topics --entity-name 'a$b' --add-config min.insync.replicas=2\n", k.listeners[0].Addr(), file))
	for _, want := range []string{
		"no setting does change: min.insync.replicas=2 see below: 1", "loses its disk: up to the whole partition",
		"those settings are in force", "not confirmed upstream",
	} {
		require.Contains(t, strings.Join(strings.Fields(out), " "), want)
	}
}

func TestAuditPrintsNoCommandsForUntestedVersions(t *testing.T) {
	k := startReadOnlyKafka(t, map[string]fakeTopic{"a": {replicas: 1, isr: 1, minISR: "111"}, "b": {replicas: 3, isr: 3, minISR: "111"}})
	require.Regexp(t, `(?s)\nSteps\n.*kafka-reassign-partitions.sh.*as in \(`, k.run().stdout)
	for _, levels := range [][2]int32{{25, 25}, {kafka44Level, 25}, {kafka44Level + 1, kafka44Level}} {
		k.supported.Store(levels[0])
		k.finalized.Store(levels[1])
		out := strings.Join(strings.Fields(k.run().stdout), " ")
		require.NotRegexp(t, `\.sh |Steps`, out, levels)
		require.Regexp(t, `tested only on Kafka 4.4.0.*Target settings.*Three replicas.*Hazard: .*Guide: https://`, out, levels)
	}
}
