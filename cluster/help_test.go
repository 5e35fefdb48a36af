package cluster_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/cluster"
)

// spy is a test whose failures are only written down.
type spy struct {
	testing.TB
	said     strings.Builder
	failed   bool
	cleanups []func()
}

func (s *spy) Failed() bool                      { return s.failed }
func (s *spy) Cleanup(f func())                  { s.cleanups = append(s.cleanups, f) }
func (s *spy) Logf(format string, args ...any)   { fmt.Fprintf(&s.said, format+"\n", args...) }
func (s *spy) Errorf(format string, args ...any) { s.failed = true; s.Logf(format, args...) }
func (s *spy) Fatalf(format string, args ...any) { s.Errorf(format, args...); runtime.Goexit() }
func (s *spy) Fatal(args ...any)                 { s.Fatalf("%s", fmt.Sprint(args...)) }

// failure runs a test that has to fail, and returns its log.
func failure(t *testing.T, test func(t testing.TB)) string {
	t.Helper()
	s := &spy{TB: t}
	var done sync.WaitGroup
	done.Go(func() { test(s) })
	done.Wait()
	for i := len(s.cleanups) - 1; i >= 0; i-- {
		s.cleanups[i]()
	}
	require.True(t, s.failed, "it has passed")
	t.Log(s.said.String())
	return s.said.String()
}

// virtual runs a subtest in virtual time.
func virtual(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// client returns a client of franz-go for the topic orders.
func client(t testing.TB, c *cluster.Cluster, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Brokers()...), kgo.Dialer(c.Dial), kgo.DefaultProduceTopic("orders"), kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// send sends the orders from one number up to before another, and returns the first error.
func send(cl *kgo.Client, from, to int) error {
	var all []*kgo.Record
	for i := from; i < to; i++ {
		all = append(all, kgo.StringRecord(fmt.Sprint("order-", i)))
	}
	return cl.ProduceSync(context.Background(), all...).FirstErr()
}

// member returns a member of a group that reads orders, and commits only when it is told to.
func member(t testing.TB, c *cluster.Cluster, group string, opts ...kgo.Opt) *kgo.Client {
	return client(t, c, append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
}

// read returns the next n messages.
func read(t testing.TB, cl *kgo.Client, n int) (all []*kgo.Record) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(all) < n {
		all = append(all, cl.PollRecords(ctx, n-len(all)).Records()...)
		require.NoError(t, ctx.Err(), "%d of %d messages", len(all), n)
	}
	return all
}

func commit(t testing.TB, cl *kgo.Client, done []*kgo.Record) {
	require.NoError(t, cl.CommitRecords(context.Background(), done...))
}

// orders starts a cluster whose topic has one partition.
func orders(t testing.TB, more ...cluster.Option) *cluster.Cluster {
	return cluster.Start(t, append(more, cluster.Topic("orders", 1))...)
}
