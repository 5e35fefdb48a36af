package e2e

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	offsetsTopic = "__consumer_offsets"
	toolsName    = "Kafka's command line tools"
	javaName     = "Apache's Java client"
)

// protocols are the values of Kafka's group.protocol, by their column in the table.
var protocols = map[string]string{classic: "classic", kip848: "consumer"}

// feed is a topic for groups. Each round writes one message to each partition, so all partitions
// end at the same offset.
type feed struct {
	*suite
	topic  string
	writer *kgo.Client
	rounds int64
}

const feedPartitions = 4

func (s *suite) newFeed(topic string) *feed {
	s.t.Helper()
	require.True(s.t, until(soon, func() bool {
		_, err := s.topics.CreateTopic(within(s.t, soon), feedPartitions, int16(len(s.kafka)), nil, topic)
		return err == nil || strings.Contains(err.Error(), "ALREADY_EXISTS")
	}), "no topic %s", topic)
	writer, err := kgo.NewClient(kgo.SeedBrokers(s.kafka...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	require.NoError(s.t, err)
	s.t.Cleanup(writer.Close)
	for node := range s.kafka { // kafkajs gives up if it asks one that has not heard of the topic
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		require.True(s.t, until(soon, func() bool {
			resp, err := req.RequestWith(within(s.t, soon), writer.Broker(node+1))
			return err == nil && resp.Topics[0].ErrorCode == 0
		}), "node %d does not know %s", node+1, topic)
	}
	return &feed{suite: s, topic: topic, writer: writer}
}

// write writes rounds. Only one goroutine at a time may call it.
func (f *feed) write(rounds int) error {
	var records []*kgo.Record
	for range rounds {
		for p := range int32(feedPartitions) {
			records = append(records, &kgo.Record{Topic: f.topic, Partition: p, Value: fmt.Appendf(nil, "%d/%d", p, f.rounds)})
		}
		f.rounds++
	}
	return f.writer.ProduceSync(within(f.t, 2*soon), records...).FirstErr()
}

// group is a consumer group whose members run in one client's program.
type group struct {
	*client
	feed     *feed
	id       string
	protocol string
	members  []string // all that it ever had
}

func (f *feed) group(c *client, id, protocol string) *group {
	return &group{client: c, feed: f, id: id, protocol: protocol}
}

// join starts a member.
func (g *group) join(member string, settings ...string) cell {
	if !slices.Contains(g.members, member) {
		g.members = append(g.members, member)
	}
	_, how := g.do(soon, append([]string{"member", g.id + member, g.id, g.feed.topic, g.protocol}, settings...)...)
	return how
}

func (g *group) leave(member string) cell {
	_, how := g.do(soon, "leave", g.id+member)
	return how
}

// becomes waits until look returns what is wanted.
func becomes(what, want string, look func(context.Context) string) cell {
	var got string
	if !untilEvery(soon, 200*time.Millisecond, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		got = look(ctx)
		return got == want
	}) {
		return cell{wrong, fmt.Sprintf("%s: %s (want %s)", what, got, want)}
	}
	return cell{verdict: ok}
}

// settles waits until the rebalance has ended, and that many members share the partitions evenly.
func (g *group) settles(members int) cell {
	want := fmt.Sprint("Stable", slices.Repeat([]int{feedPartitions / members}, members))
	return becomes("state and partitions of each member", want, func(ctx context.Context) string {
		var shares []int
		if g.protocol == "consumer" {
			all, err := g.feed.topics.DescribeConsumerGroups(ctx, g.id)
			if err != nil {
				return err.Error()
			}
			for _, m := range all[g.id].Members {
				shares = append(shares, len(m.Assignment[g.feed.topic]))
			}
			return fmt.Sprint(all[g.id].State, shares)
		}
		all, err := g.feed.topics.DescribeGroups(ctx, g.id)
		if err != nil {
			return err.Error()
		}
		described := all[g.id]
		for _, m := range described.Members {
			shares = append(shares, 0)
			if assigned, is := m.Assigned.AsConsumer(); is && len(assigned.Topics) > 0 {
				shares[len(shares)-1] = len(assigned.Topics[0].Partitions)
			}
		}
		return fmt.Sprint(described.State, shares)
	})
}

// processed returns how often the members have read each message of the first rounds.
func (g *group) processed(rounds int64) map[string]int {
	g.mu.Lock()
	defer g.mu.Unlock()
	times := map[string]int{}
	for _, member := range g.members {
		for _, m := range g.read[g.id+member+g.feed.topic] {
			if m.offset < rounds {
				times[m.value]++
			}
		}
	}
	return times
}

// catchesUp waits until the group has processed and committed every message.
func (g *group) catchesUp() cell {
	rounds := g.feed.rounds
	want := fmt.Sprint(rounds*feedPartitions, slices.Repeat([]int64{rounds}, feedPartitions))
	return becomes("messages processed, and offsets committed", want, func(ctx context.Context) string {
		offsets, err := g.feed.topics.FetchOffsets(ctx, g.id)
		if err != nil {
			return err.Error()
		}
		var committed []int64
		for _, o := range offsets.Sorted() {
			committed = append(committed, o.At)
		}
		return fmt.Sprint(int64(len(g.processed(rounds))), committed)
	})
}

// lags checks what kafka-consumer-groups --describe says of each partition.
func (g *group) lags(tools *client, lag int64) cell {
	printed, how := tools.do(soon, "kafka-consumer-groups", "--describe", "--group", g.id)
	if how.verdict != ok {
		return how
	}
	for p := range feedPartitions {
		row := fmt.Sprintf(`(?m)^%s +%s +%d +%d +%d +%d `, g.id, g.feed.topic, p, g.feed.rounds-lag, g.feed.rounds, lag)
		if !regexp.MustCompile(row).MatchString(printed) {
			return cell{wrong, "kafka-consumer-groups does not show a lag of " + strconv.FormatInt(lag, 10) + ": " + printed}
		}
	}
	return how
}

// groupsRun has one group of each client for each protocol.
type groupsRun struct {
	*feed
	groups map[*client]map[string]*group // by their column
}

// step does something with all groups that have had no trouble so far.
func (r groupsRun) step(name string, do func(*group) cell) {
	r.t.Log(time.Now().Format(time.StampMilli), name)
	r.together(func(c *client) {
		for _, column := range []string{classic, kip848} {
			if was := r.results.get(c.name, column, r.mode).verdict; was == ok || was == untested {
				how := do(r.groups[c][column])
				if how.verdict != ok && how.verdict != cannot {
					how.why = name + ": " + how.why
				}
				r.note(c, column, how)
			}
		}
	})
}

// loseCoordinator has two members in each group while the coordinator of all groups is killed. It
// stays dead.
func (s *suite) loseCoordinator() {
	r := groupsRun{s.newFeed("shared"), map[*client]map[string]*group{}}
	for _, c := range s.clients {
		r.groups[c] = map[string]*group{}
		for column, protocol := range protocols {
			r.groups[c][column] = r.group(c, c.topic(protocol), protocol)
		}
	}
	r.step("one member joins", func(g *group) cell { return g.join("a") })
	r.step("another joins", func(g *group) cell { return g.join("b") })
	r.step("they share the partitions", func(g *group) cell { return g.settles(2) })
	const early = 10
	require.NoError(s.t, r.write(early))
	r.step("before the kill", (*group).catchesUp)
	var before sync.Map
	r.step("counting", func(g *group) cell { before.Store(g, g.processed(early)); return cell{verdict: ok} })

	r.writeAround(func() { s.depose(offsetsTopic, s.kill) })
	s.topics = newAdmin(s.t, s.processes) // the old one keeps the dead coordinator until its next Metadata
	r.step("after the kill", (*group).catchesUp)
	r.step("both are still members", func(g *group) cell { return g.settles(2) })
	r.step("one leaves", func(g *group) cell { return g.leave("a") })
	r.step("the other takes over", func(g *group) cell { return g.settles(1) })
	require.NoError(s.t, r.write(5))
	r.step("it reads alone", (*group).catchesUp)
	r.step("it leaves", func(g *group) cell { return g.leave("b") })
	r.step("the early commits hold", func(g *group) cell {
		if then, _ := before.Load(g); !maps.Equal(then.(map[string]int), g.processed(early)) {
			return cell{wrong, "messages were processed again after their commit"}
		}
		return cell{verdict: ok}
	})

	const lag = 3
	require.NoError(s.t, r.write(lag))
	if tools := s.client(toolsName); tools != nil { // otherwise installJava has said so
		var turn sync.Mutex // the program does one thing at a time
		r.step("the lag", func(g *group) cell {
			turn.Lock()
			defer turn.Unlock()
			return g.lags(tools, lag)
		})
	}
}

// writeAround writes steadily before, while and after something happens.
func (f *feed) writeAround(happen func()) {
	f.t.Helper()
	for _, topic := range []string{offsetsTopic, f.topic} {
		f.inSync(topic)
	}
	ctx, stop := context.WithCancel(f.t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() {
		var err error
		untilEvery(10*soon, 50*time.Millisecond, func() bool {
			err = f.write(1)
			return err != nil || ctx.Err() != nil
		})
		done <- err
	}()
	f.more(f.topic, 10)
	happen()
	f.more(f.topic, 10)
	stop()
	require.NoError(f.t, <-done)
}

// client returns the client of a name; nil if it does not take part.
func (s *suite) client(name string) *client {
	if i := slices.IndexFunc(s.clients, func(c *client) bool { return c.name == name }); i >= 0 {
		return s.clients[i]
	}
	return nil
}
