package reference

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

func masterSlaveSpec(nodes int, keysAndValues ...string) Spec {
	s := Spec{Mode: MasterSlave, Nodes: nodes, Options: map[string]string{}}
	for i := 0; i < len(keysAndValues); i += 2 {
		s.Options[keysAndValues[i]] = keysAndValues[i+1]
	}
	return s
}

func TestInvalidSpecsAreRejected(t *testing.T) {
	for name, c := range map[string]struct {
		spec Spec
		want []string
	}{
		"mode":                {Spec{Mode: "paxos", Nodes: 3}, []string{`unknown mode "paxos"`, "master-slave"}},
		"trims":               {masterSlaveSpec(3, "trims", "true"), []string{"needs retention.bytes"}},
		"unclean trims":       {masterSlaveSpec(3, "failover", "controller", "unclean", "true", "retention.ms", "3600000", "trims", "true"), []string{"unclean elections or eligible"}},
		"compacted trims":     {masterSlaveSpec(3, "cleanup.policy", "compact", "retention.ms", "3600000", "trims", "true"), []string{"indistinguishable from a lost one"}},
		"compacted retries":   {masterSlaveSpec(3, "cleanup.policy", "compact", "idempotence", "false", "retries", "3"), []string{"non-idempotent retries"}},
		"no mode":             {Spec{Nodes: 3}, []string{`unknown mode ""`}},
		"no nodes":            {masterSlaveSpec(0), []string{"bad number of nodes 0 (want 1 to 64)"}},
		"nodes":               {masterSlaveSpec(1000), []string{"bad number of nodes 1000"}},
		"unknown key":         {masterSlaveSpec(3, "replcation", "sync"), []string{`no option "replcation"`, "replication,", "acks,", "visible"}},
		"other mode":          {masterSlaveSpec(3, "min.insync.replicas", "2"), []string{`no option "min.insync.replicas"`}},
		"broker value":        {masterSlaveSpec(3, "flush", "often"), []string{"flush", "often", "async, sync or leader"}},
		"client value":        {masterSlaveSpec(3, "acks", "2"), []string{`acks="2"`, "all, 1, 0 or ladder"}},
		"retries":             {masterSlaveSpec(3, "retries", "-1"), []string{`retries="-1"`, "0 to 1000"}},
		"read-from value":     {masterSlaveSpec(3, "read-from", "anyone"), []string{"leader or follower"}},
		"ladder and blind":    {masterSlaveSpec(3, "acks", "ladder", "resend", "blind"), []string{"acks=ladder with resend=blind needs idempotence=false"}},
		"ladder and retries":  {masterSlaveSpec(3, "acks", "ladder", "retries", "3"), []string{"acks=ladder needs retries=0"}},
		"on-timeout, async":   {masterSlaveSpec(3, "replication", "async", "on-timeout", "degrade"), []string{"on-timeout=degrade needs replication=sync"}},
		"degrade and retries": {masterSlaveSpec(3, "replication", "sync", "on-timeout", "degrade", "retries", "3"), []string{"on-timeout=degrade needs retries=0"}},
		"idempotence":         {masterSlaveSpec(3, "acks", "1", "idempotence", "true"), []string{"idempotence=true needs acks=all, not 1"}},
		"bad idempotence":     {masterSlaveSpec(3, "idempotence", "maybe"), []string{"true or false"}},
		"uneven groups":       {masterSlaveSpec(3, "groups", "2"), []string{"divides 3 nodes evenly"}},
		"too many groups":     {masterSlaveSpec(2, "groups", "4"), []string{"groups=4"}},
		"copies":              {masterSlaveSpec(2, "replication", "sync", "copies", "3"), []string{"copies=3 (want 1 to 2"}},
		"copies in group":     {masterSlaveSpec(4, "replication", "sync", "copies", "3", "groups", "2"), []string{"copies=3 (want 1 to 2"}},
		"copies, async":       {masterSlaveSpec(3, "replication", "async", "copies", "2"), []string{"replication=sync"}},
		"min ISR":             {Spec{Mode: ISR, Nodes: 3, Options: map[string]string{"min.insync.replicas": "4"}}, []string{"min.insync.replicas=4 (want 1 to 3"}},
		"min ISR, controller": {masterSlaveSpec(3, "failover", "controller", "all-ack", "true", "min-in-sync", "4", "controllers", "3"), []string{"min-in-sync=4 (want 1 to 3"}},
		"follower reads":      {masterSlaveSpec(3, "read-from", "follower"), []string{"follower-read=true"}},
		"no followers":        {masterSlaveSpec(2, "read-from", "follower", "follower-read", "true", "groups", "2"), []string{"no follower to read from"}},
	} {
		t.Run(name, func(t *testing.T) {
			err := validateSpec(c.spec)
			require.Error(t, err)
			for _, w := range c.want {
				require.ErrorContains(t, err, w)
			}
			tg := Target()
			_, err = tg.New(target.Config(c.spec), target.Place{})
			require.Error(t, err)
			_, err = tg.Effective(target.Config(c.spec))
			require.Error(t, err)
		})
	}
}

func TestSettings(t *testing.T) {
	settings, err := masterSlaveSpec(3).Settings()
	require.NoError(t, err)
	require.Equal(t, topology{groups: 1, partitions: 3, ackReplicas: 2, values: settings.topology.values}, settings.topology)
	require.Equal(t, kafkaclient.Options{Acks: -1, Idempotence: true, Resend: kafkaclient.ResendSome, Partitions: 3}, settings.Client)
	require.Equal(t, withCoordinatorDefaults(map[string]string{
		"acks": "all", "auto.create.topics.enable": "true", "checkpoint.bytes": "268435456", "cleanup.policy": "delete", "copies": "2", "failover": "none", "flush": "sync", "flush.interval.ms": "500", "follower-read": "false", "groups": "1",
		"idempotence": "true", "linger.ms": "0", "trims": "false", "message.max.bytes": "1048588", "message.timestamp.after.max.ms": "3600000", "on-timeout": "weak", "partitions": "3", "read-from": "leader", "replication": "sync", "replication.timeout.ms": "3000", "retention.bytes": "-1", "retention.ms": "-1",
		"resend": "some", "retries": "0", "segment.bytes": "67108864", "socket.request.max.bytes": "104857600", "visible": "replicated",
	}), settings.Effective())

	settings, err = masterSlaveSpec(3, "replication", "sync", "acks", "1", "retries", "5", "partitions", "7", "follower-read", "true", "read-from", "follower",
		"replication.timeout.ms", "500").Settings()
	require.NoError(t, err)
	require.Equal(t, topology{groups: 1, partitions: 7, ackReplicas: 2, followerRead: true, values: settings.topology.values}, settings.topology)
	require.Equal(t, kafkaclient.Options{Acks: 1, Retries: 5, ReadFollower: true, Resend: kafkaclient.ResendSome, Partitions: 7}, settings.Client, "idempotence is off without acks=all")
	require.Equal(t, "false", settings.Effective()["idempotence"])
	require.Equal(t, "2", settings.Effective()["copies"])
}

// A stated option overrides the preset, and no default contradicts it or needs a missing follower.
func TestDurabilityDefaults(t *testing.T) {
	for _, c := range []struct {
		mode        string
		nodes       int
		given, want string
	}{
		{MasterSlave, 2, "", "replication=sync copies=2 flush=sync"},
		{MasterSlave, 1, "", "replication=async copies=1 flush=sync"},
		{MasterSlave, 2, "groups=2", "replication=async copies=1 flush=sync"},
		{MasterSlave, 3, "replication=async", "replication=async copies=1 flush=sync"},
		{MasterSlave, 3, "preset=vendor", "replication=async copies=1 flush=async"},
		{MasterSlave, 3, "preset=vendor replication=sync", "replication=sync copies=2 flush=async"},
		{MasterSlave, 3, "failover=controller", "all-ack=true min-in-sync=2 flush=sync"},
		{MasterSlave, 1, "failover=controller controllers=3", "all-ack=true min-in-sync=1 flush=sync"},
		{MasterSlave, 3, "failover=controller all-ack=false", "all-ack=false min-in-sync=1 flush=sync"},
		{MasterSlave, 3, "failover=controller preset=vendor", "all-ack=false min-in-sync=1 flush=async"},
		{DLedger, 3, "", "flush=sync flush.interval.ms=500"},
		{DLedger, 3, "preset=vendor", "flush=async flush.interval.ms=10"},
		{ISR, 2, "", "min.insync.replicas=2 flush.messages=1"},
		{ISR, 1, "controllers=3", "min.insync.replicas=1 flush.messages=1"},
		{ISR, 3, "min.insync.replicas=1", "min.insync.replicas=1 flush.messages=1"},
		{ISR, 3, "preset=vendor", "min.insync.replicas=1 flush.messages=" + neverFlush},
	} {
		config := target.Config{Mode: c.mode, Nodes: c.nodes, Options: setup(0, 0, c.given).Options}
		effective, err := Target().Effective(config)
		require.NoError(t, err, "%+v", c)
		require.Subset(t, effective, setup(0, 0, c.want).Options, "%+v", c)
		config.Options = effective
		require.NoError(t, validateSpec(specFromEffective(config)), "%+v", c)
	}
}

// With failover=controller, master-slave mode has different options, supports dedicated
// controllers, and uses the isr admin client.
func TestFailover(t *testing.T) {
	settings, err := masterSlaveSpec(2, "failover", "controller", "all-ack", "true", "min-in-sync", "2", "controllers", "3").Settings()
	require.NoError(t, err)
	require.Equal(t, 3, settings.controllers)
	require.Equal(t, withCoordinatorDefaults(map[string]string{
		"acks": "all", "all-ack": "true", "auto.create.topics.enable": "true", "checkpoint.bytes": "268435456", "cleanup.policy": "delete", "controllers": "3", "failover": "controller", "flush": "sync", "groups": "1",
		"idempotence": "true", "linger.ms": "0", "trims": "false", "message.max.bytes": "1048588", "message.timestamp.after.max.ms": "3600000", "min-in-sync": "2", "partitions": "3", "read-from": "leader", "replication.timeout.ms": "3000", "retention.bytes": "-1", "retention.ms": "-1",
		"resend": "some", "retries": "0", "segment.bytes": "67108864", "socket.request.max.bytes": "104857600", "unclean": "false",
	}), settings.Effective())
	roundTripped := masterSlaveSpec(2)
	roundTripped.Options = settings.Effective()
	require.NoError(t, validateSpec(roundTripped))
	require.Implements(t, (*harness.Controlled)(nil), settings.mode.newOperator(&topicAdmin{}))
	require.ErrorContains(t, validateSpec(masterSlaveSpec(5, "controllers", "3")), "needs failover=controller")
	require.ErrorContains(t, validateSpec(masterSlaveSpec(5, "all-ack", "true")), "needs failover=controller")
	require.ErrorContains(t, validateSpec(masterSlaveSpec(5, "failover", "controller", "copies", "2")), "option copies cannot be combined with failover=controller (want acks, all-ack")
}

func TestNodeConfigs(t *testing.T) {
	s := masterSlaveSpec(4, "groups", "2", "acks", "1", "flush", "sync")
	settings, err := s.Settings()
	require.NoError(t, err)
	members := settings.members(func(n harness.NodeID, port string) string {
		return string(n) + map[string]string{"kafka": ":9092", "peer": ":7000"}[port]
	})
	configs := s.nodeConfigs(members)
	require.Len(t, configs, 4)
	for i, c := range configs {
		require.Equal(t, int32(i+1), c.ID)
		require.Equal(t, MasterSlave, c.Mode)
		require.Equal(t, fmt.Sprintf("n%d:9092", i+1), c.Listen)
		require.Equal(t, fmt.Sprintf("n%d:7000", i+1), c.Peer)
		require.Equal(t, map[string]string{"groups": "2", "flush": "sync"}, c.Options, "brokers must not receive client options")
		_, err := masterslave.ParseOptions(c.Options)
		require.NoError(t, err)
		require.Len(t, c.Nodes, 4)
		require.Equal(t, []int32{0, 0, 1, 1}[i], c.Nodes[i].Group)
	}
	require.Equal(t, [][]harness.NodeID{{"n1", "n2"}, {"n3", "n4"}}, (&Admin{Members: func() []replication.Member { return members }}).Groups())
}

// A system describes how to start its nodes in every environment, before any of them is running.
func TestSystem(t *testing.T) {
	addr := func(n harness.NodeID, port string) string { return string(n) + ":" + port }
	s, err := Target().New(target.Config(masterSlaveSpec(2, "flush", "sync")), target.Place{Addr: addr})
	require.NoError(t, err)
	require.Equal(t, []harness.NodeID{"n1", "n2"}, s.Nodes)
	p, err := s.Process("n2")
	require.NoError(t, err)
	require.Equal(t, []string{"node", "--config", "node.yaml"}, p.Args)
	require.Contains(t, string(p.Files["node.yaml"]), "kafka: n1:kafka")
	require.Contains(t, string(p.Files["node.yaml"]), "data: data\n")
	c, err := s.Container("n1")
	require.NoError(t, err)
	require.Equal(t, "/data", c.Data)
	require.Contains(t, string(c.Files["/etc/assay/node.yaml"]), "flush: sync")
	_, err = s.Container("n3")
	require.ErrorContains(t, err, "n3")
	for _, file := range []string{"log.seg", "meta"} {
		require.Equal(t, file == "log.seg", s.Sim.Log(file))
	}
}

// Dedicated controllers are added to the requested number of brokers.
func TestDedicatedControllerNodes(t *testing.T) {
	c := masterSlaveSpec(2, "controllers", "3", "min.insync.replicas", "2")
	c.Mode = ISR
	s, err := Target().New(target.Config(c), target.Place{Addr: func(n harness.NodeID, port string) string { return string(n) + ":" + port }})
	require.NoError(t, err)
	require.Equal(t, []harness.NodeID{"n1", "n2", "n3", "n4", "n5"}, s.Nodes)
	require.Equal(t, [][]harness.NodeID{{"n1", "n2"}}, s.Operator.(harness.Groups).Groups())
	last, err := s.Process("n5")
	require.NoError(t, err)
	file := string(last.Files["node.yaml"])
	require.Equal(t, 3, strings.Count(file, "controller: true"))
	require.Equal(t, 5, strings.Count(file, "group: 0"))
	require.Contains(t, file, `default.replication.factor: "2"`)

	c.Nodes = maxNodes - 2
	require.ErrorContains(t, validateSpec(c), "that makes 65 nodes")
}

func TestOptionsAreComplete(t *testing.T) {
	seen := make(map[string]bool)
	for _, o := range Options() {
		require.NotEmpty(t, o.Doc, o.Name)
		require.NotEmpty(t, o.Allowed, o.Name)
		require.NotEmpty(t, o.Modes, o.Name)
		for _, mode := range o.Modes {
			require.False(t, seen[mode+" "+o.Name], "%s twice in mode %s", o.Name, mode)
			seen[mode+" "+o.Name] = true
			s := withDefault(o)
			s.Mode = mode
			require.NoError(t, validateSpec(s), "the default of %s can be given in mode %s", o.Name, mode)
		}
	}
}

// withDefault returns a spec that explicitly sets an option to its default, along with any option
// that it requires.
func withDefault(o harness.Option) Spec {
	s := masterSlaveSpec(3, o.Name, o.Default)
	if o.Name == "all-ack" || o.Name == "min-in-sync" {
		s.Options["failover"] = "controller"
	}
	return s
}

// validateSpec returns a spec's validation error, or nil.
func validateSpec(s Spec) error {
	_, err := s.Settings()
	return err
}

// withCoordinatorDefaults adds the defaults of the preset, consumer group and transaction options.
func withCoordinatorDefaults(options map[string]string) map[string]string {
	maps.Copy(options, map[string]string{
		"group.consumer.heartbeat.interval.ms": "5000", "group.consumer.session.timeout.ms": "45000", "group.initial.rebalance.delay.ms": "3000",
		"group.max.session.timeout.ms": "1800000", "group.min.session.timeout.ms": "6000", "offsets": "log", "offsets.copy.interval.ms": "3000",
		"offsets.flush.interval.ms": "5000", "offsets.retention.check.interval.ms": "600000", "offsets.retention.minutes": "10080",
		"offsets.topic.num.partitions": "4", "preset": "durable", "reverse-sync": "false",
		"transaction.max.timeout.ms": "900000", "transaction.partition.verification.enable": "true", "transaction.version": "2",
		"transaction.state.log.num.partitions": "4", "transactional.id.expiration.ms": "604800000",
	})
	return options
}
