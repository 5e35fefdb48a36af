package defaults

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

func newCatalog(hasStatus bool) experiment.Catalog {
	parts := []systems.ProtocolPart{systems.WithLog(connect), systems.WithCASRegister(connect)}
	if hasStatus {
		parts = append(parts, systems.WithStatus(connect))
	}
	return systems.CatalogWith("defaults", parts...)
}

// conn is a connection to one node of testdata/server.
type conn struct {
	in  *json.Decoder
	out *json.Encoder
}

func connect(ctx context.Context, addr string, dial systems.DialFunc) (conn, error) {
	socket, err := dial(ctx, "tcp", addr)
	if err != nil {
		return conn{}, err
	}
	return conn{json.NewDecoder(socket), json.NewEncoder(socket)}, nil
}

type request struct {
	Op              string
	Partition, ID   int    `json:",omitempty"`
	From            int64  `json:",omitempty"`
	Key, Old, Value string `json:",omitempty"`
}

type response struct {
	Error    string
	Payloads []string
	End      int64
	Value    string
	Stored   bool
	systems.Status
}

func (c conn) do(r request) (out response, err error) {
	if err := c.out.Encode(r); err != nil {
		return out, err
	}
	if err := c.in.Decode(&out); err != nil {
		return out, err
	}
	return out, serverError(out.Error)
}

func serverError(text string) error {
	switch text {
	case "":
		return nil
	case "rejected":
		return systems.ErrNotApplied
	}
	return errors.New(text)
}

func (c conn) Append(_ context.Context, partition int, payload string) (int64, error) {
	r, err := c.do(request{Op: "append", Partition: partition, Value: payload})
	return r.End - 1, err
}

func (c conn) Read(_ context.Context, partition int, from int64) ([]systems.Entry, int64, error) {
	r, err := c.do(request{Op: "read", Partition: partition, From: from})
	entries := make([]systems.Entry, len(r.Payloads))
	for i, payload := range r.Payloads {
		entries[i] = systems.Entry{Offset: from + int64(i), Payload: payload}
	}
	return entries, r.End, err
}

func (c conn) Get(_ context.Context, key string) (string, error) {
	r, err := c.do(request{Op: "get", Key: key})
	return r.Value, err
}

func (c conn) Put(_ context.Context, key, value string) error {
	_, err := c.do(request{Op: "put", Key: key, Value: value})
	return err
}

func (c conn) CompareAndSet(_ context.Context, key, old, value string) (bool, error) {
	r, err := c.do(request{Op: "cas", Key: key, Old: old, Value: value})
	return r.Stored, err
}

func (c conn) Status(context.Context) (systems.Status, error) {
	r, err := c.do(request{Op: "status"})
	return r.Status, err
}
