package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/internal/launch"
	"github.com/assay-project/assay/internal/osproc"
)

// Log describes the data on a node's disk.
type Log struct {
	Bytes      int64 // of record batches
	Partitions int   // number of partitions with this data
	Size       int   // of a record; each batch has one record
}

// Start is the result of one restart.
type Start struct {
	After    string        // how the node had ended: "stop" or "kill"
	Ready    time.Duration // time until it served readers
	Resident int64         // memory in bytes when it was ready
}

// Recovery starts a node of the reference broker, which writes a log into dir. Then it restarts the
// node after a clean stop and after a kill. program must run a node when called with the argument
// node. It works only on Linux.
func Recovery(ctx context.Context, program, dir string, l Log) (starts []Start, err error) {
	n, err := alone(ctx, program, dir, l)
	if err != nil {
		return nil, err
	}
	defer n.Kill()
	for _, how := range []struct {
		after string
		end   func() error
	}{{"stop", n.Stop}, {"kill", launch.Nodes{n}.Close}} {
		if err := how.end(); err != nil {
			return starts, err
		}
		took, err := restart(ctx, n, program)
		if err != nil {
			return starts, fmt.Errorf("start after a %s: %w", how.after, err)
		}
		resident, err := residentBytes(n)
		if err != nil {
			return starts, err
		}
		starts = append(starts, Start{After: how.after, Ready: took, Resident: resident})
	}
	return starts, nil
}

// Waiting returns the share of a processor that a node uses while consumers wait for messages that
// do not come. There is one consumer per partition, and each request waits for 5 s. It works only
// on Linux.
func Waiting(ctx context.Context, program, dir string, consumers int, d time.Duration) (busy float64, err error) {
	n, err := alone(ctx, program, dir, Log{Partitions: consumers})
	if err != nil {
		return 0, err
	}
	defer n.Kill()
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	errs := make([]error, consumers)
	for i := range consumers {
		wg.Go(func() { errs[i] = wait(ctx, n, int32(i)) })
	}
	time.Sleep(2 * time.Second) // until all have connected
	before, known := osproc.CPUTime(n.PID())
	time.Sleep(d)
	after, _ := osproc.CPUTime(n.PID())
	cancel()
	wg.Wait()
	if err := cmp.Or(cmp.Or(errs...), n.Crashed()); err != nil {
		return 0, err // the other consumers say the same
	}
	if !known {
		return 0, errors.New("this system does not report the CPU time of a process")
	}
	return (after - before).Seconds() / d.Seconds(), nil
}

// alone starts a cluster of one node, and writes a log.
func alone(ctx context.Context, program, dir string, l Log) (*launch.Node, error) {
	nodes, err := newNodes(dir, 1, node.ModeMasterSlave, nil)
	if err != nil {
		return nil, err
	}
	if _, err := restart(ctx, nodes[0], program); err != nil {
		return nil, errors.Join(err, nodes.Close())
	}
	if err := fill(ctx, nodes[0], l); err != nil {
		return nil, errors.Join(fmt.Errorf("write the log: %w", err), nodes.Close())
	}
	return nodes[0], nil
}

// restart starts the node, and returns how long it took until that led and served.
func restart(ctx context.Context, p *launch.Node, program string) (time.Duration, error) {
	begin := time.Now()
	if err := p.Serve(program); err != nil {
		return 0, err
	}
	cl, err := client(p)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	err = launch.Await(ctx, launch.Nodes{p}, func() error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.Broker(1))
		if err != nil {
			return err
		}
		if resp.ControllerID != 1 {
			return errors.New("the node is not the leader yet")
		}
		return listed(ctx, cl)
	})
	return time.Since(begin), err
}

// listed returns nil when the first partition is served, or when there is none yet.
func listed(ctx context.Context, cl *kgo.Client) error {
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

// fill makes the topic and writes the log: each request has a batch for every partition.
func fill(ctx context.Context, p *launch.Node, l Log) error {
	cl, err := client(p)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := createTopic(ctx, cl, l.Partitions); err != nil {
		return fmt.Errorf("create a topic of %d partitions: %w", l.Partitions, err)
	}
	body := recordBatch(1, l.Size)
	req := produce(l.Partitions, body)
	for written := int64(0); written < l.Bytes; written += int64(l.Partitions) * int64(len(body)) {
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

// wait is a consumer that waits for a message of a partition until ctx ends.
func wait(ctx context.Context, p *launch.Node, partition int32) error {
	cl, err := client(p)
	if err != nil {
		return err
	}
	defer cl.Close()
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = -1, 5000, 1, 1<<20, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes, part.CurrentLeaderEpoch = partition, 1<<20, -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = benchTopic, append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	for {
		resp, err := cl.SeedBrokers()[0].Request(ctx, req) // over one connection
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("consumer of partition %d: %w", partition, err)
		}
		if err := kerr.ErrorForCode(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode); err != nil {
			return fmt.Errorf("consumer of partition %d: %w", partition, err)
		}
	}
}

// residentBytes returns the resident memory of a node.
func residentBytes(p *launch.Node) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	kilobytes, err := strconv.ParseInt(strings.Fields(rest + " ?")[0], 10, 64)
	return kilobytes << 10, err
}
