package testcluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// keepBusy runs one transaction after another until the test ends. Transaction i sends the value
// "id-i". The producer leaves transaction number last open; -1: none.
func (s *shop) keepBusy(id string, each time.Duration, last int) {
	producer := s.client(kgo.TransactionalID(id))
	var wg sync.WaitGroup
	s.t.Cleanup(wg.Wait)
	wg.Go(func() {
		ctx := context.Background()
		for i := 0; s.t.Context().Err() == nil; i++ {
			assert.NoError(s.t, producer.BeginTransaction())
			assert.NoError(s.t, producer.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: fmt.Append(nil, id, "-", i)}).FirstErr())
			if i == last {
				return
			}
			<-time.After(each)
			assert.NoError(s.t, producer.EndTransaction(ctx, kgo.TryCommit))
		}
	})
}

func TestBusyProducersDoNotStallACheck(t *testing.T) {
	for producers := 1; producers <= 2; producers++ {
		inBothVersions(t, fmt.Sprint(producers, " producers"), func(s *shop) {
			for i := range producers {
				s.keepBusy(fmt.Sprint("p", i), time.Duration(233+74*i)*time.Millisecond, -1)
			}
			<-time.After(2 * time.Second)
			start := time.Now()
			v := s.StoredOnce(s.t.Context(), Scope{})
			require.True(s.t, v.OK, v.Text)
			require.Less(s.t, time.Since(start), s.cfg.Patience)
		})
	}
}

func TestBusyProducersHideNoOpenTransaction(t *testing.T) {
	const each = 233 * time.Millisecond
	inBothVersions(t, "of another producer", func(s *shop) {
		s.begin()
		s.send(s.producer, "in", "a")
		s.keepBusy("p", each, 6)
		s.fails(s.Stored, `"a" .* left open`)
	})
	inBothVersions(t, "that began before the check", func(s *shop) {
		s.keepBusy("p", each, 2)
		<-time.After(3 * time.Second)
		s.fails(s.Stored, `"p-2" .* left open`)
	})
	inBothVersions(t, "with an expected message", func(s *shop) {
		s.keepBusy("p", each, 2)
		s.Expect("p-2")
		s.fails(s.Stored, `"p-2" .* left open`)
	})
}
