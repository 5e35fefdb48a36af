// The client of Kafka and of the reference broker.

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/bench"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// fetchBytes is what a consumer of Kafka asks of a partition by default.
const fetchBytes = 1 << 20

func kafkaProtocol() protocol {
	return protocol{kafka: true, consume: fetching, produce: func(c net.Conn, topic string, records int) (step, error) {
		return sending(bench.Producer(c, topic, records, recordSize), records), nil
	}}
}

// framed reads messages that begin with their length.
type framed struct {
	net.Conn
	buf []byte
}

// read returns the next message, which is valid until the next call.
func (c *framed) read() ([]byte, error) {
	const least, most = 4, 64 << 20
	var length [4]byte
	if _, err := io.ReadFull(c, length[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(length[:]))
	if n < least || n > most {
		return nil, fmt.Errorf("a response of %d bytes (want %d to %d)", n, least, most)
	}
	c.buf = slices.Grow(c.buf[:0], n)[:n]
	_, err := io.ReadFull(c, c.buf)
	return c.buf, err
}

// ask makes a request.
func (c *framed) ask(req kmsg.Request, resp kmsg.Response) error {
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	answer, err := c.read()
	if err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	body := kbin.Reader{Src: answer[4:]}
	if resp.IsFlexible() {
		kmsg.SkipTags(&body)
	}
	return resp.ReadFrom(body.Src)
}

func fetchRequest(topic string) *kmsg.FetchRequest {
	req, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 11, 500, 1, fetchBytes
	partition.PartitionMaxBytes = fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return req
}

// fetching is protocol.consume. It reads the headers of the batches only.
func fetching(conn net.Conn, topic string, records int) (step, error) {
	c := framed{Conn: conn}
	req := fetchRequest(topic)
	asked := &req.Topics[0].Partitions[0]
	return func() (got int, err error) {
		var resp kmsg.FetchResponse
		if err := c.ask(req, &resp); err != nil {
			return 0, fmt.Errorf("fetch: %w", err)
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return 0, fmt.Errorf("fetch: the response has no partition (error code %d)", resp.ErrorCode)
		}
		p := resp.Topics[0].Partitions[0]
		for b := p.RecordBatches; partitions.BatchSize(b) > 0; b = b[partitions.BatchSize(b):] {
			head, err := partitions.ParseBatch(b[:partitions.BatchSize(b)])
			if err != nil || head.BaseOffset != asked.FetchOffset {
				return 0, errors.Join(fmt.Errorf("fetch: a bad batch, or not the one at offset %d", asked.FetchOffset), err)
			}
			got, asked.FetchOffset = got+int(head.Count), asked.FetchOffset+int64(head.Count)
		}
		if asked.FetchOffset >= int64(records) {
			asked.FetchOffset = 0
		}
		return got, kerr.ErrorForCode(p.ErrorCode)
	}, nil
}

// askKafka makes a request of the first node.
func (c *cluster) askKafka(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	conn, err := c.dial(ctx, target.NodeName(1), patience)
	if err != nil {
		return err
	}
	defer conn.Close()
	return (&framed{Conn: conn}).ask(req, resp)
}

// createKafkaTopic creates the topic, unless it exists.
func (c *cluster) createKafkaTopic(ctx context.Context) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: c.topic, NumPartitions: 1, ReplicationFactor: nodes}
	set := func(name, value string) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	if c.jvm { // the reference broker has all this among the options of its nodes
		set("min.insync.replicas", "2")
		set("retention.ms", "-1") // the records have old timestamps
		if c.fsync {
			set("flush.messages", "1")
		}
	}
	var resp kmsg.CreateTopicsResponse
	err := c.askKafka(ctx, &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}, &resp)
	for _, t := range resp.Topics {
		if t.ErrorCode != kerr.TopicAlreadyExists.Code {
			err = kerr.ErrorForCode(t.ErrorCode)
		}
	}
	return err
}

// deleteKafkaTopic deletes the topic of Apache Kafka, and waits until its files are gone.
func (c *cluster) deleteKafkaTopic(ctx context.Context) error {
	return until(ctx, func() error {
		var resp kmsg.DeleteTopicsResponse // the files tell more
		if err := c.askKafka(ctx, &kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: 10_000, TopicNames: []string{c.topic}}, &resp); err != nil {
			return err
		}
		left, err := filepath.Glob(filepath.Join(c.dir, "*", c.topic+"-0*"))
		if len(left) > 0 {
			return fmt.Errorf("%s still exists", left[0])
		}
		return err
	})
}

// kafkaLeader returns the leader of the partition, if all replicas are in sync. With fewer, a
// system would have less work.
func (c *cluster) kafkaLeader(ctx context.Context) (harness.NodeID, error) {
	var resp kmsg.MetadataResponse
	if err := c.askKafka(ctx, &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: &c.topic}}}, &resp); err != nil {
		return "", err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.Leader > 0 && len(p.ISR) == nodes {
				return target.NodeName(int(p.Leader)), nil
			}
		}
	}
	return "", errors.New("the partition has no leader, or not all replicas are in sync")
}
