// Package nodelogstest builds small histories with complete event logs, for tests.
package nodelogstest

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// The IDs of a Cluster's topics. Each has one partition.
const (
	Messages uint64 = iota + 1
	Offsets
	Transactions
)

// Producer is the producer ID of all transactional batches and markers.
const Producer = 7

// Cluster has the nodes n1 and n2, each with one log for all topics. Its events and the operations of
// its Builder happen in the order of the calls.
type Cluster struct {
	*histtest.Builder
	Events []histories.NodeEvent
	logs   map[string][]histories.NodeEvent
}

// New returns a cluster whose topics are empty.
func New() *Cluster {
	c := &Cluster{Builder: histtest.New(), logs: make(map[string][]histories.NodeEvent)}
	c.emit("n1", histories.NodeEvent{Kind: histories.NodeOpened})
	c.emit("n2", histories.NodeEvent{Kind: histories.NodeOpened})
	for i, name := range []string{"log", "__consumer_offsets", "__transaction_state"} {
		c.appendEntry("n1", histories.NodeEvent{Makes: Messages + uint64(i), Name: name})
	}
	c.Replicate("n1", "n2")
	return c
}

func (c *Cluster) emit(node string, e histories.NodeEvent) histories.NodeEvent {
	now := int64(0)
	if h := c.History(); len(h) > 0 {
		now = h[len(h)-1].Time
	}
	if n := len(c.Events); n > 0 {
		now = max(now, c.Events[n-1].Time)
	}
	e.Node, e.Time = node, now+int64(time.Millisecond)
	c.Events = append(c.Events, e)
	c.At(time.Duration(e.Time) + time.Millisecond)
	return e
}

// appendEntry gives each entry a length of 1.
func (c *Cluster) appendEntry(node string, e histories.NodeEvent) histories.NodeEvent {
	e.Kind, e.From, e.Chain = histories.NodeAppended, int64(len(c.logs[node])), uint64(len(c.Events))
	e.End = e.From + 1
	c.logs[node] = append(c.logs[node], e)
	return c.emit(node, e)
}

// Append appends a batch to a node's log, and returns its event.
func (c *Cluster) Append(node string, topic uint64, contents histories.BatchContents) histories.NodeEvent {
	e := histories.NodeEvent{Topic: topic, Contents: contents.String()}
	for _, earlier := range c.logs[node] {
		if earlier.Topic == topic {
			e.Offset = earlier.Last + 1
		}
	}
	e.Last = e.Offset + int64(max(0, len(contents.Values)-1))
	switch {
	case contents.Marker != "":
		e.Producer, e.Sequence = Producer, -1
	case contents.Transactional:
		e.Producer = Producer
	}
	return c.appendEntry(node, e)
}

// CreateAgain gives the topic of the messages another ID on a node.
func (c *Cluster) CreateAgain(node string) {
	c.appendEntry(node, histories.NodeEvent{Makes: Transactions + 1, Name: "log"})
}

// Store appends a coordinator's records.
func (c *Cluster) Store(node string, topic uint64, records ...histories.StateRecord) histories.NodeEvent {
	return c.Append(node, topic, histories.BatchContents{State: records})
}

// Produce has a node append and acknowledge a message, whose timestamp is its value.
func (c *Cluster) Produce(node string, value int64) histories.NodeEvent {
	send := c.Send(1, 0, value).On(node).Stamped(value)
	e := c.Append(node, Messages, histories.BatchContents{Values: []int64{value}})
	send.OK(e.Offset)
	return e
}

// Respond records a successful operation of a node. handle, if not nil, runs between its two ops.
func (c *Cluster) Respond(node string, op histories.Op, handle func()) {
	op.Type, op.Node = histories.Invoke, node
	c.Did(op)
	if handle != nil {
		handle()
	}
	op.Type = histories.OK
	c.Did(op)
}

// Replicate makes one node's log equal to another's, and truncates it first if necessary.
func (c *Cluster) Replicate(from, to string) {
	source, common := c.logs[from], 0
	for common < min(len(source), len(c.logs[to])) && source[common] == c.logs[to][common] {
		common++
	}
	c.emit(to, histories.NodeEvent{Kind: histories.NodeCut, End: int64(common)})
	for _, e := range source[common:] {
		c.emit(to, e)
	}
	c.logs[to] = slices.Clone(source)
}

// Lead makes a node a leader that has committed its whole log.
func (c *Cluster) Lead(node string) {
	c.emit(node, histories.NodeEvent{Kind: histories.NodeLed})
	c.emit(node, histories.NodeEvent{Kind: histories.NodeCommitted, End: int64(len(c.logs[node]))})
}

// ContinueAt has a node claim that its log of messages is empty, and continues at an offset.
func (c *Cluster) ContinueAt(node string, offset int64) {
	c.emit(node, histories.NodeEvent{Kind: histories.NodeEmptied, Topic: Messages, Offset: offset})
}

// Run ends the workload, and returns the history with its events.
func (c *Cluster) Run() *recorded.Run {
	c.Recovered("")
	return recorded.Of(c.History()).WithNodes(c.Events)
}
