package etcd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/wire"
)

// This file speaks to the JSON gateway: https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway/
// Keys and values are base64, and 64-bit numbers are strings.

// object is a JSON object of a request. It takes []byte for keys and values.
type object = map[string]any

// conn is a connection to one member. It has no http.Transport, which may send a request again.
type conn struct {
	*wire.Conn
	node harness.NodeID
	url  string
}

func (s *system) connect(ctx context.Context, dial target.DialFunc, n harness.NodeID) (*conn, error) {
	raw, err := dial(ctx, "tcp", s.at.Addr(n, portClient))
	if err != nil {
		return nil, err
	}
	return &conn{Conn: wire.New(raw), node: n, url: s.url(n, portClient)}, nil
}

// call sends one request, and decodes its answer into to.
func (c *conn) call(ctx context.Context, path string, body object, to any, led bool) error {
	return c.post(ctx, path, body, led, func(answer io.Reader) error {
		text, err := io.ReadAll(answer)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, to)
	})
}

// post sends one request, and hands its answer to read. Unless that reads all of it, the connection
// must not be used again. With led, a member without a leader refuses the request at once, as it
// does for etcd's own client with WithRequireLeader.
func (c *conn) post(ctx context.Context, path string, body object, led bool, read func(io.Reader) error) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	ask, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+"/v3/"+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	if led {
		ask.Header.Set("Grpc-Metadata-Hasleader", "true")
	}
	return c.Exchange(ctx, func() error {
		if err := ask.Write(c); err != nil {
			return err
		}
		answer, err := http.ReadResponse(c.In, ask) //nolint:bodyclose // Close would wait for the end of a watch
		if err != nil {
			return err
		}
		if answer.StatusCode == http.StatusOK {
			return read(answer.Body)
		}
		if text, err = io.ReadAll(answer.Body); err != nil {
			return err
		}
		r := &refusal{}
		if json.Unmarshal(text, r) != nil || r.Message == "" {
			r.Message = answer.Status
		}
		return r
	})
}

// refusal is an error that a member has answered with.
type refusal struct{ Message string }

func (r *refusal) Error() string { return r.Message }

// early reports whether a member refuses so before it proposes a request
// (server/etcdserver/v3_server.go and api/v3rpc). "database space exceeded" is not among these: a
// member applies a put that exceeds its quota, and answers with that error.
func (r *refusal) early() bool {
	return slices.Contains([]string{
		"etcdserver: no leader",
		"etcdserver: too many requests",
		"etcdserver: request is too large",
		"etcdserver: too many operations in txn request",
		"raft proposal dropped",
	}, r.Message)
}

// pair is a key with its value.
type pair struct {
	Key, Value []byte
	Revision   int64 `json:"mod_revision,string"`
}

// outcome is the answer to a transaction.
type outcome struct {
	Header struct {
		Revision int64 `json:",string"`
	}
	Succeeded bool
	Responses []struct {
		Range struct{ Kvs []pair } `json:"response_range"`
	}
}

// transaction does then if all of compare hold, or else otherwise.
type transaction struct {
	compare, then, otherwise []object
	alone                    bool // it has only serializable reads, which need no leader
}

func put(key string, value []byte) object {
	return object{"request_put": object{"key": []byte(key), "value": value}}
}

// get reads a key or, with an end, the keys before that. A serializable read is answered by one
// member alone, with what it has.
func get(key, end string, serializable bool) object {
	return object{"request_range": object{"key": []byte(key), "range_end": []byte(end), "serializable": serializable}}
}

// holds compares the value of a key. A nil value stands for a key that does not exist.
func holds(key string, value []byte) object {
	if value == nil {
		return object{"key": []byte(key), "target": "VERSION", "result": "EQUAL", "version": "0"}
	}
	return object{"key": []byte(key), "target": "VALUE", "result": "EQUAL", "value": value}
}

// txn runs a transaction. The outcome has a response for each op of the branch that ran.
func (c *conn) txn(ctx context.Context, t transaction) (o outcome, err error) {
	err = c.call(ctx, "kv/txn", object{"compare": t.compare, "success": t.then, "failure": t.otherwise}, &o, !t.alone)
	ran := t.otherwise
	if o.Succeeded {
		ran = t.then
	}
	if err == nil && len(o.Responses) != len(ran) {
		err = fmt.Errorf("%d responses to %d requests", len(o.Responses), len(ran))
	}
	return o, err
}
