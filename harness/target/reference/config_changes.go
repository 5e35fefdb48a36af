package reference

import (
	"strconv"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/remedy"
)

// changeTable lists the configuration changes that may strengthen the guarantees, as the flags of a
// run. It omits the options of other modes.
func changeTable(c target.Config) remedy.Table {
	const (
		guide   = "broker/OPERATING.md"
		waits   = "Writes wait or fail while too few replicas are in sync."
		offline = "A partition stays offline until an in-sync replica returns."
		flushes = "Every write then waits for the disk, which lowers throughput."
	)
	t := remedy.Table{Config: c}
	set := func(key, value, hazard string, needs ...*remedy.Change) {
		current, ok := c.Options[key]
		if n, _ := strconv.Atoi(current); ok && (value != "2" || n <= 2) { // never lower a replica count
			t.Rows = append(t.Rows, &remedy.Change{
				Target: "--set " + key + "=" + value, Hazard: hazard, Link: guide, Set: map[string]string{key: value}, Needs: needs,
			})
		}
	}
	set("acks", "all", waits)
	set(optUnclean, "false", offline)
	set("unclean", "false", offline)
	set("all-ack", "true", waits)
	groups, _ := strconv.Atoi(c.Options["groups"])
	nodes := 3 * max(groups, 1)
	replicate := &remedy.Change{
		Target: "--nodes " + strconv.Itoa(nodes), Hazard: "A new node protects no message until it has caught up.", Link: guide, Nodes: nodes,
	}
	t.Rows = append(t.Rows, replicate)
	follower := &remedy.Change{Nodes: 2} // a prerequisite that replicate meets
	set("replication", "sync", waits, follower)
	set("copies", "2", waits, follower)
	if c.Options[optOnTimeout] == "degrade" {
		set(optOnTimeout, "refuse", waits)
	}
	set("min.insync.replicas", "2", waits, replicate)
	set("min-in-sync", "2", waits, replicate)
	set("flush", "sync", flushes)
	set("flush.messages", "1", flushes)
	return t
}
