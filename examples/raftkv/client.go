// Package raftkv has the client through which assay tests the server in cmd/raftkv.
package raftkv

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/assay-project/assay/systems"
)

// Catalog lets a target file name the protocol raftkv.
var Catalog = systems.CatalogWith("raftkv",
	systems.WithLog(connect), systems.WithCASRegister(connect), systems.WithStatus(connect),
	systems.WithLocalRead(connect), systems.WithLocalGet(connect), systems.WithMembership(connect))

type conn struct {
	url  string
	http *http.Client
}

func connect(_ context.Context, addr string, dial systems.DialFunc) (conn, error) {
	return conn{"http://" + addr, &http.Client{Transport: &http.Transport{DialContext: dial}}}, nil
}

type request map[string]any

type response struct {
	Value   string
	Swapped bool
	End     int64
	Entries []systems.Entry
	systems.Status
}

func (c conn) do(ctx context.Context, r request) (out response, err error) {
	body, _ := json.Marshal(r)
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	resp, err := c.http.Do(req)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(resp.Body).Decode(&out)
		return out, err
	case http.StatusMisdirectedRequest: // the node is not the leader, and did nothing
		return out, systems.ErrNotApplied
	}
	return out, fmt.Errorf("HTTP %s", resp.Status) // the write may still take effect
}

func (c conn) Append(ctx context.Context, partition int, payload string) (int64, error) {
	r, err := c.do(ctx, request{"Do": "append", "Partition": partition, "Value": payload})
	return r.End - 1, err
}

func (c conn) Read(ctx context.Context, partition int, from int64) ([]systems.Entry, int64, error) {
	r, err := c.do(ctx, request{"Do": "read", "Partition": partition, "From": from})
	return r.Entries, r.End, err
}

func (c conn) Get(ctx context.Context, key string) (string, error) {
	r, err := c.do(ctx, request{"Do": "get", "Key": key})
	return r.Value, err
}

func (c conn) Put(ctx context.Context, key, value string) error {
	_, err := c.do(ctx, request{"Do": "put", "Key": key, "Value": value})
	return err
}

func (c conn) CompareAndSet(ctx context.Context, key, old, value string) (bool, error) {
	r, err := c.do(ctx, request{"Do": "cas", "Key": key, "Old": old, "Value": value})
	return r.Swapped, err
}

func (c conn) Status(ctx context.Context) (systems.Status, error) {
	r, err := c.do(ctx, request{"Do": "status"})
	return r.Status, err
}

func (c conn) ReadLocal(ctx context.Context, partition int, from int64) ([]systems.Entry, int64, error) {
	r, err := c.do(ctx, request{"Do": "read", "Local": true, "Partition": partition, "From": from})
	return r.Entries, r.End, err
}

func (c conn) GetLocal(ctx context.Context, key string) (string, error) {
	r, err := c.do(ctx, request{"Do": "get", "Local": true, "Key": key})
	return r.Value, err
}

func (c conn) AddMember(ctx context.Context, n systems.Node) error {
	_, err := c.do(ctx, request{"Do": "add", "Key": n.Name, "Value": fmt.Sprint(n.Host, ":", n.Ports["raft"])})
	return err
}

func (c conn) RemoveMember(ctx context.Context, n systems.Node) error {
	_, err := c.do(ctx, request{"Do": "remove", "Key": n.Name})
	return err
}
