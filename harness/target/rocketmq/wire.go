package rocketmq

import (
	"context"
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // RocketMQ signs requests with it
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// This file speaks RocketMQ's remoting protocol. A frame is:
//
//	length of the rest (4) | 0: JSON (1) | length of the header (3) | header | body

// Request codes, from RequestCode.java.
const (
	reqPull         = 11
	reqCommitted    = 14
	reqCommit       = 15
	reqCreateTopic  = 17
	reqUpdateConfig = 25
	reqConfig       = 26
	reqRuntimeInfo  = 28
	reqMaxOffset    = 30
	reqHeartbeat    = 34
	reqUnregister   = 35
	reqConsumers    = 38
	reqRoute        = 105
	reqClusterInfo  = 106
	reqDeleteTopic  = 215
	reqDeleteRoute  = 216
	reqSend         = 310
	reqSendBatch    = 320
	reqControllers  = 1005
	reqSyncStateSet = 1006
	reqEpochs       = 1007
)

// Response codes, from ResponseCode.java.
const (
	codeOK           = 0
	codeSystemError  = 1
	codeSystemBusy   = 2
	codeFlushTimeout = 10
	codeNoSlave      = 11
	codeSlaveTimeout = 12
	codeIllegal      = 13
	codeNotAvailable = 14
	codeNoPermission = 16
	codeNoTopic      = 17
	codePullNotFound = 19
	codePullRetry    = 20
	codePullMoved    = 21
	codeNoOffset     = 22
	codeNoGroup      = 26
)

const (
	// clientVersion is an ordinal of MQVersion.java.
	clientVersion = 401
	flagResponse  = 1
	maxFrame      = 64 << 20
)

type fields = map[string]string

// command is a request or a response.
type command struct {
	Code     int    `json:"code"`
	Flag     int    `json:"flag"`
	Language string `json:"language"`
	Opaque   int32  `json:"opaque"` // pairs a response with its request
	Version  int    `json:"version"`
	Remark   string `json:"remark,omitempty"`
	Fields   fields `json:"extFields,omitempty"`
	body     []byte
}

// refusal is a response with another code than codeOK.
type refusal struct {
	code   int
	remark string
}

func (r refusal) Error() string { return fmt.Sprintf("code %d: %.200s", r.code, r.remark) }

// ErrorCode returns the response code, for harness.CodeOf.
func (r refusal) ErrorCode() histories.Code {
	return histories.Code(fmt.Sprintf("rocketmq-%d", r.code))
}

// refused reports whether err is a refusal with one of the codes.
func refused(err error, codes ...int) bool {
	r, ok := errors.AsType[refusal](err)
	return ok && slices.Contains(codes, r.code)
}

// errUnreachable is returned (wrapped) when there was no connection, so that nothing was sent.
var errUnreachable = errors.New("no connection")

// dialer opens connections to the servers of a cluster.
type dialer struct {
	dial target.DialFunc
	// accessKey and secretKey sign requests for a cluster with access control. Empty: it has none.
	accessKey, secretKey string
	tls                  *tls.Config // nil: none
}

// conn is a connection that does one request at a time.
type conn struct {
	net.Conn
	from   dialer
	opaque int32
}

func (d dialer) open(ctx context.Context, address string) (*conn, error) {
	c, err := d.dial(ctx, "tcp", address)
	if err == nil && d.tls != nil {
		c, err = d.secure(ctx, c, address)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreachable, err)
	}
	return &conn{Conn: c, from: d}, nil
}

// secure does the handshake of TLS. If that fails, it closes the connection.
func (d dialer) secure(ctx context.Context, plain net.Conn, address string) (net.Conn, error) {
	config := d.tls.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // it has been dialled
	c := tls.Client(plain, config)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = plain.Close() // nothing was sent
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return c, nil
}

// call does one request on a connection of its own.
func (d dialer) call(ctx context.Context, address string, q command) (*command, error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	c, err := d.open(ctx, address)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.call(ctx, q)
}

// sign returns the fields of a request with its signature, as in AclClientRPCHook.java.
func (d dialer) sign(q *command) fields {
	signed := fields{"AccessKey": d.accessKey}
	maps.Copy(signed, q.Fields)
	mac := hmac.New(sha1.New, []byte(d.secretKey))
	for _, key := range slices.Sorted(maps.Keys(signed)) {
		mac.Write([]byte(signed[key]))
	}
	mac.Write(q.body)
	signed["Signature"] = base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return signed
}

// call does one request. A refusal comes with its response. After any other error the connection
// must be closed.
func (c *conn) call(ctx context.Context, q command) (*command, error) {
	if err := c.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	c.opaque++
	q.Language, q.Version, q.Opaque = "GO", clientVersion, c.opaque
	if c.from.accessKey != "" {
		q.Fields = c.from.sign(&q)
	}
	if err := writeFrame(c, &q); err != nil {
		return nil, err
	}
	for {
		a, err := readFrame(c)
		switch {
		case err != nil:
			return nil, err
		case a.Flag&flagResponse == 0 || a.Opaque != q.Opaque: // brokers send requests too
		case a.Code != codeOK:
			if key := c.from.accessKey; key != "" { // a refusal may name it
				a.Remark = strings.ReplaceAll(a.Remark, key, "(accessKey)")
			}
			return a, refusal{a.Code, a.Remark}
		default:
			return a, nil
		}
	}
}

func writeFrame(w io.Writer, c *command) error {
	head, err := json.Marshal(c)
	if err != nil {
		return err
	}
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(head)+len(c.body)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(head)))
	_, err = w.Write(slices.Concat(frame, head, c.body))
	return err
}

func readFrame(r io.Reader) (*command, error) {
	var sizes [8]byte
	if _, err := io.ReadFull(r, sizes[:]); err != nil {
		return nil, err
	}
	all, head := int64(binary.BigEndian.Uint32(sizes[:])), int64(binary.BigEndian.Uint32(sizes[4:]))
	if head > all-4 || head >= 1<<24 || all > maxFrame {
		return nil, fmt.Errorf("an answer begins with %x (want a frame of RocketMQ with a JSON header)", sizes)
	}
	rest := make([]byte, all-4)
	if _, err := io.ReadFull(r, rest); err != nil {
		return nil, err
	}
	c := &command{body: rest[head:]}
	return c, json.Unmarshal(rest[:head], c)
}

// number returns a field that is a number and not negative.
func number(f fields, key string) (int64, error) {
	n, err := strconv.ParseInt(f[key], 10, 64)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("an answer has %s=%q (want a number from 0)", key, f[key])
	}
	return n, nil
}
