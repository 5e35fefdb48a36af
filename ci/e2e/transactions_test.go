package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/trials"
)

// TestClients runs the Java client with version 2 of the protocol (KIP-890). Here it must use the old
// one, as it does in a cluster whose transaction.version was never raised.
func TestOldTransactionProtocol(t *testing.T) {
	trials.Integration(t, "needs real Kafka clients")
	jars, classes := installJava(t)
	if classes == "" {
		t.Skip("needs Java and Maven")
	}
	for _, mode := range modes[:3] {
		t.Run(mode, func(t *testing.T) {
			c := startProcesses(t, 3, mode, modeOptions[mode]+", "+groupOptions+`, transaction.version: "1"`)
			java := javaPrograms(jars, classes)[0].start(t, c.kafka)
			s := &suite{processes: c, results: newTable(nil), topics: newAdmin(t, c), clients: []*client{java}}
			s.transactions(false)
			for _, op := range txnOperations {
				require.Equal(t, cell{verdict: ok}, s.results.get(javaName, op, mode), op)
			}
		})
	}
}

// txnInput is a topic with one message, which transactions consume.
const txnInput = "txn-input"

// transactions runs the transactional operations of all clients. v2 says whether the cluster offers
// version 2 of the protocol.
func (s *suite) transactions(v2 bool) {
	s.create(txnInput)
	s.mark(txnInput)
	for _, c := range s.clients {
		s.create(c.topic("txn"))
	}
	s.together(func(c *client) {
		w := &txnWriter{suite: s, client: c, output: c.topic("txn")}
		s.note(c, txnCommit, w.commits())
		s.note(c, txnAbort, w.aborts())
		s.note(c, txnOffsets, w.commitsOffsets())
		s.note(c, txnFencing, w.isFenced())
	})
	if java := s.client(javaName); java != nil {
		records, err := s.readCommitted(java.topic("txn"))
		require.NoError(s.t, err)
		require.Greater(s.t, len(records), 2)
		require.Equal(s.t, v2, records[2].ProducerEpoch > records[0].ProducerEpoch, "each transaction has an epoch only in version 2")
	}
	s.isolation()
}

// txnWriter writes transactions with one client to a topic of its own.
type txnWriter struct {
	suite     *suite
	client    *client
	output    string   // the topic, and the transactional ID
	committed []string // the values that must be visible
}

// do runs operations until one fails.
func (w *txnWriter) do(operations ...string) (how cell) {
	for _, op := range operations {
		if _, how = w.client.do(soon, op); how.verdict != ok {
			break
		}
	}
	return how
}

func (w *txnWriter) begin(producer string) string { return "begin " + producer + " " + w.output }

func (w *txnWriter) write(producer, value string) string {
	return "write " + producer + " " + w.output + " " + value
}

// adds checks that successful operations have made exactly these values visible.
func (w *txnWriter) adds(how cell, values ...string) cell {
	if how.verdict != ok {
		return how
	}
	w.committed = append(w.committed, values...)
	records, err := w.suite.readCommitted(w.output)
	var got []string
	for _, r := range records {
		got = append(got, string(r.Value))
	}
	if err != nil || !slices.Equal(got, w.committed) {
		return cell{wrong, fmt.Sprintf("read_committed returns %q (want %q): %v", got, w.committed, err)}
	}
	return how
}

func (w *txnWriter) commits() cell {
	how := w.do(w.begin("a"), w.write("a", "one"), w.write("a", "two"), "end a commit")
	if how.verdict == cannot {
		return w.adds(w.do("transact "+w.output), "0")
	}
	return w.adds(how, "one", "two")
}

func (w *txnWriter) aborts() cell {
	how := w.do(w.begin("a"), w.write("a", "aborted"), "end a abort", w.begin("a"), w.write("a", "three"), "end a commit")
	return w.adds(how, "three")
}

func (w *txnWriter) commitsOffsets() cell {
	for _, step := range []struct {
		end    string
		offset int64
		values []string
	}{{"abort", -1, nil}, {"commit", 1, []string{"output"}}} {
		id := w.output + "-" + step.end
		how := w.do("consume "+id+" "+txnInput, w.write(id, "output"), "end "+id+" "+step.end)
		if how = w.adds(how, step.values...); how.verdict != ok {
			return how
		}
		if got, err := w.suite.stableOffset(id); err != nil || got != step.offset {
			return cell{wrong, fmt.Sprintf("offset %d after the %s (want %d): %v", got, step.end, step.offset, err)}
		}
	}
	return cell{verdict: ok}
}

func (w *txnWriter) isFenced() cell {
	if how := w.do(w.begin("a"), w.write("a", "zombie"), w.begin("b"), w.write("b", "successor")); how.verdict != ok {
		return how
	}
	if how := w.do("end a commit"); how.verdict != refused || !fencedError.MatchString(how.why) {
		return cell{wrong, fmt.Sprintf("the commit of a fenced producer: %s %s", how.verdict, how.why)}
	}
	return w.adds(w.do("end b commit"), "successor")
}

// fencedError matches how clients word PRODUCER_FENCED and INVALID_PRODUCER_EPOCH.
var fencedError = regexp.MustCompile(`(?i)fence|epoch`)

// stableOffset returns a group's offset of txnInput once no transaction can change it; -1: none.
func (s *suite) stableOffset(group string) (offset int64, err error) {
	until(soon, func() bool {
		var all kadm.OffsetResponses
		if all, err = s.topics.FetchOffsets(kadm.RequireStable(within(s.t, soon)), group); err == nil {
			err = all.Error()
		}
		offset = -1
		if o, found := all.Lookup(txnInput, 0); found {
			offset = o.At
		}
		return err == nil
	})
	return offset, err
}

// readCommitted returns the committed records of a topic. It appends a sentinel, which becomes
// visible when all earlier transactions have their markers.
func (s *suite) readCommitted(topic string) (records []*kgo.Record, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.kafka...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, sentinel := within(s.t, soon), &kgo.Record{Topic: topic}
	for err = cl.ProduceSync(ctx, sentinel).FirstErr(); err == nil; err = ctx.Err() {
		for r := range cl.PollFetches(ctx).RecordsAll() {
			if r.Offset >= sentinel.Offset {
				return records, nil
			}
			if r.Attrs.IsTransactional() {
				records = append(records, r)
			}
		}
	}
	return records, err
}

// isolation has every client read with read_committed: past an aborted transaction, and not into an
// open one, which is aborted later.
func (s *suite) isolation() {
	const topic = "isolation"
	s.create(topic)
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.kafka...), kgo.TransactionalID(topic), kgo.TransactionTimeout(5*soon))
	require.NoError(s.t, err)
	defer cl.Close()
	write := func(value string) message {
		r := &kgo.Record{Topic: topic, Value: []byte(value)}
		require.NoError(s.t, cl.BeginTransaction())
		require.NoError(s.t, cl.ProduceSync(within(s.t, soon), r).FirstErr())
		return message{r.Offset, value}
	}
	end := func(how kgo.TransactionEndTry) { require.NoError(s.t, cl.EndTransaction(within(s.t, soon), how)) }
	write("aborted")
	end(kgo.TryAbort)
	log := []message{write("first")}
	end(kgo.TryCommit)
	write("open")
	s.together(func(c *client) {
		_, how := c.do(soon, "committed", topic, topic)
		s.note(c, txnIsolation, how)
	})
	reads := func(c *client) cell { return c.has(topic, topic, log) }
	s.each(txnIsolation, reads)
	s.inspectTransaction(topic)
	end(kgo.TryAbort)
	log = append(log, write("second"))
	end(kgo.TryCommit)
	s.each(txnIsolation, reads)
}

// inspectTransaction has kafka-transactions show an open transaction, whose ID is its topic's name.
func (s *suite) inspectTransaction(topic string) {
	tools := s.client(toolsName)
	if tools == nil { // it was not selected, or installJava has said so
		return
	}
	for command, want := range map[string]string{
		"list":                                 `(?m)^` + topic + `\s.*Ongoing`,
		"describe --transactional-id " + topic: `Ongoing.*` + topic + `-0`,
		"describe-producers --partition 0 --topic " + topic: `(?m)\s4\s*$`, // its first offset
		"find-hanging --topic " + topic:                     `Duration\(min\)\s*$`,
	} {
		printed, how := tools.do(soon, "kafka-transactions", command)
		require.Regexp(s.t, want, printed+how.why, command)
	}
}
