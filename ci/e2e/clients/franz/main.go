// Command franz is the client program of franz-go; package line has its operations.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/ci/e2e/clients/line"
)

type client struct {
	*line.Program
	brokers  kgo.Opt
	admin    *kadm.Client
	topic    string
	producer *kgo.Client
	writers  map[string]*kgo.Client // transactional producers
	sessions map[string]*kgo.GroupTransactSession
}

func main() {
	c := &client{Program: line.New(), brokers: kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)}
	conn, err := kgo.NewClient(c.brokers)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	c.writers, c.sessions = map[string]*kgo.Client{}, map[string]*kgo.GroupTransactSession{}
	c.admin = kadm.NewClient(conn)
	c.Serve(map[string]line.Op{
		"version":   line.Version("github.com/twmb/franz-go"),
		"create":    c.create,
		"describe":  c.describe,
		"alter":     c.alter,
		"grow":      c.grow,
		"delete":    c.remove,
		"produce":   c.produce,
		"read":      c.read,
		"member":    c.member,
		"begin":     c.begin,
		"consume":   c.consume,
		"write":     c.write,
		"end":       c.end,
		"committed": c.committed,
	}, c.send)
}

func within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	time.AfterFunc(d, cancel)
	return ctx
}

func (c *client) create(args []string) (string, error) {
	partitions, _ := strconv.Atoi(args[1])
	replicas, _ := strconv.Atoi(args[2])
	_, err := c.admin.CreateTopic(within(30*time.Second), int32(partitions), int16(replicas), map[string]*string{line.Retention: &args[3]}, args[0])
	return "", err
}

func (c *client) describe(args []string) (string, error) {
	topics, err := c.admin.ListTopics(within(30*time.Second), args[0])
	if err == nil {
		err = topics.Error()
	}
	if err != nil {
		return "", err
	}
	configs, err := c.admin.DescribeTopicConfigs(within(30*time.Second), args[0])
	if err != nil {
		return "", err
	}
	for _, s := range configs[0].Configs {
		if s.Key == line.Retention {
			return fmt.Sprint(len(topics[args[0]].Partitions), " ", s.MaybeValue()), configs[0].Err
		}
	}
	return "", errors.Join(configs[0].Err, fmt.Errorf("no %s", line.Retention))
}

func (c *client) alter(args []string) (string, error) {
	set := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: line.Retention, Value: &args[1]}}
	altered, err := c.admin.AlterTopicConfigs(within(30*time.Second), set, args[0])
	if err != nil {
		return "", err
	}
	return "", altered[0].Err
}

func (c *client) grow(args []string) (string, error) {
	partitions, _ := strconv.Atoi(args[1])
	grown, err := c.admin.UpdatePartitions(within(30*time.Second), partitions, args[0])
	return "", errors.Join(err, grown.Error())
}

func (c *client) remove(args []string) (string, error) {
	removed, err := c.admin.DeleteTopics(within(30*time.Second), args[0])
	return "", errors.Join(err, removed.Error())
}

func (c *client) produce(args []string) (string, error) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	if c.producer != nil {
		c.producer.Close()
	}
	var err error
	c.topic = args[0]
	c.producer, err = kgo.NewClient(c.brokers, kgo.ProducerBatchCompression(codecs[args[1]]))
	return "", err
}

func (c *client) send(value string) {
	r := &kgo.Record{Topic: c.topic, Value: []byte(value)}
	c.producer.Produce(context.Background(), r, func(_ *kgo.Record, err error) { c.Told(value, err) })
}

// read begins at the start, and goes on at the end if the broker says that its position is not
// valid: so it shows when that is said wrongly.
func (c *client) read(args []string) (string, error) {
	from := map[string]map[int32]kgo.Offset{}
	for _, topic := range args[1:] {
		from[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().AtStart()}
	}
	reader, err := kgo.NewClient(c.brokers, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.ConsumePartitions(from))
	if err != nil {
		return "", err
	}
	go c.follow(args[0], reader)
	return "", nil
}

// follow says what a reader gets, until it is closed.
func (c *client) follow(name string, reader *kgo.Client) {
	for {
		fetches := reader.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Fprintln(os.Stderr, err) })
		fetches.EachRecord(func(r *kgo.Record) {
			c.Say(line.Answer{Read: name, Topic: r.Topic, At: r.Offset, Value: string(r.Value)})
		})
	}
}

func (c *client) member(args []string) (string, error) {
	options := []kgo.Opt{
		c.brokers, kgo.ConsumerGroup(args[1]), kgo.ConsumeTopics(args[2]),
		kgo.SessionTimeout(line.Session), kgo.HeartbeatInterval(line.Often), kgo.AutoCommitInterval(line.Often),
	}
	if args[3] == "consumer" {
		if kip848() == nil {
			return "", line.OnlyClassic
		}
		options = append(options, kip848())
	}
	member, err := kgo.NewClient(options...)
	if err != nil {
		return "", err
	}
	go c.follow(args[0], member)
	c.Leave[args[0]] = func() error { member.Close(); return nil }
	return "", nil
}
