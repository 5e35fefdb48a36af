package main

import "github.com/IBM/sarama"

func (c *client) begin(args []string) (string, error) {
	if c.writers[args[0]] == nil {
		conf := config()
		conf.Producer.Transaction.ID = args[1]
		writer, err := sarama.NewSyncProducer(c.brokers, conf)
		if err != nil {
			return "", err
		}
		c.writers[args[0]] = writer
	}
	return "", c.writers[args[0]].BeginTxn()
}

func (c *client) consume(args []string) (string, error) {
	id := args[0]
	if _, err := c.begin([]string{id, id}); err != nil {
		return "", err
	}
	return "", c.writers[id].AddMessageToTxn(&sarama.ConsumerMessage{Topic: args[1]}, id, nil)
}

func (c *client) write(args []string) (string, error) {
	_, _, err := c.writers[args[0]].SendMessage(&sarama.ProducerMessage{Topic: args[1], Value: sarama.StringEncoder(args[2])})
	return "", err
}

func (c *client) end(args []string) (string, error) {
	if args[1] == "commit" {
		return "", c.writers[args[0]].CommitTxn()
	}
	return "", c.writers[args[0]].AbortTxn()
}

func (c *client) committed(args []string) (string, error) {
	conf := config()
	conf.Consumer.IsolationLevel = sarama.ReadCommitted
	return c.readWith(conf, args)
}
