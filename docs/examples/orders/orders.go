// Package orders is a small service, to show package cluster. BUG=commit-first or BUG=one-retry in
// the environment plants a mistake, which its tests find.
package orders

import (
	"context"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Place sends orders, and waits until the brokers have them.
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

// Bill charges each order, until ctx ends. After an error it starts anew.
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
