package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func (c *client) begin(args []string) (string, error) {
	if c.writers[args[0]] == nil {
		writer, err := kgo.NewClient(c.brokers, kgo.TransactionalID(args[1]))
		if err != nil {
			return "", err
		}
		c.writers[args[0]] = writer
	}
	return "", c.writers[args[0]].BeginTransaction()
}

// consume starts a session, which adds the polled offsets when its transaction ends.
func (c *client) consume(args []string) (string, error) {
	id := args[0]
	session, err := kgo.NewGroupTransactSession(c.brokers, kgo.TransactionalID(id), kgo.ConsumerGroup(id), kgo.ConsumeTopics(args[1]))
	if err != nil {
		return "", err
	}
	c.sessions[id], c.writers[id] = session, session.Client()
	if err := session.PollFetches(within(time.Minute)).Err(); err != nil {
		return "", err
	}
	return "", session.Begin()
}

func (c *client) write(args []string) (string, error) {
	return "", c.writers[args[0]].ProduceSync(within(time.Minute), &kgo.Record{Topic: args[1], Value: []byte(args[2])}).FirstErr()
}

func (c *client) end(args []string) (string, error) {
	how := kgo.TransactionEndTry(args[1] == "commit")
	if session := c.sessions[args[0]]; session != nil {
		defer session.Close()
		_, err := session.End(within(time.Minute), how)
		return "", err
	}
	return "", c.writers[args[0]].EndTransaction(within(time.Minute), how)
}

func (c *client) committed(args []string) (string, error) {
	reader, err := kgo.NewClient(c.brokers, kgo.ConsumeTopics(args[1]), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err == nil {
		go c.follow(args[0], reader)
	}
	return "", err
}
