// The client of NATS JetStream.

package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"net"

	"github.com/assay-project/assay/harness/target/nats/natswire"
)

// natsStream is the stream, and the subject, that the target makes for a first partition.
const natsStream = "assay-0"

func natsProtocol() protocol { return protocol{produce: natsPublishing, consume: natsPulling} }

// natsConn is a connection that has subscribed to an inbox of its own.
type natsConn struct {
	net.Conn
	frames natswire.Reader
	inbox  string
}

func newNATSConn(conn net.Conn) (*natsConn, error) {
	frames := natswire.Reader{In: bufio.NewReaderSize(conn, 64<<10), Out: conn}
	c := &natsConn{Conn: conn, frames: frames, inbox: "_INBOX." + rand.Text()}
	_, err := fmt.Fprintf(c, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB %s 1\r\n", c.inbox)
	return c, err
}

// request returns a message whose answers come to the inbox.
func (c *natsConn) request(subject string, body []byte) []byte {
	return natswire.AppendPublish(nil, subject, c.inbox, "", body)
}

// next reads one message. A JetStream error and a server status are errors.
func (c *natsConn) next() error {
	m, err := c.frames.Next()
	if len(m.Status) > 0 || bytes.HasPrefix(m.Data, []byte("{")) && bytes.Contains(m.Data, []byte(`"error"`)) {
		return fmt.Errorf("server error: %s%s", m.Status, m.Data)
	}
	return err
}

// exchange sends bytes, and reads so many answers.
func (c *natsConn) exchange(request []byte, answers int) (int, error) {
	_, err := c.Write(request)
	for i := 0; i < answers && err == nil; i++ {
		err = c.next()
	}
	return answers, err
}

// natsPublishing is protocol.produce. Several records are as many messages in one write.
func natsPublishing(conn net.Conn, _ string, records int) (step, error) {
	c, err := newNATSConn(conn)
	request := bytes.Repeat(c.request(natsStream, make([]byte, recordSize)), records)
	return func() (int, error) { return c.exchange(request, records) }, err
}

// natsPulling is protocol.consume. Each pass has a pull consumer of its own, with one replica and
// without acknowledgements.
func natsPulling(conn net.Conn, _ string, records int) (step, error) {
	c, err := newNATSConn(conn)
	consumer, left := "", 0
	return func() (int, error) {
		if left == 0 {
			consumer, left = natsStream+"."+rand.Text(), records
			config := fmt.Appendf(nil, `{"stream_name":%q,"config":{"ack_policy":"none","num_replicas":1,"mem_storage":true}}`, natsStream)
			if _, err := c.exchange(c.request("$JS.API.CONSUMER.CREATE."+consumer, config), 1); err != nil {
				return 0, fmt.Errorf("create a consumer: %w", err)
			}
		}
		batch := min(left, fetchBytes/recordSize)
		left -= batch
		return c.exchange(c.request("$JS.API.CONSUMER.MSG.NEXT."+consumer, fmt.Appendf(nil, `{"batch":%d}`, batch)), batch)
	}, err
}
