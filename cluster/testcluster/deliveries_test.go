package testcluster

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func configWithID(t *testing.T, rules ...string) Config {
	id, err := ParseID(rules)
	require.NoError(t, err)
	cfg := Default()
	cfg.ID, cfg.RequireID = id, true
	return cfg
}

func TestDeliveries(t *testing.T) {
	inShopWith(t, "each state", configWithID(t, "value"), func(s *shop) {
		ctx, plain := s.t.Context(), s.client()
		s.transact(kgo.TryAbort, "aborted")
		s.transact(kgo.TryCommit, "twice", "lost", "retried")
		s.consume(kgo.ReadCommitted(), 3)
		s.send(plain, "out", "uncommitted")
		s.send(plain, "in", "retried")
		retries := s.client(kgo.ConsumerGroup("retries"), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit())
		retry := retries.PollFetches(ctx).Records()
		s.SetHandled("out", "twice", 2)
		s.SetHandled("out", "lost", 1)
		s.SetHandled("out", "lost", 0)
		require.Equal(s.t, []Delivery{{Aborted, true, 0}, {Handled, true, 2}, {Unhandled, true, 0}, {Pending, true, 0}, {Pending, false, 0}},
			s.Deliveries("out", []string{"aborted", "twice", "lost", "retried", "uncommitted"}))
		require.Len(s.t, s.Processed(ctx, Scope{Topics: []string{"out"}}).Missing, 3)
		require.NoError(s.t, retries.CommitRecords(ctx, retry...))
		require.Equal(s.t, Unhandled, s.Deliveries("out", []string{"retried"})[0].State)
	})
}

func TestIDRules(t *testing.T) {
	id := configWithID(t, "json:$.order.id", `regexp:id=(\w+)`, "key").ID
	for value, want := range map[string]string{
		`{"order":{"id":"m-\u0031"}}`: "m-1", `{"order":{"id":9007199254740993}}`: "9007199254740993",
		"at=1 id=m2": "m2", `{"order":{"id":null}}`: "k", `{"order":3}`: "k",
	} {
		require.Equal(t, want, id([]byte("k"), []byte(value)))
	}
	for _, rule := range []string{"", "id", "json:", "regexp:("} {
		_, err := ParseID([]string{rule})
		require.ErrorContains(t, err, "invalid ID rule")
	}
	for rule, want := range map[string]string{"json:order": "stored 2 times", "json:typo": "no ID rule matches it"} {
		inShopWith(t, rule, configWithID(t, rule), func(s *shop) {
			s.send(s.client(), "out", `{"order":"m-1","at":1}`)
			s.send(s.client(), "out", `{"order":"m-1","at":2}`)
			require.Contains(s.t, s.StoredOnce(s.t.Context(), Scope{}).Text, want)
		})
	}
}
