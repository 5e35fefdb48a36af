package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// TestGroupFeatures: what Apache's Java client and Kafka's tools do with groups beyond reading.
// Kafka itself has to pass the same test.
func TestGroupFeatures(t *testing.T) {
	trials.Integration(t, "needs real Kafka clients")
	if !*withKafka {
		t.Skip("NOT TESTED: it takes too long for every run; make clients runs it")
	}
	jars, classes := installJava(t)
	if classes == "" {
		return // installJava has said so
	}
	for _, mode := range []string{kafka, "isr"} {
		t.Run(mode, func(t *testing.T) {
			var c *processes
			if mode == kafka {
				c = startKafka(t, 1)
			} else {
				c = startProcesses(t, 1, mode, groupOptions)
			}
			s := &suite{processes: c, topics: newAdmin(t, c)}
			for _, p := range javaPrograms(jars, classes) {
				s.clients = append(s.clients, p.start(t, c.kafka))
			}
			s.features()
		})
	}
}

func (s *suite) features() {
	java := s.client(javaName)
	for _, protocol := range []string{"classic", "consumer"} {
		s.staticMember(s.newFeed("static-"+protocol).group(java, "static-"+protocol, protocol))
		s.pattern(s.newFeed("old-"+protocol).group(java, "pattern-"+protocol, protocol))
	}
	g := s.newFeed("orders").group(java, "billing", "classic")
	s.cooperative(g)
	s.operate(g)
}

// all fails the test unless every step went well.
func (s *suite) all(steps ...cell) {
	s.t.Helper()
	for i, how := range steps {
		require.Equal(s.t, cell{verdict: ok}, how, "step %d", i+1)
	}
}

// revoked returns how many partitions a member of the Java client has given up.
func (g *group) revoked(member string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.read[g.id+member+"revoked"])
}

// staticMember: a static member restarts, and the other one notices nothing.
func (s *suite) staticMember(g *group) {
	settings := func(instance string) []string {
		if g.protocol == "classic" { // a slow restart must not end the session
			return []string{"group.instance.id=" + instance, "session.timeout.ms=900000"}
		}
		return []string{"group.instance.id=" + instance}
	}
	s.all(g.join("a", settings("a")...), g.join("b", settings("b")...), g.settles(2))
	require.NoError(s.t, g.feed.write(1))
	s.all(g.catchesUp())
	before := g.revoked("b")
	s.all(g.leave("a"))
	require.NoError(s.t, g.feed.write(1))
	s.all(g.join("a", settings("a")...), g.catchesUp(), g.settles(2))
	require.Equal(s.t, before, g.revoked("b"), "%s: there was a rebalance", g.id)
}

// pattern: a member subscribes by a regular expression, and finds a topic that is made later.
func (s *suite) pattern(g *group) {
	g.members = []string{"a"}
	require.NoError(s.t, g.feed.write(1))
	other := s.newFeed("new-" + g.protocol + "-not") // only a part of its name matches
	require.NoError(s.t, other.write(1))
	_, how := g.do(soon, "member", g.id+"a", g.id, "[a-z]*-"+g.protocol, g.protocol, "metadata.max.age.ms=500")
	s.all(how)
	for _, f := range []func() *feed{func() *feed { return g.feed }, func() *feed { return s.newFeed("new-" + g.protocol) }} {
		g.feed = f()
		require.NoError(s.t, g.feed.write(1))
		require.True(s.t, until(soon, func() bool { return len(g.processed(1)) == feedPartitions }), "%s does not read %s", g.id, g.feed.topic)
	}
	s.all(g.leave("a"))
	g.feed = other
	require.Empty(s.t, g.processed(1))
}

// cooperative: a member gives up only the partitions that move. Both read with read_committed,
// which hides nothing.
func (s *suite) cooperative(g *group) {
	settings := []string{
		"partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
		"isolation.level=read_committed", "session.timeout.ms=900000",
	}
	require.NoError(s.t, g.feed.write(5))
	s.all(g.join("a", settings...), g.catchesUp(), g.join("b", settings...), g.settles(2))
	require.NoError(s.t, g.feed.write(5))
	s.all(g.catchesUp())
	require.Equal(s.t, feedPartitions/2, g.revoked("a"))
}

// operate has Kafka's tools look at a group with two members and ten rounds, and change it.
func (s *suite) operate(g *group) {
	tools := s.client(toolsName)
	shows := func(pattern string, words ...string) {
		s.t.Helper()
		printed, how := tools.do(soon, words...)
		require.Regexp(s.t, pattern, printed+how.why, "%v", words)
	}
	groups := func(pattern string, words ...string) {
		s.t.Helper()
		shows(pattern, append([]string{"kafka-consumer-groups", "--group", g.id}, words...)...)
	}
	shows(`(?m)^billing +Classic +Stable`, "kafka-consumer-groups", "--list", "--type", "--state")
	shows(`(?m)^static-consumer +Consumer +Stable`, "kafka-consumer-groups", "--list", "--type", "--state")
	shows(`(?m)^static-consumer .* uniform +Stable +2`, "kafka-consumer-groups", "--group", "static-consumer", "--describe", "--state")
	shows(`(?m)(^static-consumer +\S+ +[ab] +/127\S+ +\S+ +2 .*\s+){2}`, "kafka-consumer-groups", "--group", "static-consumer", "--describe", "--members")
	groups(`(?m)^billing .* cooperative-sticky +Stable +2`, "--describe", "--state")
	groups(`(?m)(^billing .* 2 .*orders:\d,\d.*\s+){2}`, "--describe", "--members", "--verbose")
	groups(`GroupNotEmptyException`, "--delete")
	groups(`actively subscribed`, "--delete-offsets", "--topic", "orders")
	groups(`only be reset if the group 'billing' is inactive`, "--reset-offsets", "--topic", "orders", "--to-earliest", "--execute")
	s.all(g.lags(tools, 0), g.leave("a"), g.leave("b"))

	groups(`(?m)^billing +orders +3 +6`, "--reset-offsets", "--topic", "orders", "--shift-by", "-4", "--execute")
	s.all(g.lags(tools, 4))
	shows(`Processed a total of 16 messages`, "kafka-console-consumer", "--topic", "orders", "--group", g.id, "--max-messages", fmt.Sprint(4*feedPartitions))
	s.all(g.lags(tools, 0))
	shows(`"group":"billing","topic":"orders","partition":3}},"value":{"version":4,"data":{"offset":6,`, "kafka-console-consumer",
		"--topic", offsetsTopic, "--from-beginning", "--max-messages", s.records(offsetsTopic), "--formatter", "org.apache.kafka.tools.consumer.OffsetsMessageFormatter")
	groups(`(?m)^orders +1 +Successful`, "--delete-offsets", "--topic", "orders:1")
	groups(`\A[^\n]*\s+[^\n]*\s+GROUP.*\n(billing +orders +[023] .*\s+){3}\z`, "--describe")
	groups(`Deletion of requested consumer groups \('billing'\) was successful`, "--delete")
	groups(`GroupIdNotFoundException`, "--delete")
}

// records returns the number of records in a topic with one partition.
func (s *suite) records(topic string) string {
	log, _ := s.log(topic)
	return fmt.Sprint(len(log))
}
