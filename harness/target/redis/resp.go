package redis

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/wire"
	"github.com/assay-project/assay/histories"
)

// This file implements a RESP2 client:
// https://redis.io/docs/latest/develop/reference/protocol-spec/

// Limits on a reply: the length of a bulk string in bytes, and the nesting depth of arrays.
const maxBulkLength, maxArrayDepth = 512 << 20, 4

// conn is a connection to one node.
type conn struct {
	*wire.Conn
	node harness.NodeID
}

func (s *system) connect(ctx context.Context, dial target.DialFunc, n harness.NodeID) (*conn, error) {
	raw, err := dial(ctx, "tcp", s.place.Addr(n, portName))
	if err != nil {
		return nil, err
	}
	return &conn{Conn: wire.New(raw), node: n}, nil
}

// reply is a RESP reply. The command determines which field is set.
type reply struct {
	text   []byte // nil unless the reply is a string
	number int64
	list   []reply
	null   bool

	isNumber bool
}

// raw returns a reply for an excerpt. Of a list, it has only the header.
func (r reply) raw() []byte {
	switch {
	case r.text != nil:
		return r.text
	case r.isNumber:
		return fmt.Appendf(nil, ":%d", r.number)
	case r.null:
		return []byte("$-1")
	}
	return fmt.Appendf(nil, "*%d", len(r.list))
}

// serverError is an error reply from the server.
type serverError string

func (e serverError) Error() string { return string(e) }

// ErrorCode returns the error prefix, such as READONLY, for harness.CodeOf.
func (e serverError) ErrorCode() histories.Code {
	prefix, _, _ := strings.Cut(string(e), " ")
	return histories.Code(prefix)
}

// isRejectedBeforeExecution reports whether the server returns this error before it executes the
// command (processCommand in src/server.c). A script may instead be rejected at its first write,
// when it has not changed anything yet.
func (e serverError) isRejectedBeforeExecution() bool {
	return slices.Contains([]histories.Code{"READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "MISCONF", "OOM", "BUSY"}, e.ErrorCode())
}

// do sends one command, and returns its reply. Arguments other than []byte are formatted as by
// fmt.Print.
func (c *conn) do(ctx context.Context, args ...any) (r reply, err error) {
	out := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		text, ok := arg.([]byte)
		if !ok {
			text = fmt.Append(nil, arg)
		}
		out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(text), text)
	}
	err = c.Exchange(ctx, func() (err error) {
		if _, err = c.Write(out); err == nil {
			r, err = c.readReply(maxArrayDepth)
		}
		return err
	})
	return r, err
}

func (c *conn) readReply(depth int) (r reply, err error) {
	line, err := c.Reader.ReadString('\n')
	if err != nil {
		return r, err
	}
	kind, rest := line[0], strings.TrimSpace(line[1:])
	n, err := strconv.ParseInt(rest, 10, 64)
	switch {
	case kind == '+':
		return reply{text: []byte(rest)}, nil
	case kind == '-':
		return r, serverError(rest)
	case err != nil:
	case kind == ':':
		return reply{number: n, isNumber: true}, nil
	case n == -1 && (kind == '$' || kind == '*'):
		return reply{null: true}, nil
	case kind == '$' && n >= 0 && n <= maxBulkLength:
		text := make([]byte, n+2)
		_, err = io.ReadFull(c.Reader, text)
		return reply{text: text[:n]}, err
	case kind == '*' && depth > 0:
		for ; n > 0 && err == nil; n-- {
			var item reply
			item, err = c.readReply(depth - 1)
			r.list = append(r.list, item)
		}
		return r, err
	}
	return r, fmt.Errorf("bad line %q", line)
}
