package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// changeLeaders has all clients write and read while leaders are killed, stopped and replaced.
func (s *suite) changeLeaders() {
	// A reader that has the marker waits for the topic without messages, too.
	s.together(func(c *client) {
		_, how := c.do(soon, "read", "waiting", "leaders", "marker")
		s.note(c, waits, how)
		says, how := c.do(soon, "produce", "leaders", "none")
		c.repeats = says == "repeats"
		s.note(c, writes, how)
	})
	s.mark("marker")
	marker, _ := s.log("marker")
	s.each(waits, func(c *client) cell { return c.has("waiting", "marker", marker) })

	s.t.Log("killing the leader of an empty partition")
	dead := s.depose("leaders", s.kill)
	s.together(func(c *client) {
		for i := range 20 {
			c.send(fmt.Sprintf("%s/%d", c.id(), i))
		}
		if _, how := c.do(soon, "flush"); how.verdict != ok {
			s.note(c, writes, how)
		}
	})
	log, _ := s.log("leaders")
	s.each(waits, func(c *client) cell { return c.has("waiting", "leaders", log) })
	s.start(dead)
	s.inSync("leaders")

	s.t.Log("killing and stopping leaders under load")
	sent := s.writeThrough()
	s.t.Log("reading all")
	log, _ = s.log("leaders")
	s.each(writes, func(c *client) cell { return c.wrote(log, sent) })
	s.each(waits, func(c *client) cell {
		s.note(c, reads, c.has("waiting", "leaders", log))
		return cell{verdict: ok}
	})
	s.together(func(c *client) {
		_, how := c.do(soon, "read", "again", "leaders")
		if how.verdict == ok {
			how = c.has("again", "leaders", log)
		}
		s.note(c, again, how)
		if how.verdict == cannot {
			s.note(c, reads, how)
		}
	})
}

// writeThrough has the clients send messages steadily, while a leader is killed, the next one is
// stopped, and an operator has others lead. It returns how many each has sent.
func (s *suite) writeThrough() int {
	over := make(chan struct{})
	sent := make(chan int)
	go func() {
		next := 20
		for tick := time.NewTicker(50 * time.Millisecond); ; next++ {
			select {
			case <-over:
				sent <- next
				return
			case <-tick.C:
				for _, c := range s.clients {
					c.send(fmt.Sprintf("%s/%d", c.id(), next))
				}
			}
		}
	}()
	s.more("leaders", 200)
	dead := s.depose("leaders", s.kill)
	s.more("leaders", 200)
	if s.mode != kafka { // it needs minutes to start under load; one change shows what clients do
		s.start(dead)
		s.inSync("leaders")
		dead = s.depose("leaders", s.terminate)
		s.more("leaders", 200)
		s.start(dead)
		s.inSync("leaders")
	}
	if s.mode == "dledger" || s.mode == "isr" {
		s.handOver()
	}
	s.more("leaders", 200)
	close(over)
	n := <-sent
	s.together(func(c *client) {
		if _, how := c.do(soon, "flush"); how.verdict != ok {
			s.note(c, writes, how)
		}
	})
	if s.mode == kafka { // the later steps need all nodes
		s.start(dead)
		s.inSync("leaders")
	}
	return n
}

// handOver has each node lead in turn.
func (s *suite) handOver() {
	s.t.Helper()
	for i := range 3 {
		require.True(s.t, until(time.Minute, func() bool { // a node that is not in sync yet is passed over
			_, _ = s.processes.run("admin", "transfer", "--config", s.nodes[0].Config(), "--node", fmt.Sprint(i+1))
			return s.partition("leaders").Leader == int32(i+1)
		}), "node %d does not lead", i+1)
	}
}

// more waits until there are n more messages in a topic's first partition.
func (s *suite) more(topic string, n int64) {
	s.t.Helper()
	end := func() int64 {
		ends, err := s.topics.ListCommittedOffsets(within(s.t, 10*time.Second), topic)
		if o, found := ends.Lookup(topic, 0); err == nil && found && o.Err == nil {
			return o.Offset
		}
		return -1
	}
	first := int64(-1)
	require.True(s.t, until(time.Minute, func() bool {
		now := end()
		if first < 0 {
			first = now
		}
		return first >= 0 && now >= first+n
	}), "nothing is written")
}

// depose ends the leader of a topic's first partition, and returns it when another one leads.
func (s *suite) depose(topic string, end func(int)) int {
	s.t.Helper()
	leader := s.partition(topic).Leader
	require.Positive(s.t, leader)
	dead := int(leader) - 1
	end(dead)
	if s.mode == "master-slave" { // an operator says who leads
		next := s.nodes[(dead+1)%3].Config()
		require.True(s.t, until(30*time.Second, func() bool {
			_, err := s.processes.run("admin", "promote", "--config", next, "--group", "0")
			return err == nil
		}), "no promote")
	}
	require.True(s.t, until(time.Minute, func() bool {
		now := s.partition(topic).Leader
		return now > 0 && now != leader
	}), "nobody leads after node %d", leader)
	return dead
}

// mark writes a message to a topic.
func (s *suite) mark(topic string) {
	s.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.kafka...))
	require.NoError(s.t, err)
	defer cl.Close()
	require.NoError(s.t, cl.ProduceSync(within(s.t, time.Minute), &kgo.Record{Topic: topic, Value: []byte("marker")}).FirstErr())
}

// each notes how an operation goes with the clients for which it has gone well until now.
func (s *suite) each(op string, judge func(*client) cell) {
	s.together(func(c *client) {
		if s.results.get(c.name, op, s.mode).verdict == ok {
			s.note(c, op, judge(c))
		}
	})
}

// id is what the messages of a client begin with.
func (c *client) id() string { return strings.ReplaceAll(c.name, " ", "_") }

// wrote judges what a client has written: everything once and in order, or everything in any order
// and number if it is not idempotent.
func (c *client) wrote(log []message, sent int) cell {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failed) > 0 {
		return cell{refused, fmt.Sprintf("%d messages, the first with: %s", len(c.failed), c.failed[0])}
	}
	var numbers []int
	for _, m := range log {
		if number, own := strings.CutPrefix(m.value, c.id()+"/"); own {
			n, err := strconv.Atoi(number)
			require.NoError(c.t, err)
			numbers = append(numbers, n)
		}
	}
	if c.repeats {
		slices.Sort(numbers)
		numbers = slices.Compact(numbers)
	}
	for i, n := range numbers {
		if n != i {
			return cell{wrong, fmt.Sprintf("message %d of %d is stored where %d should be", n, sent, i)}
		}
	}
	switch {
	case len(numbers) < sent:
		return cell{wrong, fmt.Sprintf("%d of %d messages are stored", len(numbers), sent)}
	case c.repeats:
		return cell{repeats, "is not idempotent: retries can create duplicates"}
	}
	return cell{verdict: ok}
}
