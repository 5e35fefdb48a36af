package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/internal/process/launch"
)

// Log describes the data on a node's disk.
type Log struct {
	Bytes      int64 // total size of the record batches
	Partitions int   // number of partitions that share the data
	Size       int   // record size in bytes; each batch has one record
}

// Start is the result of one restart.
type Start struct {
	After    string        // how the node was shut down: "stop" or "kill"
	Ready    time.Duration // time from process start until the node served reads
	Resident int64         // resident memory in bytes when the node became ready
}

// Recovery measures restart time and memory use. It starts one node of the reference broker with
// its data in dir, and fills its log. Then it restarts the node twice: after a clean stop and after
// a kill. See StartBroker for program. It works only on Linux.
func Recovery(ctx context.Context, program, dir string, l Log) (starts []Start, err error) {
	n, err := startSingleNode(ctx, program, dir, l)
	if err != nil {
		return nil, err
	}
	defer n.Kill()
	for _, shutdown := range []struct {
		name string
		run  func() error
	}{{"stop", n.Stop}, {"kill", launch.Nodes{n}.Close}} {
		if err := shutdown.run(); err != nil {
			return starts, err
		}
		elapsed, err := timeStartup(ctx, n, program)
		if err != nil {
			return starts, fmt.Errorf("start after a %s: %w", shutdown.name, err)
		}
		resident, err := residentBytes(n)
		if err != nil {
			return starts, err
		}
		starts = append(starts, Start{After: shutdown.name, Ready: elapsed, Resident: resident})
	}
	return starts, nil
}

// startSingleNode starts a single-node cluster and fills its log as l describes.
func startSingleNode(ctx context.Context, program, dir string, l Log) (*launch.Node, error) {
	nodes, err := newNodes(dir, 1, node.ModeMasterSlave, map[string]string{"flush": "async"})
	if err != nil {
		return nil, err
	}
	if _, err := timeStartup(ctx, nodes[0], program); err != nil {
		return nil, errors.Join(err, nodes.Close())
	}
	if err := fillLog(ctx, nodes[0], l); err != nil {
		return nil, errors.Join(fmt.Errorf("write the log: %w", err), nodes.Close())
	}
	return nodes[0], nil
}

// timeStartup starts the node, and returns how long it took to become leader and serve reads.
func timeStartup(ctx context.Context, n *launch.Node, program string) (time.Duration, error) {
	begin := time.Now()
	if err := n.Serve(program); err != nil {
		return 0, err
	}
	cl, err := newClient(n)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	err = launch.Await(ctx, launch.Nodes{n}, func() error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.Broker(1))
		if err != nil {
			return err
		}
		if resp.ControllerID != 1 {
			return errors.New("the node is not the leader yet")
		}
		return probeListOffsets(ctx, cl)
	})
	return time.Since(begin), err
}

// probeListOffsets returns nil if the node serves ListOffsets for partition 0, or if the topic does
// not exist yet.
func probeListOffsets(ctx context.Context, cl *kgo.Client) error {
	req := kmsg.NewPtrListOffsetsRequest()
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Timestamp = -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic, topic.Partitions = benchTopic, append(topic.Partitions, part)
	req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
	resp, err := cl.Broker(1).Request(ctx, req)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil
	}
	return err
}

// fillLog creates the topic and produces at least l.Bytes to it. Each request has one batch for
// every partition.
func fillLog(ctx context.Context, n *launch.Node, l Log) error {
	cl, err := newClient(n)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := createTopic(ctx, cl, l.Partitions); err != nil {
		return fmt.Errorf("create a topic of %d partitions: %w", l.Partitions, err)
	}
	batch := newRecordBatch(1, l.Size)
	req := newProduceRequest(l.Partitions, batch)
	for written := int64(0); written < l.Bytes; written += int64(l.Partitions) * int64(len(batch)) {
		resp, err := cl.Broker(1).Request(ctx, req)
		if err != nil {
			return err
		}
		for _, part := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
			if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// residentBytes returns the resident memory of a node.
func residentBytes(n *launch.Node) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	kilobytes, err := strconv.ParseInt(strings.Fields(rest + " ?")[0], 10, 64)
	return kilobytes << 10, err
}
