package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/launch"
)

const (
	// metadataAge is how often the client may ask who leads. With the default of 5 s, we would
	// measure the client.
	metadataAge = 100 * time.Millisecond
	// steadyTime is how long the client writes undisturbed before a kill, and after it has come
	// back.
	steadyTime = 500 * time.Millisecond
)

// Failover kills the leader of a cluster several times, and restarts it each time. A client writes
// all the time. For each kill, the result is the longest time without an acknowledgement. If there
// is an error, gaps has the results before it. program is as for StartBroker. The mode must elect
// leaders.
func Failover(ctx context.Context, program, dir, mode string, kills int) (gaps []time.Duration, err error) {
	setting, err := SettingOf(mode, "sync")
	if err != nil {
		return nil, err
	}
	b, err := StartBroker(ctx, program, dir, mode, setting.Options)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Bootstrap()...),
		kgo.MetadataMinAge(metadataAge), kgo.DefaultProduceTopic(benchTopic))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	for range kills {
		gap, err := b.killLeader(ctx, producer)
		if err != nil {
			return gaps, err
		}
		gaps = append(gaps, gap)
	}
	return gaps, nil
}

// killLeader measures one kill, and leaves all nodes running and in sync.
func (b *Broker) killLeader(ctx context.Context, producer *kgo.Client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, benchTimeout)
	defer cancel()
	if _, err := write(ctx, producer, time.Now().Add(steadyTime)); err != nil {
		return 0, err
	}
	leader, err := b.leads(ctx, producer)
	if err != nil {
		return 0, err
	}
	killed := make(chan struct{})
	go func() { // in the middle of a request
		leader.Kill()
		close(killed)
	}()
	gap, err := write(ctx, producer, time.Now().Add(steadyTime))
	<-killed
	if err != nil {
		return 0, fmt.Errorf("write after the kill of node %d: %w", leader.ID, err)
	}
	if err := leader.Serve(b.program); err != nil {
		return 0, err
	}
	own, err := client(leader)
	if err != nil {
		return 0, err
	}
	defer own.Close()
	return gap, launch.Await(ctx, b.Nodes, func() error {
		p, err := partitionOf(ctx, own)
		if err == nil && len(p.ISR) < len(b.Nodes) {
			err = fmt.Errorf("only nodes %v are in sync", p.ISR)
		}
		return err
	})
}

// write sends one message after the other until a moment, and until one was acknowledged after it.
// It returns the longest time between two acknowledgements.
func write(ctx context.Context, producer *kgo.Client, until time.Time) (gap time.Duration, err error) {
	for last := time.Now(); ; {
		if err := producer.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 100))).FirstErr(); err != nil {
			return gap, err
		}
		now := time.Now()
		gap, last = max(gap, now.Sub(last)), now
		if now.After(until) {
			return gap, nil
		}
	}
}
