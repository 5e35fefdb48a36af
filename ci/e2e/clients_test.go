package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/trials"
)

// TestClients: every client does every operation in every mode, and with Kafka itself.
// README.md has the table that comes of it; with -update it is written anew.
func TestClients(t *testing.T) {
	trials.Integration(t, "needs real Kafka clients")
	programs := installPrograms(t)
	jars, _ := installJava(t)
	results := newTable(programs)
	for _, mode := range slices.Backward(modes) { // Kafka first: what differs from it is assay's
		if mode == kafka && (jars == "" || !*withKafka) {
			continue
		}
		t.Run(mode, func(t *testing.T) {
			var c *processes
			if mode == kafka {
				c = startKafka(t, 3)
			} else {
				c = startProcesses(t, 3, mode, modeOptions[mode]+", "+groupOptions)
			}
			results.begin(mode)
			s := &suite{processes: c, results: results, topics: newAdmin(t, c)}
			for _, p := range programs {
				s.clients = append(s.clients, p.start(t, c.kafka))
			}
			s.run()
		})
	}
	results.check(t)
}

// modeOptions make each mode keep what it has acknowledged when one node fails.
var modeOptions = map[string]string{
	"master-slave": `replication: sync, copies: "2", flush: async`,
	"dledger":      "flush: sync, read: quorum",
	"isr":          `min.insync.replicas: "2"`,
}

// suite has all clients do everything in one cluster, side by side.
type suite struct {
	*processes
	results *table
	topics  *kadm.Client
	clients []*client
}

// soon is how long a client may take for an operation: a busy machine starts a JVM in ten seconds.
const soon = 90 * time.Second

func newAdmin(t *testing.T, c *processes) *kadm.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.kafka...), kgo.MetadataMinAge(50*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

func (s *suite) run() {
	for _, topic := range []string{"codecs", "leaders", "marker"} {
		s.create(topic)
	}
	s.together(func(c *client) {
		if says, how := c.do(soon, "version"); how.verdict == ok {
			s.results.version(c.name, says)
		}
		s.administer(c)
		s.compress(c)
	})
	s.t.Log("reading what was written with each codec")
	s.checkCodecs()
	s.t.Log("changing leaders")
	s.changeLeaders()
	s.t.Log("transactions")
	s.transactions(s.mode != kafka)
	if tries(classic, s.mode) {
		s.loseCoordinator()
	}
}

// topic names a topic of a client.
func (c *client) topic(prefix string) string {
	return prefix + "-" + regexp.MustCompile("[^a-z0-9]+").ReplaceAllString(strings.ToLower(c.name), "-")
}

// together runs a function for every client at the same time.
func (s *suite) together(do func(*client)) {
	var all sync.WaitGroup
	for _, c := range s.clients {
		all.Go(func() { do(c) })
	}
	all.Wait()
}

func (s *suite) note(c *client, op string, how cell) {
	if how.verdict != ok && how.verdict != cannot {
		s.t.Logf("%s, %s: %s: %s", c.name, op, how.verdict, how.why)
	}
	s.results.note(c.name, op, s.mode, how)
}

// create makes a topic with one partition and a replica on each node. Nodes that have just started
// may not know each other yet.
func (s *suite) create(topic string) {
	s.t.Helper()
	var last error
	require.True(s.t, until(time.Minute, func() bool {
		_, last = s.topics.CreateTopic(within(s.t, 10*time.Second), 1, 3, nil, topic)
		return last == nil || strings.Contains(last.Error(), "ALREADY_EXISTS")
	}), "%s: %v", topic, last)
	s.inSync(topic)
}

// partition returns where a topic's first partition is.
func (s *suite) partition(topic string) kadm.PartitionDetail {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	topics, err := s.topics.ListTopicsWithInternal(ctx, topic)
	if err != nil || topics.Error() != nil || topics[topic].Partitions[0].Err != nil {
		return kadm.PartitionDetail{Leader: -1}
	}
	return topics[topic].Partitions[0]
}

// inSync waits until every node has all of a topic.
func (s *suite) inSync(topic string) {
	s.t.Helper()
	if s.mode == "master-slave" {
		s.sound()
	}
	require.True(s.t, until(3*time.Minute, func() bool {
		p := s.partition(topic)
		return p.Leader > 0 && len(p.ISR) == 3
	}), "%s is not in sync: %v", topic, s.partition(topic))
}

// administer has a client make, change and delete a topic of its own.
func (s *suite) administer(c *client) {
	topic := c.topic("administered")
	describes := func(want string) cell {
		var says string
		var how cell
		until(15*time.Second, func() bool { // it may ask a broker that hears of it later, or remember
			says, how = c.do(soon, "describe", topic)
			return says == want || how.verdict != ok && how.verdict != refused
		})
		if how.verdict == ok && says != want {
			return cell{wrong, fmt.Sprintf("describes %q, and it is %q", says, want)}
		}
		return how
	}
	_, how := c.do(soon, "create", topic, "2", "3", "3600000")
	s.note(c, "create", how)
	s.note(c, "describe", describes("2 3600000"))
	_, how = c.do(soon, "alter", topic, "7200000")
	if how.verdict == ok {
		how = describes("2 7200000")
	}
	s.note(c, "alter", how)
	_, how = c.do(soon, "grow", topic, "4")
	if how.verdict == ok {
		how = describes("4 7200000")
	}
	s.note(c, "add partitions", how)
	_, how = c.do(soon, "delete", topic)
	if how.verdict == ok && !until(15*time.Second, func() bool { return s.partition(topic).Leader < 0 }) {
		how = cell{wrong, "the topic is still there"}
	}
	s.note(c, "delete", how)
}

// codecs are the names of Kafka's, by their number in a batch.
var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// compress has a client write with each codec.
func (s *suite) compress(c *client) {
	for _, codec := range codecs {
		_, how := c.do(soon, "produce", "codecs", codec)
		if how.verdict == ok {
			for i := range 5 {
				c.send(fmt.Sprintf("%s/%s/%d/%s", strings.ReplaceAll(c.name, " ", "_"), codec, i, strings.Repeat("compressible", 20)))
			}
			_, how = c.do(soon, "flush")
		}
		s.note(c, codec, how)
	}
}

// checkCodecs looks at what was stored: all messages, as their client should have compressed them.
// Then every client reads what all have written.
func (s *suite) checkCodecs() {
	log, records := s.log("codecs")
	stored := map[string]int{}
	other := map[string]string{}
	for _, r := range records {
		words := strings.Split(string(r.Value), "/")
		from := words[0] + "/" + words[1]
		stored[from]++
		if as := codecs[r.Attrs.CompressionType()]; as != words[1] {
			other[from] = as
		}
	}
	s.together(func(c *client) {
		for _, codec := range codecs {
			from := strings.ReplaceAll(c.name, " ", "_") + "/" + codec
			if s.results.get(c.name, codec, s.mode).verdict != ok {
				continue
			}
			if stored[from] != 5 {
				s.note(c, codec, cell{wrong, fmt.Sprintf("%d of 5 messages are stored", stored[from])})
			} else if other[from] != "" {
				s.note(c, codec, cell{wrong, "is sent with the codec " + other[from]})
			}
		}
		_, how := c.do(soon, "read", "codecs", "codecs")
		if how.verdict == ok {
			how = c.has("codecs", "codecs", log)
		}
		s.note(c, readsCodecs, how)
	})
}

// log reads all of a topic.
func (s *suite) log(topic string) ([]message, []*kgo.Record) {
	s.t.Helper()
	ctx := within(s.t, time.Minute)
	ends, err := s.topics.ListCommittedOffsets(ctx, topic)
	require.NoError(s.t, err)
	require.NoError(s.t, ends.Error())
	end, _ := ends.Lookup(topic, 0)
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.kafka...), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	require.NoError(s.t, err)
	defer cl.Close()
	var records []*kgo.Record
	for len(records) == 0 || records[len(records)-1].Offset < end.Offset-1 {
		fetches := cl.PollFetches(ctx)
		require.NoError(s.t, ctx.Err(), "%d of %d", len(records), end.Offset)
		records = append(records, fetches.Records()...)
	}
	var log []message
	for _, r := range records {
		log = append(log, message{r.Offset, string(r.Value)})
	}
	return log, records
}
