package nats

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// The maximum number of messages per step of each kind of read. A poll is one read by a consumer. A
// final read consumes a whole stream after the faults are healed. A scan reads one node's replica,
// either during the run (an interim scan) or at its end (a final scan).
const maxPollMessages, maxFinalReadMessages, maxScanMessages = 10, 500, 20_000

const (
	// pollTimeout is short because no server responds during an election, and polls that waited for
	// it would keep all clients from sending.
	pollTimeout = time.Second
	// pullBatchSize is how many messages a scan asks for at once.
	pullBatchSize = 500
	// placementTimeout is how long an interim scan waits for a new consumer. There is no response
	// if it was placed on an unreachable node.
	placementTimeout = 500 * time.Millisecond
	// catchUpTimeout is how long a scan waits for a replica that lags behind its leader. Followers
	// learn the commit index from the next heartbeat, up to a second later.
	catchUpTimeout, catchUpPollInterval = 5 * time.Second, 200 * time.Millisecond
)

// fetchStreamInfo requests a stream's info from its leader. A reply from another replica is an
// error.
func (c *conn) fetchStreamInfo(ctx context.Context, stream string) (info streamInfo, err error) {
	err = c.request(ctx, apiRequest("STREAM.INFO."+stream, nil), &info)
	if c.server.Cluster == "" && len(info.Cluster.Replicas) == 0 { // 2.9.10 names no leader if it has no cluster
		info.Cluster.Leader = cmp.Or(info.Cluster.Leader, c.server.Name)
	}
	if err == nil && !info.isFromLeader() {
		err = errors.New("the reply is not from the stream's leader")
	}
	return info, err
}

// read requests a stream's end offset from the leader, and then up to limit messages.
//
// Each request asks for the first message at or after a sequence number. A gap is therefore
// reported by one server in one response, and never inferred from the responses of two different
// leaders.
func (c *client) read(ctx context.Context, op *histories.Op, limit int64) error {
	stream := c.streamName(op.Part)
	info, err := c.conn.fetchStreamInfo(ctx, stream)
	if err != nil {
		return err
	}
	op.Node, op.HW = string(c.nodeByServerName(info.Cluster.Leader)), info.State.Last
	var requests []request
	for offset := op.From; offset < min(op.HW, op.From+limit); offset++ {
		requests = append(requests, apiRequest("STREAM.MSG.GET."+stream,
			map[string]any{"seq": offset + 1, "next_by_subj": stream}))
	}
	responses, err := c.conn.requestAll(ctx, requests...)
	for offset := op.From; err == nil && offset < op.From+int64(len(responses)); {
		var resp struct{ Message storedMsg }
		err = responses[offset-op.From].decode(&resp)
		switch m := resp.Message; {
		case err != nil && len(op.Msgs) > 0:
			return nil
		case err != nil:
		case m.Seq <= offset:
			err = fmt.Errorf("received message %d for a request that starts at %d", m.Seq, offset+1)
		default:
			addMessage(op, m.Seq-1, m.Header, m.Data)
			if m.Seq > op.HW && op.F == histories.Poll {
				op.Node = "" // the message may be from a newer leader than the one that reported the end
			}
			offset, op.HW = m.Seq, max(op.HW, m.Seq)
		}
	}
	return err
}

// readFinal is like read, but lowers the end offset if the stream's last sequence number covers
// messages that are missing. A "no message" error may come from a deposed leader, so the same
// leader must return it twice.
func (c *client) readFinal(ctx context.Context, op *histories.Op) error {
	err := c.read(ctx, op, maxFinalReadMessages)
	leader := op.Node
	if apiErrorCode(err) != codeNoMessage || !harness.Sleep(ctx, recheckDelay) {
		return err
	}
	if err = c.read(ctx, op, maxFinalReadMessages); apiErrorCode(err) == codeNoMessage && op.Node == leader {
		op.HW, err = op.From, nil
	}
	return err
}

// scan reads one node's replica through a consumer that runs on that node. A direct get is
// unsuitable, because any replica may serve it, and the response does not identify the replica.
func (c *client) scan(ctx context.Context, op *histories.Op) error {
	stream := c.streamName(op.Part)
	leaderEnd, err := c.catchUpOffset(ctx, op)
	if err != nil {
		return err
	}
	consumer, err := c.placeScanConsumer(ctx, op)
	if err != nil {
		return err
	}
	defer c.removeConsumer(ctx, stream, consumer)
	op.HW = op.From
	for start := time.Now(); len(op.Msgs) < maxScanMessages; {
		got, err := c.conn.pull(ctx, stream, consumer, pullBatchSize)
		if err != nil {
			return err
		}
		for _, d := range got {
			// A fault may drop a delivery, which would look like a gap in the replica.
			if want := int64(len(op.Msgs)) + 1; d.consumerSeq != want && op.IsInterimScan() {
				return fmt.Errorf("received delivery %d of the consumer instead of %d", d.consumerSeq, want)
			}
			addMessage(op, d.streamSeq-1, d.header, d.data)
			op.HW = d.streamSeq + d.pending
		}
		if len(got) == pullBatchSize || len(got) > 0 && !op.IsInterimScan() {
			continue
		}
		if op.HW >= leaderEnd || time.Since(start) > catchUpTimeout {
			break
		}
		if !harness.Sleep(ctx, catchUpPollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// catchUpOffset returns the offset that the scanned replica should reach, which is the leader's end
// offset for a final scan. It returns 0 for an interim scan, and also if no leader responds,
// because a replica can be read without a leader.
func (c *client) catchUpOffset(ctx context.Context, op *histories.Op) (int64, error) {
	if op.IsInterimScan() {
		return 0, nil
	}
	infoCtx, cancel := context.WithTimeout(ctx, recheckDelay)
	defer cancel()
	leader, err := c.conn.fetchStreamInfo(infoCtx, c.streamName(op.Part))
	if err != nil && apiErrorCode(err) == 0 {
		_ = c.Close()
	}
	return leader.State.Last, c.ensureConnected(ctx, op)
}

// placeScanConsumer creates a consumer on the scanned node, and returns its name. The cluster
// places each new consumer on a random replica, so this may take several attempts.
func (c *client) placeScanConsumer(ctx context.Context, op *histories.Op) (string, error) {
	const maxAttempts = 50
	stream := c.streamName(op.Part)
	for range maxAttempts {
		name := "scan-" + rand.Text()
		node, err := c.createScanConsumer(ctx, op, name)
		switch {
		case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
			_ = c.Close()
			if err := c.ensureConnected(ctx, op); err != nil {
				return "", err
			}
		case err != nil:
			return "", err
		case len(c.nodes) == 1 || string(node) == op.Node:
			return name, nil
		}
		c.removeConsumer(ctx, stream, name)
	}
	return "", fmt.Errorf("none of %d consumers was placed on %s", maxAttempts, op.Node)
}

// createScanConsumer returns the node on which the cluster has placed the consumer.
func (c *client) createScanConsumer(ctx context.Context, op *histories.Op, name string) (harness.NodeID, error) {
	if op.IsInterimScan() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, placementTimeout)
		defer cancel()
	}
	stream := c.streamName(op.Part)
	var resp struct{ Cluster clusterInfo }
	err := c.conn.request(ctx, apiRequest("CONSUMER.CREATE."+stream+"."+name, map[string]any{"stream_name": stream, "config": map[string]any{
		"name": name, "deliver_policy": "by_start_sequence", "opt_start_seq": op.From + 1, "ack_policy": "none",
		"num_replicas": 1, "mem_storage": true, "inactive_threshold": 30 * time.Second,
	}}), &resp)
	return c.nodeByServerName(resp.Cluster.Leader), err
}

// removeConsumer deletes a consumer without waiting for the response, because a leftover consumer
// expires on its own.
func (c *client) removeConsumer(ctx context.Context, stream, name string) {
	_ = c.conn.Exchange(ctx, func() error {
		_, err := c.conn.publish(apiRequest("CONSUMER.DELETE."+stream+"."+name, nil))
		return err
	})
}
