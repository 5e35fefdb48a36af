package nats

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/wire"
	"github.com/assay-project/assay/harness/target/nats/natswire"
	"github.com/assay-project/assay/histories"
)

// handshakeTimeout is the timeout for opening a connection. A paused server accepts connections,
// but never responds.
const handshakeTimeout = 2 * time.Second

// conn is a connection to one server. It has no reader goroutine, and reads only while it awaits a
// response.
type conn struct {
	*wire.Conn
	frames natswire.Reader
	server struct {
		serverInfo
		Cluster     string   // its name, or "" for a server without one
		ConnectURLs []string `json:"connect_urls"` // the addresses of the cluster's servers
	}
	inbox        string // prefix of the reply subjects, unique to this connection
	requestCount int    // numbers the reply subjects
}

// serverInfo is the INFO message that a server sends on a new connection.
type serverInfo struct {
	Name    string `json:"server_name"`
	Version string
	TLS     bool `json:"tls_required"`
}

// request is an outgoing message that expects a response.
type request struct {
	subject string
	header  string // optional "Name: value" lines, separated by CRLF
	data    []byte
}

// message is a response or a delivery from the server.
type message struct {
	subject, reply string
	status         string // such as "404 No Messages"; empty for a data message
	header, data   []byte
}

// connect opens a connection, and subscribes to its inbox.
func connect(ctx context.Context, dial target.DialFunc, address string, auth authConfig) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	c := &conn{inbox: "_INBOX." + rand.Text() + "."}
	c.setTransport(raw)
	if err := c.Exchange(ctx, func() error { return c.handshake(address, &auth) }); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return c, nil
}

func (c *conn) handshake(address string, auth *authConfig) error {
	line, err := c.frames.Line()
	if err != nil {
		return err
	}
	if text, ok := bytes.CutPrefix(line, []byte("INFO ")); !ok || json.Unmarshal(text, &c.server) != nil {
		return errors.New("it did not send a NATS greeting")
	}
	if auth.forceTLS || c.server.TLS {
		c.setTransport(tls.Client(c.Conn.Conn, auth.tlsConfigFor(address)))
	}
	connectOptions, err := json.Marshal(map[string]any{
		"name": "assay", "verbose": false, "headers": true, "no_responders": true,
		"user": auth.user, "pass": auth.password, "auth_token": auth.token,
	})
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(c, "CONNECT %s\r\nSUB %s* 1\r\nPING\r\n", connectOptions, c.inbox); err != nil {
		return err
	}
	for string(line) != "PONG" && err == nil {
		line, err = c.frames.Line()
	}
	return err
}

// setTransport switches the connection to a transport.
func (c *conn) setTransport(transport net.Conn) {
	c.Conn = wire.New(transport)
	c.frames = natswire.Reader{In: c.Reader, Out: transport}
}

// read returns the next message.
func (c *conn) read() (message, error) {
	m, err := c.frames.Next()
	return message{
		subject: string(m.Subject), reply: string(m.Reply), status: string(m.Status),
		header: bytes.Clone(m.Header), data: bytes.Clone(m.Data),
	}, err
}

// publish sends requests, each with a reply subject of its own, and returns those subjects.
func (c *conn) publish(requests ...request) ([]string, error) {
	var out []byte
	replies := make([]string, len(requests))
	for i, r := range requests {
		c.requestCount++
		replies[i] = c.inbox + strconv.Itoa(c.requestCount)
		out = natswire.AppendPublish(out, r.subject, replies[i], r.header, r.data)
	}
	_, err := c.Write(out)
	return replies, err
}

// requestAll pipelines requests, and returns the first response to each. On an error, it returns
// the responses received so far; the missing ones have an empty subject.
func (c *conn) requestAll(ctx context.Context, requests ...request) ([]message, error) {
	responses := make([]message, len(requests))
	return responses, c.Exchange(ctx, func() error {
		replies, err := c.publish(requests...)
		pending := make(map[string]int, len(replies))
		for i, reply := range replies {
			pending[reply] = i
		}
		for err == nil && len(pending) > 0 {
			var m message
			m, err = c.read()
			if i, ok := pending[m.subject]; ok { // two leaders may both respond
				responses[i] = m
				delete(pending, m.subject)
			}
		}
		return err
	})
}

// request sends one request, and decodes the response into result. If result is nil, the response
// body is ignored.
func (c *conn) request(ctx context.Context, r request, result any) error {
	responses, err := c.requestAll(ctx, r)
	if err != nil {
		return err
	}
	return responses[0].decode(result)
}

// errNoResponders is returned when a subject has no subscribers, which means that no server
// received the request.
var errNoResponders = errors.New("no responders")

// apiError is a JetStream API error: https://docs.nats.io/reference/jetstream/errors
type apiError struct {
	Code        int    `json:"err_code"`
	Description string `json:"description"`
}

func (e *apiError) Error() string { return fmt.Sprintf("%s (%d)", e.Description, e.Code) }

// ErrorCode returns the JetStream error number, for harness.CodeOf.
func (e *apiError) ErrorCode() histories.Code {
	return histories.Code(fmt.Sprintf("jetstream-%d", e.Code))
}

// JetStream API error codes.
const (
	codeUnavailable          = 10008
	codeNoMessage            = 10037
	codeMessageTooLarge      = 10054
	codeNoStream             = 10059
	codeWrongLastSeq         = 10071
	codeStreamSealed         = 10109
	codeWrongLastSeqInFlight = 10164
	codeTooManyRequests      = 10167
)

// apiErrorCode returns the code of an apiError, or 0 for any other error.
func apiErrorCode(err error) int {
	if apiErr, ok := errors.AsType[*apiError](err); ok {
		return apiErr.Code
	}
	return 0
}

// decode unmarshals a JSON response into result. It returns a status message or an apiError as an
// error.
func (m *message) decode(result any) error {
	switch {
	case strings.HasPrefix(m.status, "503"):
		return errNoResponders
	case m.status != "":
		var body struct{ Error *apiError } // status 429 carries a JetStream error
		if json.Unmarshal(m.data, &body) == nil && body.Error != nil {
			return body.Error
		}
		return errors.New(m.status)
	case result == nil:
		return nil
	}
	var resp struct{ Error *apiError }
	if err := json.Unmarshal(m.data, &resp); err != nil {
		return fmt.Errorf("the response is not valid JSON: %w", err)
	}
	if resp.Error != nil {
		return resp.Error
	}
	return json.Unmarshal(m.data, result)
}

// apiRequest builds a JetStream API request. body may be nil.
func apiRequest(path string, body map[string]any) request {
	r := request{subject: "$JS.API." + path}
	if body != nil {
		r.data, _ = json.Marshal(body) // callers pass only strings, numbers, and lists and maps of them
	}
	return r
}

// delivery is a stream message that a consumer delivered.
type delivery struct {
	message
	consumerSeq int64 // counts the deliveries of the consumer, from 1
	streamSeq   int64 // sequence number in the stream
	pending     int64 // number of messages that the consumer has yet to deliver
}

// pull fetches up to limit messages from a consumer, without waiting for new ones.
func (c *conn) pull(ctx context.Context, stream, consumer string, limit int) (all []delivery, err error) {
	err = c.Exchange(ctx, func() error {
		replies, err := c.publish(apiRequest("CONSUMER.MSG.NEXT."+stream+"."+consumer,
			map[string]any{"batch": limit, "no_wait": true}))
		for err == nil && len(all) < limit {
			var m message
			switch m, err = c.read(); {
			case err != nil:
			case m.subject == replies[0] &&
				(strings.HasPrefix(m.status, "404") || strings.HasPrefix(m.status, "408") && len(all) > 0):
				return nil // no more messages
			case m.subject == replies[0]:
				return cmp.Or(m.decode(nil), errors.New("the consumer responded without a message"))
			default:
				if d, ok := parseDelivery(m, consumer); ok {
					all = append(all, d)
				}
			}
		}
		return err
	})
	return all, err
}

// parseDelivery parses the metadata in the reply subject of a consumer's message. Newer servers put
// a domain and an account before the stream:
//
//	$JS.ACK.stream.consumer.deliveries.seq.consumer-seq.time.pending
func parseDelivery(m message, consumer string) (d delivery, ok bool) {
	_, rest, found := strings.Cut(m.reply, "."+consumer+".")
	var ignored int64
	n, _ := fmt.Sscanf(rest, "%d.%d.%d.%d.%d", &ignored, &d.streamSeq, &d.consumerSeq, &ignored, &d.pending)
	d.message = m
	return d, found && n == 5
}
