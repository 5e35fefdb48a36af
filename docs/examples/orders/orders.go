// Package orders is a small service that demonstrates package cluster. Setting BUG=commit-first or
// BUG=one-retry in the environment enables a bug that its tests catch.
package orders

import (
	"context"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Place sends orders, and waits for their acknowledgements.
func Place(ctx context.Context, brokers []string, ids ...string) error {
	opts := []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"), kgo.MetadataMinAge(100 * time.Millisecond)}
	if os.Getenv("BUG") == "one-retry" {
		opts = append(opts, kgo.RecordRetries(1))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	for _, id := range ids {
		if err := client.ProduceSync(ctx, kgo.StringRecord(id)).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// Bill charges each order, until ctx ends. It restarts the consumer after an error.
func Bill(ctx context.Context, brokers []string, charge func(id string) error) {
	for ctx.Err() == nil {
		_ = bill(ctx, brokers, charge) // a real service would log it
	}
}

func bill(ctx context.Context, brokers []string, charge func(id string) error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		for _, order := range client.PollFetches(ctx).Records() {
			if os.Getenv("BUG") == "commit-first" {
				_ = client.CommitRecords(ctx, order)
			}
			if err := charge(string(order.Value)); err != nil {
				return err
			}
			if err := client.CommitRecords(ctx, order); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}
