package assess_test

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/systems"
)

const (
	replicated     = "default.replication.factor=3\nmin.insync.replicas=2\n"
	safeBroker     = "server.properties\nnode.id=1\n" + replicated
	brokerOnlyNode = safeBroker + "process.roles=broker\n"
	controller     = "controller.properties\nnode.id=9\nprocess.roles=controller\n"
	safeProducer   = "producer.properties\nacks=all\n"
	safeMaster     = "a.conf\nbrokerName=a\nbrokerRole=SYNC_MASTER\nflushDiskType=SYNC_FLUSH\ninSyncReplicas=2\ntotalReplicas=2\n"
	springAcks     = "application.properties\nspring.kafka.producer.acks="
	elr            = "eligible.leader.replicas.version"
)

// topicDescription returns a file with the output of `kafka-topics --describe` for a
// single-partition topic.
func topicDescription(name, replicas, isr string) string {
	return name + ".txt\nTopic: " + name + "\tPartitionCount: 1\tReplicationFactor: " + strconv.Itoa(len(replicas)/2+1) +
		"\tConfigs: \n\tTopic: " + name + "\tPartition: 0\tLeader: 1\tReplicas: " + replicas + "\tIsr: " + isr + "\n"
}

// evaluateContract predicts data loss from configuration files, as `assay contract` does. The first
// line of each file is its name. flags is a space-separated list of key=value pairs.
func evaluateContract(t *testing.T, flags string, files ...string) (*assess.Risks, error) {
	t.Chdir(t.TempDir())
	c := systems.Catalog()
	s := c.Default()
	s.Options = map[string]string{}
	for flag := range strings.FieldsSeq(flags) {
		switch key, value, _ := strings.Cut(flag, "="); key {
		case "nodes":
			s.Nodes, _ = strconv.Atoi(value)
			s.Pinned = append(s.Pinned, key)
		case "mode":
			s.Mode = value
		case "target":
			s.Target, s.Pinned = value, append(s.Pinned, key)
		default:
			s.Options[key] = value
		}
	}
	var paths []string
	for _, file := range files {
		name, text, _ := strings.Cut(file, "\n")
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
		paths = append(paths, name)
	}
	return assess.Contract(c, s, paths)
}

// lossLetters returns one letter per failure scenario: L if messages can be lost, ? if that is
// uncertain, and - if they are safe.
func lossLetters(risks []assess.Risk) (letters string) {
	for i := range risks {
		letters += map[[2]bool]string{{}: "-", {true, false}: "L", {true, true}: "?"}[[2]bool{risks[i].Loses != "", risks[i].Doubtful}]
	}
	return letters
}

func TestContractReportsWeakestConfiguration(t *testing.T) {
	const profiles = "application.yml\nspring.kafka.producer.acks: all\n---\n" +
		"spring.config.activate.on-profile: fast\nspring.kafka.producer.acks: 1\n"
	const strimzi = "k.yaml\napiVersion: kafka.strimzi.io/v1beta2\nkind: Kafka\nmetadata: {name: k}\nspec:\n  kafka:\n" +
		"    config: {default.replication.factor: 3, min.insync.replicas: 2, log.flush.interval.messages: 1}\n    "
	healthy, single := topicDescription("bills", "1,2,3", "1,2,3"), topicDescription("clicks", "1", "1")
	for name, c := range map[string]struct {
		flags         string
		files         []string
		want, weakest string // weakest is checked for the loss of the leader's disk
	}{
		"safe":                {"", []string{safeBroker, healthy, safeProducer}, "--L-L", ""},
		"two topics":          {"", []string{safeBroker, healthy, single}, "-LLLL", "clicks"},
		"weakest per failure": {"acks=1", []string{safeBroker, healthy, single}, "LLLLL", "clicks"},
		"shrunken ISR":        {"", []string{safeBroker, topicDescription("bills", "1,2,3", "1")}, "-LLLL", "bills"},
		"two brokers":         {"", []string{safeBroker, "b.properties\nnode.id=2"}, "-LLLL", "b.properties"},
		"profiles":            {"", []string{safeBroker, profiles}, "LLLLL", "profile fast"},
		"producer alone":      {"", []string{springAcks + "1"}, "LLLLL", "application"},
		"placeholder":         {"", []string{safeBroker, springAcks + "${ACKS}"}, "LLLLL", "application"},
		"stated placeholder":  {"acks=all", []string{safeBroker, springAcks + "${ACKS}"}, "--L-L", ""},
		"default factor":      {"", []string{"s.properties\nmin.insync.replicas=2"}, "-LL", "s.properties"},
		"stated factor":       {"nodes=3", []string{"s.properties\nmin.insync.replicas=2"}, "--L-L", ""},
		"no acks":             {"nodes=1 acks=0", []string{safeBroker}, "LLL", "server"},
		"weak controller":     {"", []string{brokerOnlyNode, controller}, "-LL", "controller.properties"},
		"controller's ISR":    {"", []string{brokerOnlyNode, controller, healthy}, "-?L?L", "controller.properties"},
		"safe controller":     {"", []string{brokerOnlyNode, controller + replicated}, "--L-L", ""},
		"old version":         {"target=kafka@3.6.0", []string{safeBroker}, "-?L?L", "server"},
		"version in the file": {"", []string{strimzi + "version: 3.9.1"}, "-?L--", "k.yaml"},
		"old metadata":        {"", []string{strimzi + "metadataVersion: 3.9-IV0"}, "-?L--", "k.yaml"},
		"ephemeral":           {"", []string{strimzi + "storage: {type: ephemeral}"}, "--L-L", ""},
		"one master":          {"", []string{safeMaster}, "-??--", ""},
		"two masters":         {"", []string{safeMaster, "b.conf\nbrokerName=b"}, "-LLLL", "b.conf"},
		"transient pool":      {"", []string{"b.conf\nbrokerName=b\ntransientStorePoolEnable=true"}, "LLLLL", "b.conf"},
	} {
		t.Run(name, func(t *testing.T) {
			for range 2 {
				r, err := evaluateContract(t, c.flags, c.files...)
				require.NoError(t, err)
				require.Equal(t, c.want, lossLetters(r.Risks))
				require.Contains(t, r.Risks[1].Weakest, c.weakest)
				slices.Reverse(c.files)
			}
		})
	}
}

func TestContractNamesOnlyDecisiveAssumptions(t *testing.T) {
	const stated = "target=kafka@4.1.0 nodes=3 " + elr + "=1"
	for _, c := range []struct {
		flags       string
		files, want []string // want lists the assumptions for the loss of the leader's disk
	}{
		{"", []string{safeBroker}, []string{"replication.factor", "acks", "version", elr}},
		{stated, []string{safeBroker, safeProducer}, nil},
		{stated, []string{safeBroker, springAcks + "${ACKS:all}"}, []string{"acks"}},
		{stated, []string{brokerOnlyNode, safeProducer}, []string{"min.insync.replicas", "unclean.leader.election.enable"}},
		{
			stated, []string{safeBroker, safeProducer, "t.txt\nTopic: t Partition: 0 Leader: 1 Replicas: 1,2,3 Isr: 1,2,3"},
			[]string{"min.insync.replicas", "unclean.leader.election.enable"},
		},
		{"nodes=1", []string{safeBroker}, nil},
		{"target=kafka min.insync.replicas=2", nil, []string{elr}},
		{"", []string{safeMaster}, []string{"sendStatus"}},
		{"target=rocketmq", nil, []string{"brokerRole", "inSyncReplicas", "sendStatus"}},
	} {
		r, err := evaluateContract(t, c.flags, c.files...)
		require.NoError(t, err)
		var got []string
		for _, s := range r.Risks[1].Assumed {
			require.Contains(t, s.Hint, " --")
			got = append(got, s.Name)
		}
		require.Equal(t, c.want, got, "%+v", c)
	}
}

func TestContractReportsSettingSources(t *testing.T) {
	r, err := evaluateContract(t, "acks=1", safeBroker)
	require.NoError(t, err)
	got := map[string]target.Setting{}
	for _, s := range r.Configurations[0].Settings {
		got[s.Name] = target.Setting{Value: s.Value, Source: s.Source, File: s.File, Line: s.Line}
	}
	require.Equal(t, target.Setting{Value: "2", Source: target.FromFile, File: "server.properties", Line: 3}, got["min.insync.replicas"])
	require.Equal(t, target.Setting{Value: "false", Source: target.FromDefault}, got["unclean.leader.election.enable"])
	require.Equal(t, target.Setting{Value: "1", Source: target.FromFlag}, got["acks"])
	require.Equal(t, target.Assumed, got["version"].Source)
}

func TestContractEvaluatesOffsetsSeparately(t *testing.T) {
	for _, c := range []struct {
		flags             string
		files             []string
		messages, offsets string
	}{
		{"nodes=3", []string{safeBroker + "offsets.topic.replication.factor=1"}, "--L-L", "-LL"},
		{"", []string{safeBroker, topicDescription("__consumer_offsets", "1", "1")}, "--L-L", "-LL"},
		{"acks=1", []string{safeBroker}, "LLLLL", "--L-L"},
	} {
		r, err := evaluateContract(t, c.flags, c.files...)
		require.NoError(t, err)
		require.Equal(t, c.messages, lossLetters(r.Risks))
		require.Equal(t, c.offsets, lossLetters(r.Offsets))
	}
}

func TestContractRejectsUnsupportedInput(t *testing.T) {
	_, err := evaluateContract(t, "", safeBroker, "web.properties\nserver.port=8080")
	require.ErrorContains(t, err, "web.properties")
	_, err = evaluateContract(t, "", safeMaster, "slave.conf\nbrokerName=b\nbrokerRole=SLAVE")
	require.ErrorContains(t, err, "slave.conf")
	_, err = evaluateContract(t, "target=kafka@7.6.0")
	require.ErrorContains(t, err, "Confluent")
}

// A failover loses messages only if there are more replicas and the producer does not wait for them.
func TestContractReportsJointlyDecisiveAssumptions(t *testing.T) {
	r, err := evaluateContract(t, "", "server.properties\nnode.id=1")
	require.NoError(t, err)
	require.Empty(t, r.Risks[0].Loses)
	require.Len(t, r.Risks[0].Assumed, 3)
	require.Equal(t, "ephemeral storage", r.Risks[0].Assumed[0].Name, "it is decisive alone, and must not hide the pair")
	require.Equal(t, "acks", r.Risks[0].Assumed[2].Name)
}
