package promise

import (
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// startRound is how long a restarted leader of mode master-slave waits for its peers, at least.
const startRound = time.Second

// invariants returns the judge of the nodes' event logs. docs/anomalies.md lists the rules.
func (c *Config) invariants(events []histories.NodeEvent) checker.Checker {
	switch c.Mode {
	case DLedger:
		return c.elected(events)
	case ISR:
		return c.partitioned(events)
	}
	copies := invariants.Copies{Nodes: c.storedCopies(), Durable: c.Flush == Sync, Leader: c.Flush == Leader, Alone: c.OnTimeout == Degrade}
	// Without flush=sync, a leader goes on after a power loss without its unflushed data.
	lossy := c.Flush != Sync
	losses := invariants.Losses{Exposure: c.exposure(), Commits: c.committing().exposure(), Chosen: invariants.ForcedPromote(), Unaware: invariants.LeadsOn(copies, lossy)}
	rules := []invariants.Rule{
		invariants.OneLeader(c.names), invariants.Promise(), invariants.EqualLogs(lossy), invariants.Committed(copies), invariants.Kept(losses), invariants.Best(),
		invariants.Failed(), invariants.Producers(), invariants.Restart(), invariants.Acknowledged(), invariants.Offsets(), invariants.Cut(),
		invariants.Safe(copies), invariants.Begins(), invariants.Joined(), invariants.Follows(), invariants.Refused(copies), invariants.Serves(c.names),
		invariants.Deleted(), invariants.Left(copies), invariants.Names(), invariants.Lost(), invariants.Removed(), invariants.Returns(startRound),
		invariants.Doubts(copies.Durable), invariants.Confirmed(copies.Durable), invariants.Gaps(copies.Nodes - 1), invariants.Promoted(), invariants.Writes(),
		invariants.Anew(), invariants.Shows(),
	}
	if c.Flush == Sync {
		rules = append(rules, invariants.Ahead(), invariants.Stops())
	} else {
		rules = append(rules, invariants.Proves(copies.Nodes))
	}
	if c.Replication == Sync && c.OnTimeout != Weak {
		rules = append(rules, invariants.Waits(c.Timeout), invariants.Back(copies, c.Timeout))
		if c.Acks == "all" && !c.Ladder { // only a producer that waits has a timeout
			rules = append(rules, invariants.Acts(c.Timeout))
		}
	}
	switch {
	case c.Visible == Replicated:
		rules = append(rules, invariants.Visible(), invariants.StillShows(c.names))
	case c.Flush != Async:
		rules = append(rules, invariants.VisibleFlushed())
	}
	return invariants.New(events, rules...)
}

// elected returns the judge of the event logs of nodes that elect their leader.
func (c *Config) elected(events []histories.NodeEvent) checker.Checker {
	durable := c.Flush == Sync
	losses := invariants.Losses{Chosen: invariants.GoesOnAlone(), Unaware: invariants.ForgetfulVoter(!durable)}
	rules := []invariants.Rule{
		invariants.OneElected(), invariants.OneVote(), invariants.Elected(), invariants.EqualLogs(false), invariants.Agreed(durable),
		invariants.Kept(losses), invariants.Best(), invariants.Stays(losses), invariants.UpToDate(),
		invariants.Failed(), invariants.Producers(), invariants.Acknowledged(), invariants.Offsets(), invariants.Visible(), invariants.Whole(),
		invariants.OneChange(durable), invariants.Restart(), invariants.Confirmed(durable), invariants.Anew(), invariants.Shows(),
	}
	switch {
	case c.FollowerReads, c.Read == Local:
	case c.Read == Lease:
		rules = append(rules, invariants.Asks(c.Heartbeat))
	default:
		rules = append(rules, invariants.Asks(0))
	}
	return invariants.New(events, rules...)
}

// partitioned returns the judge of the event logs of nodes with replicas in sync.
func (c *Config) partitioned(events []histories.NodeEvent) checker.Checker {
	durable, eligible := c.Flush == Sync, 0
	if c.Eligible {
		eligible = c.inSync()
	}
	losses := invariants.Losses{Exposure: c.exposure(), Commits: c.committing().exposure(), Chosen: invariants.OutOfSync(c.Unclean), Unaware: invariants.LastInSync(!durable, eligible)}
	for id := 1; id <= c.Nodes+c.Controllers; id++ {
		if name := "n" + strconv.Itoa(id); c.decides(name) {
			losses.Controllers = append(losses.Controllers, name)
		}
	}
	rules := []invariants.Rule{
		invariants.OneElected(), invariants.Decided(), invariants.CatchesUp(), invariants.Joins(), invariants.EqualLogs(false), invariants.Kept(losses), invariants.Best(),
		invariants.Cut(), invariants.Failed(), invariants.Producers(), invariants.Offsets(), invariants.Acknowledged(), invariants.Visible(), invariants.Removed(), invariants.Restart(),
		invariants.Confirmed(durable), invariants.Writes(), invariants.ServesInSync(), invariants.Anew(), invariants.Shows(),
	}
	if c.Visible != Appended { // there the leader counts nobody else
		rules = append(rules, invariants.Counted(), invariants.Withdraws(), invariants.AllInSync(c.inSync(), durable), invariants.Configured(), invariants.Electable(), invariants.Clean())
		rules = append(rules, invariants.Acts(c.Lag*3/2)) // a leader looks twice in that time
	}
	if !c.Alone {
		rules = append(rules, invariants.Leaves(c.inSync()))
	}
	return invariants.NewPerPartition(events, rules...)
}

// exposure says who hears of a message before it has its copies.
func (c *Config) exposure() invariants.Exposure {
	switch {
	case c.Mode == ISR && c.Visible == Appended:
		return invariants.Uncopied
	case c.Acks != "all":
		return invariants.Promised
	case c.Ladder, c.Visible == Appended, c.degrades():
		return invariants.Shown
	}
	return invariants.Hidden
}

// names reports whether an epoch names a node as its leader: the node at index epoch mod n of the
// group's list, n being its length. Nodes are dealt out to the groups in order.
func (c *Config) names(epoch int64, node string) bool {
	i, err := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return err == nil && epoch%int64(c.Nodes) == int64(i-1)%int64(c.Nodes)
}
