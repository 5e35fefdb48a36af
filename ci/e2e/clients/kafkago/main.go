// Command kafkago is the client program of segmentio's kafka-go; package line has its operations.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"

	"github.com/assay-project/assay/ci/e2e/clients/line"
)

type client struct {
	*line.Program
	brokers []string
	admin   *kafka.Client
	writer  *kafka.Writer
}

func main() {
	brokers := strings.Split(os.Args[1], ",")
	c := &client{Program: line.New(), brokers: brokers, admin: &kafka.Client{Addr: kafka.TCP(brokers...), Timeout: 30 * time.Second, Transport: transport()}}
	c.Serve(map[string]line.Op{
		"version":   line.Version("github.com/segmentio/kafka-go"),
		"create":    c.create,
		"describe":  c.describe,
		"alter":     c.alter,
		"grow":      c.grow,
		"delete":    c.remove,
		"produce":   c.produce,
		"read":      c.read,
		"member":    c.member,
		"begin":     noTransactions,
		"consume":   noTransactions,
		"transact":  noTransactions,
		"committed": noTransactions,
	}, c.send)
}

func noTransactions([]string) (string, error) { return "", line.CannotError("has no transactions") }

// transport asks who leads each second. By default it asks every 6 s only, and a writer gives up
// before that.
func transport() *kafka.Transport { return &kafka.Transport{MetadataTTL: time.Second} }

func (c *client) create(args []string) (string, error) {
	partitions, _ := strconv.Atoi(args[1])
	replicas, _ := strconv.Atoi(args[2])
	created, err := c.admin.CreateTopics(context.Background(), &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{{
		Topic: args[0], NumPartitions: partitions, ReplicationFactor: replicas,
		ConfigEntries: []kafka.ConfigEntry{{ConfigName: line.Retention, ConfigValue: args[3]}},
	}}})
	if err != nil {
		return "", err
	}
	return "", created.Errors[args[0]]
}

func (c *client) describe(args []string) (string, error) {
	topics, err := c.admin.Metadata(context.Background(), &kafka.MetadataRequest{Topics: args[:1]})
	if err == nil {
		err = topics.Topics[0].Error
	}
	if err != nil {
		return "", err
	}
	of := []kafka.DescribeConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic, ResourceName: args[0]}}
	settings, err := c.admin.DescribeConfigs(context.Background(), &kafka.DescribeConfigsRequest{Resources: of})
	if err != nil {
		return "", err
	}
	for _, s := range settings.Resources[0].ConfigEntries {
		if s.ConfigName == line.Retention {
			return fmt.Sprint(len(topics.Topics[0].Partitions), " ", s.ConfigValue), nil
		}
	}
	return "", errors.Join(settings.Resources[0].Error, fmt.Errorf("no %s", line.Retention))
}

func (c *client) alter(args []string) (string, error) {
	altered, err := c.admin.IncrementalAlterConfigs(context.Background(), &kafka.IncrementalAlterConfigsRequest{
		Resources: []kafka.IncrementalAlterConfigsRequestResource{{
			ResourceType: kafka.ResourceTypeTopic, ResourceName: args[0],
			Configs: []kafka.IncrementalAlterConfigsRequestConfig{{Name: line.Retention, Value: args[1]}},
		}},
	})
	if err != nil {
		return "", err
	}
	return "", altered.Resources[0].Error
}

func (c *client) grow(args []string) (string, error) {
	partitions, _ := strconv.Atoi(args[1])
	grown, err := c.admin.CreatePartitions(context.Background(), &kafka.CreatePartitionsRequest{
		Topics: []kafka.TopicPartitionsConfig{{Name: args[0], Count: int32(partitions)}},
	})
	if err != nil {
		return "", err
	}
	return "", grown.Errors[args[0]]
}

func (c *client) remove(args []string) (string, error) {
	removed, err := c.admin.DeleteTopics(context.Background(), &kafka.DeleteTopicsRequest{Topics: args[:1]})
	if err != nil {
		return "", err
	}
	return "", removed.Errors[args[0]]
}

func (c *client) produce(args []string) (string, error) {
	codecs := map[string]kafka.Compression{"gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}
	c.writer = &kafka.Writer{
		Addr: kafka.TCP(c.brokers...), Topic: args[0], RequiredAcks: kafka.RequireAll, Transport: transport(),
		Compression: codecs[args[1]], Async: true, BatchTimeout: 5 * time.Millisecond, MaxAttempts: 100,
	}
	// The writer gives up at once while a partition has no leader. As its users must, this program
	// sends such messages again.
	c.writer.Completion = func(messages []kafka.Message, err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			time.AfterFunc(100*time.Millisecond, func() { _ = c.writer.WriteMessages(context.Background(), messages...) })
			return
		}
		for _, m := range messages {
			c.Told(string(m.Value), nil)
		}
	}
	return "repeats", nil
}

func (c *client) send(value string) {
	if err := c.writer.WriteMessages(context.Background(), kafka.Message{Value: []byte(value)}); err != nil {
		c.Told(value, err)
	}
}

func (c *client) read(args []string) (string, error) {
	for _, topic := range args[1:] {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: c.brokers, Topic: topic, MaxWait: 500 * time.Millisecond})
		go c.follow(context.Background(), args[0], reader)
	}
	return "", nil
}

// follow says what a reader gets.
func (c *client) follow(ctx context.Context, name string, reader *kafka.Reader) {
	for ctx.Err() == nil {
		m, err := reader.ReadMessage(ctx)
		if err != nil { // a leader that is down; the next call tries again
			fmt.Fprintln(os.Stderr, err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		c.Say(line.Answer{Read: name, Topic: m.Topic, At: m.Offset, Value: string(m.Value)})
	}
}

func (c *client) member(args []string) (string, error) {
	if args[3] != "classic" {
		return "", line.OnlyClassic
	}
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: c.brokers, GroupID: args[1], Topic: args[2], MaxWait: line.Often, JoinGroupBackoff: line.Often,
		SessionTimeout: line.Session, HeartbeatInterval: line.Often, CommitInterval: line.Often,
		ErrorLogger: log.Default(),
	})
	ctx, cancel := context.WithCancel(context.Background())
	go c.follow(ctx, args[0], reader)
	c.Leave[args[0]] = func() error { cancel(); return reader.Close() }
	return "", nil
}
