// The client of NATS JetStream.

package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"strconv"
)

// natsStream is the stream, and the subject, that the target makes for a first partition.
const natsStream = "assay-0"

func natsProtocol() protocol { return protocol{produce: natsPublishing, consume: natsPulling} }

// natsConn is a connection that has subscribed to an inbox of its own.
type natsConn struct {
	net.Conn
	in    *bufio.Reader
	inbox string
}

func newNATSConn(conn net.Conn) (*natsConn, error) {
	c := &natsConn{Conn: conn, in: bufio.NewReaderSize(conn, 64<<10), inbox: "_INBOX." + rand.Text()}
	_, err := fmt.Fprintf(c, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB %s 1\r\n", c.inbox)
	return c, err
}

// request returns a message whose answers come to the inbox.
func (c *natsConn) request(subject string, body []byte) []byte {
	return fmt.Appendf(nil, "PUB %s %s %d\r\n%s\r\n", subject, c.inbox, len(body), body)
}

// next returns the next message, which is valid until the next call. An error of JetStream and a
// status of the server are errors.
func (c *natsConn) next() ([]byte, error) {
	for {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return nil, err
		}
		switch word, _, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")); string(word) {
		case "PING":
			if _, err := io.WriteString(c, "PONG\r\n"); err != nil {
				return nil, err
			}
		case "-ERR":
			return nil, fmt.Errorf("the server says %q", line)
		case "MSG", "HMSG":
			return c.body(bytes.TrimSpace(line[bytes.LastIndexByte(line, ' '):]))
		}
	}
}

// body reads a message whose size is given in decimal.
func (c *natsConn) body(size []byte) ([]byte, error) {
	n, err := strconv.ParseUint(string(size), 10, 16)
	if err != nil {
		return nil, fmt.Errorf("the size of a message: %w", err)
	}
	body, err := c.in.Peek(int(n) + len("\r\n"))
	if err != nil {
		return nil, err
	}
	_, _ = c.in.Discard(len(body)) // they are buffered
	if bytes.HasPrefix(body, []byte("NATS/1.0 ")) || bytes.HasPrefix(body, []byte("{")) && bytes.Contains(body, []byte(`"error"`)) {
		return nil, fmt.Errorf("the server says %q", body)
	}
	return body[:n], nil
}

// exchange sends bytes, and reads so many answers.
func (c *natsConn) exchange(request []byte, answers int) (int, error) {
	_, err := c.Write(request)
	for i := 0; i < answers && err == nil; i++ {
		_, err = c.next()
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
