package promise_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
)

// What a degraded leader acknowledged alone is lost with its disk.
// Whatever it acknowledged otherwise is as safe as with on-timeout=weak.
func TestDegradedLeaderHasTheOnlyCopy(t *testing.T) {
	on := func(timeout string) promise.Config {
		c := sync(2, "sync")
		c.OnTimeout = timeout
		return c
	}
	wiped := promoted(facts(hit("wipe", "n1", true, 15, 20)), safe)
	const alone, full, open = contract.AckAlone, contract.AckFull, contract.AckNone
	for _, c := range []struct {
		what  string
		cfg   promise.Config
		facts contract.Facts
		of    contract.Ack
		want  bool
	}{
		{"acknowledged alone", on(promise.Degrade), wiped, alone, true},
		{"read, and never acknowledged", on(promise.Degrade), wiped, open, true},
		{"acknowledged with its copies", on(promise.Degrade), wiped, full, false},
		{"another configuration", on(promise.Weak), wiped, alone, false},
		{"another configuration", on(promise.Refuse), wiped, alone, false},
		{"the leader leads on", on(promise.Degrade), facts(hit("power", "n1", true, 15, 20)), alone, false},
		{"a promote of another node, while the leader is cut off", on(promise.Degrade), promoted(facts(), safe), alone, true},
		{"a promote of the leader", on(promise.Degrade), promoted(facts(), again), alone, false},
		{"nothing but a kill", on(promise.Degrade), without("kill", "pause", "partition"), alone, false},
	} {
		ok, _ := after(c.cfg, c.facts).Covers(checker.LostWrite, contract.Case{Began: 9 * sec, Seen: 60 * sec, Ack: c.of})
		require.Equal(t, c.want, ok, "on-timeout=%s: %s", c.cfg.OnTimeout, c.what)
	}
}
