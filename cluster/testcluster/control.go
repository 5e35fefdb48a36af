package testcluster

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/internal/output/usage"
)

// maxRequestBytes limits the length of a line on the control socket.
const maxRequestBytes = 16 << 20

// Request is a command on the control socket, encoded as one line of JSON. Do names the command,
// which determines the other fields that apply.
type Request struct {
	Do         string   `json:"do"`
	Nodes      []string `json:"nodes,omitempty"` // node selectors; see Cluster.Find
	By         string   `json:"by,omitempty"`    // a duration, such as 200ms
	API        string   `json:"api,omitempty"`
	On         string   `json:"on,omitempty"`    // TOPIC or TOPIC/PARTITION
	Error      string   `json:"error,omitempty"` // a Kafka error name or number
	Times      int      `json:"times,omitempty"` // 0 means once, and -1 until heal
	Topics     []string `json:"topics,omitempty"`
	Group      string   `json:"group,omitempty"`
	Partitions int      `json:"partitions,omitempty"`
	IDs        []string `json:"ids,omitempty"`
	// CommitsOnly makes "processed" check offset commits instead of reports.
	CommitsOnly bool `json:"commits_only,omitempty"`
}

// Reply is the response to a Request, encoded as one line of JSON.
type Reply struct {
	OK     bool     `json:"ok"`
	Error  string   `json:"error,omitempty"` // why the request failed, or the text of a failed check
	Nodes  []string `json:"nodes,omitempty"` // the nodes that were affected or found
	Status *Status  `json:"status,omitempty"`
	Check  *Verdict `json:"check,omitempty"`
}

// Status describes a cluster.
type Status struct {
	Brokers    string      `json:"brokers"` // comma-separated, as in bootstrap.servers
	Nodes      []Node      `json:"nodes"`
	Partitions []Partition `json:"partitions"`
}

// controlHandler executes a control request and fills in its reply.
type controlHandler func(ctx context.Context, r *Request, reply *Reply) error

func (c *Cluster) controlHandlers() map[string]controlHandler {
	onNodes := func(f func(context.Context, ...string) ([]string, error)) controlHandler {
		return func(ctx context.Context, r *Request, reply *Reply) (err error) {
			reply.Nodes, err = f(ctx, r.Nodes...)
			return err
		}
	}
	check := func(f func(context.Context, Scope) Verdict) controlHandler {
		return func(ctx context.Context, r *Request, reply *Reply) error {
			v := f(ctx, Scope{r.Group, r.Topics})
			reply.Check = &v
			if !v.OK {
				return errors.New(v.Text)
			}
			return nil
		}
	}
	processed := func(ctx context.Context, r *Request, reply *Reply) error {
		if r.CommitsOnly {
			return check(c.Committed)(ctx, r, reply)
		}
		return check(c.Processed)(ctx, r, reply)
	}
	return map[string]controlHandler{
		"kill": onNodes(c.Kill), "power": onNodes(c.PowerLoss), "restart": onNodes(c.Restart), "pause": onNodes(c.Pause),
		"split": onNodes(c.Split), "find": onNodes(c.Find), "slow": c.handleSlow,
		"heal": func(ctx context.Context, _ *Request, _ *Reply) error { return c.Heal(ctx) },
		"fail": c.handleInjectResponse, "delay": c.handleInjectResponse, "drop": c.handleInjectResponse,
		"hold": c.handleInjectResponse, "create": c.handleCreateTopic, "status": c.handleStatus,
		"handled": c.handleReport, "expect": c.handleExpect, "processed": processed, "stored": check(c.Stored),
		"processed-once": check(c.ProcessedOnce), "stored-once": check(c.StoredOnce), "ordered": check(c.Ordered),
		"processed-before-commit": check(c.ProcessedBeforeCommit),
		"stop":                    func(context.Context, *Request, *Reply) error { return c.AllUsed() },
	}
}

func (c *Cluster) handleReport(_ context.Context, r *Request, _ *Reply) error {
	c.Handled(Scope{r.Group, r.Topics}, r.IDs...)
	return nil
}

func (c *Cluster) handleExpect(_ context.Context, r *Request, _ *Reply) error {
	if len(r.IDs) == 0 {
		return errors.New("expect needs ids")
	}
	c.Expect(r.IDs...)
	return nil
}

func (r *Request) duration() (time.Duration, error) {
	d, err := time.ParseDuration(r.By)
	if err != nil {
		return 0, fmt.Errorf("%s by %q (want a duration with its unit, such as 200ms)", r.Do, r.By)
	}
	return d, nil
}

func (c *Cluster) handleSlow(ctx context.Context, r *Request, reply *Reply) error {
	delay, err := r.duration()
	if err == nil {
		reply.Nodes, err = c.Slow(ctx, delay, r.Nodes...)
	}
	return err
}

func (c *Cluster) handleInjectResponse(_ context.Context, r *Request, _ *Reply) (err error) {
	a := Answer{API: r.API, On: r.On, Times: cmp.Or(r.Times, 1), Drop: r.Do == "drop", Hold: r.Do == "hold"}
	switch r.Do {
	case "fail":
		a.Code, err = ErrorCode(r.Error)
	case "delay":
		a.Delay, err = r.duration()
	}
	if err != nil {
		return err
	}
	return c.Choose(a)
}

func (c *Cluster) handleCreateTopic(ctx context.Context, r *Request, _ *Reply) error {
	if len(r.Topics) != 1 {
		return fmt.Errorf("create needs one topic: got %d", len(r.Topics))
	}
	return c.CreateTopic(ctx, r.Topics[0], cmp.Or(r.Partitions, 1))
}

func (c *Cluster) handleStatus(ctx context.Context, _ *Request, reply *Reply) error {
	partitions, _ := c.Partitions(ctx) // if no broker responds, the node states show why
	reply.Status = &Status{
		Brokers:    strings.Join(c.Brokers(), ","),
		Nodes:      c.Nodes(),
		Partitions: append([]Partition{}, partitions...),
	}
	return nil
}

// handleLine decodes and executes one request, and reports whether it was a stop request.
func (c *Cluster) handleLine(ctx context.Context, line []byte) (reply Reply, stop bool) {
	var r Request
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	handlers := c.controlHandlers()
	err := decoder.Decode(&r)
	if err == nil && len(bytes.TrimSpace(line[decoder.InputOffset():])) > 0 {
		err = errors.New("unexpected text after the request")
	}
	switch {
	case err != nil:
		err = fmt.Errorf(`%w (want one object per line, such as {"do":"kill","nodes":["n1"]})`, err)
	case handlers[r.Do] == nil:
		err = usage.Unknown("request", r.Do, slices.Sorted(maps.Keys(handlers)))
	default:
		stop = r.Do == "stop"
		err = handlers[r.Do](ctx, &r, &reply)
	}
	reply.OK = err == nil
	if err != nil {
		reply.Error = err.Error()
	}
	return reply, stop
}

// Serve handles control requests until ctx is canceled or a stop request arrives. It closes the
// listener.
func (c *Cluster) Serve(ctx context.Context, l net.Listener) {
	ctx, stop := context.WithCancel(ctx)
	var conns sync.WaitGroup
	defer conns.Wait()
	defer stop()
	context.AfterFunc(ctx, func() { _ = l.Close() }) // unblocks Accept
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		conns.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			if c.serveConn(ctx, conn) {
				_ = l.Close() // first, because the client may start a new cluster once its connection closes
			}
		})
	}
}

// serveConn handles the requests on one connection, and reports whether it received a stop request.
func (c *Cluster) serveConn(ctx context.Context, conn net.Conn) bool {
	lines, encoder := bufio.NewScanner(conn), json.NewEncoder(conn)
	lines.Buffer(nil, maxRequestBytes)
	for lines.Scan() {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		reply, stop := c.handleLine(ctx, lines.Bytes())
		if err := encoder.Encode(reply); err != nil || stop {
			return stop
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		_ = encoder.Encode(Reply{Error: fmt.Sprintf("the request exceeds %d MiB", maxRequestBytes>>20)}) // the connection is closed anyway
	}
	return false
}

// Ask sends one request to a cluster's control socket and returns the reply. For a stop request, it
// waits until the socket can be reused.
func Ask(ctx context.Context, socket string, r *Request) (reply Reply, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return reply, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return reply, err
	}
	err = json.NewDecoder(conn).Decode(&reply)
	if err == nil && r.Do == "stop" {
		_, _ = conn.Read(make([]byte, 1)) // blocks until the server closes the connection
	}
	return reply, err
}
