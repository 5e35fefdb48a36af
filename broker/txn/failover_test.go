package txn_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/txn"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/txnscript"
)

// The outcomes of the transaction of writes.
const (
	allVisible  = "visible: [1 1 1]; settle; committed: 7"
	noneVisible = "visible: [0 0 0]; settle; committed: -1"
)

// writes returns the steps of a transaction with three partitions and a consumer offset.
func writes(v2 bool) []string {
	steps := strings.Split("add: ok; send: at 0; add 1: ok; send 1: at 0; add 2: ok; send 2: at 0; add-group: ok; offset 7: ok", "; ")
	return slices.DeleteFunc(steps, func(step string) bool { return v2 && strings.HasPrefix(step, "add") })
}

func commitStep(v2 bool) string {
	if v2 {
		return "commit: epoch 1"
	}
	return "commit: ok"
}

// withCrashes runs f for each mode and kind of crash. It must call crash once.
func withCrashes(t *testing.T, f func(c *cluster, crash func())) {
	for _, victim := range []string{"coordinator", "all nodes", "another leader"} {
		setups := []string{masterSlave, dledger, isr}
		if victim == "another leader" {
			setups = []string{masterSlave + " groups=2", dledger + " groups=2", isr}
		}
		t.Run(victim, func(t *testing.T) {
			for _, setup := range setups {
				withCluster(t, 3, setup, func(c *cluster) {
					probe := c.Session("probe", true)
					c.expect(probe, "init")
					i := c.node(probe.Coordinator())
					if victim == "another leader" {
						i = c.node(probe.Leader(c.remotePartition(probe)))
					}
					f(c, func() {
						if victim == "all nodes" {
							c.powerOff()
						} else {
							c.powerOff(i)
							c.replace(i)
						}
						c.start()
					})
				})
			}
		})
	}
}

// remotePartition returns a partition that the coordinator does not lead.
func (c *cluster) remotePartition(s *txnscript.Session) (partition int32) {
	for c.node(s.Leader(partition)) == c.node(s.Coordinator()) {
		partition++
	}
	return partition
}

// One crash finds a producer after each of its requests. All of them go on, and commit.
func TestCrashBetweenRequests(t *testing.T) {
	withCrashes(t, func(c *cluster, crash func()) {
		var ready, done sync.WaitGroup
		crashed := make(chan struct{})
		for _, v2 := range []bool{false, true} {
			steps := slices.Concat([]string{"init"}, writes(v2), []string{commitStep(v2), commitStep(v2), allVisible})
			for at := 1; at < len(steps)-1; at++ {
				ready.Add(1)
				done.Go(func() {
					s := c.Session(fmt.Sprint(v2, "-", at), v2)
					c.expect(s, strings.Join(steps[:at], "; "))
					ready.Done()
					<-crashed
					c.expect(s, strings.Join(steps[at:], "; "))
				})
			}
		}
		ready.Wait()
		crash()
		close(crashed)
		done.Wait()
	})
}

// One crash finds a commit after each of its network hops. The producers never return, so the
// next coordinator must finish or abort the transactions by itself.
func TestCrashDuringCommit(t *testing.T) {
	withCrashes(t, func(c *cluster, crash func()) {
		const hops = 16
		var wg sync.WaitGroup
		var acknowledged [2 * hops]bool
		var outcomes [2 * hops]string
		at := time.Now().Add(2 * time.Second)
		for i := range outcomes {
			wg.Go(func() {
				v2 := i%2 == 1
				s := c.Session(fmt.Sprint("t", i), v2)
				c.expect(s, "init 5000; "+strings.Join(writes(v2), "; "))
				s.Only, _ = s.Coordinator()
				time.Sleep(time.Until(at) - time.Duration(i/2)*hop - hop/2)
				acknowledged[i] = s.Run("commit") == commitStep(v2)
				s.Only = ""
				time.Sleep(10 * time.Second)
				outcomes[i] = s.Run(allVisible)
			})
		}
		time.Sleep(time.Until(at))
		crash()
		wg.Wait()
		require.Contains(c, acknowledged, true)
		for i, outcome := range outcomes {
			if acknowledged[i] || outcome != noneVisible {
				assert.Equal(c, allVisible, outcome, "commit %d, acknowledged: %t", i, acknowledged[i])
			}
		}
		if !strings.Contains(c.Name(), "another") {
			require.Contains(c, outcomes, noneVisible, "the crash must precede some decisions")
		}
	})
}

// A deposed coordinator remembers a committed transaction. It must not take the commit of the next
// one for a retry, nor abort anything.
func TestDeposedCoordinator(t *testing.T) {
	for _, setup := range []string{masterSlave, dledger, isr} {
		withCluster(t, 3, setup, func(c *cluster) {
			s := c.Session("t", false)
			c.expect(s, "init; add: ok; send: at 0; commit: ok; settle")
			old := c.node(s.Coordinator())
			heal := c.isolate(old)
			c.replace(old)
			s.Only = c.Seeds[old]
			for _, step := range []string{"commit", "abort", "successor"} {
				require.Contains(c, s.Do(step), "COORDINATOR", step)
			}
			s.Only = ""
			heal()
			c.expect(s, "add 1: ok; send 1: at 0; commit: ok; visible: [1 1 0]")
		})
	}
}

// firstMarker names the first message with markers in the whole network.
type firstMarker struct{ seen bool }

func (f *firstMarker) Split(client bool, p []byte, each func(at int, kind string)) {
	if client && !f.seen && len(p) > 5 && p[5] == txn.MsgMarkers {
		f.seen = true
		each(0, "marker")
	}
}

// A marker that arrives after its retry must not end the next transaction, even with equal epochs.
func TestLateMarker(t *testing.T) {
	withCluster(t, 3, dledger+" groups=2", func(c *cluster) {
		first := new(firstMarker)
		c.nw.SplitBy(func(netsim.Addr) netsim.Splitter { return first })
		release := c.nw.Intercept([]netsim.Message{{Kind: "marker"}})
		s := c.Session("t", false)
		c.expect(s, "init")
		p := c.remotePartition(s)
		start := time.Now()
		c.expect(s, fmt.Sprintf("add %[1]d: ok; send %[1]d: at 0; commit: ok; add %[1]d: ok; send %[1]d: at 2", p))
		require.Greater(c, time.Since(start), 3*time.Second, "the first marker must have timed out")
		release()
		time.Sleep(time.Second)
		c.expect(s, fmt.Sprintf("abort: ok; settle; fetch %d: hw 4 lso 4 [0 commit/0 abort/0]", p))
	})
}

// An unavailable partition delays only its own transactions, whose markers are never skipped.
func TestUnavailablePartition(t *testing.T) {
	withCluster(t, 1, dledger+" groups=2", func(c *cluster) {
		c.Partitions = 2
		blocked, other := c.Session("blocked", true), c.Session("other", true)
		c.expect(other, "init")
		c.expect(blocked, "init; send: at 0; send 1: at 0")
		c.powerOff(1)
		blocked.Only, other.Only = c.Seeds[0], c.Seeds[0]
		c.expect(blocked, "commit: epoch 1; commit: epoch 1; adopt; send: NOT_ENOUGH_REPLICAS; successor: CONCURRENT_TRANSACTIONS")
		c.expect(other, "send: at 0; commit: epoch 1; adopt; send: at 2; commit: epoch 2")
		time.Sleep(20 * time.Second)
		c.start()
		blocked.Only = ""
		c.expect(blocked, "visible: [1 1]")
	})
}
