package nats

import (
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// replaces is two rounds of an election: a follower waits up to 9 s for its leader, and a vote may
// be split (server/raft.go).
const replaces = 2 * maxElectionTimeout

// stepsDown allows 10 s of slack: every 10 s, a leader checks that a majority has responded in the
// last 10 s (server/raft.go).
const stepsDown = 30 * time.Second

// promise follows https://docs.nats.io/nats-concepts/jetstream, "Persistent and Consistent
// distributed storage". Writes are linearizable, and reads are not. A majority has a message when
// it is acknowledged: on their disks with sync_interval=always, or else in their page caches.
func promise(c target.Config) (contract.Promise, error) {
	replicas, err := strconv.Atoi(c.Options[optReplicas])
	if err != nil {
		replicas = c.Nodes
	}
	copies := replicas/2 + 1
	rules := []contract.Rule{
		contract.Copies(copies, contract.Flushed).Through(contract.Corruption),
		contract.Doubtful(damagedQuorum(copies)).Through(contract.Corruption),
		contract.Doubtful(damagedReplica),
	}
	if c.Options[optSync] != always {
		rules = append(rules, unsynced(replicas))
	}
	return contract.Promise{
		Groups: 1, Copies: copies, Replaces: replaces, Holes: true, Resends: true, Permitted: contract.All(rules...),
		StepsDown: stepsDown,
		Silences:  func(o contract.Outage) bool { return !o.Strike.Stops() || 2*o.Lately >= o.Members },
	}, nil
}

// unsynced follows the section "Syncing data to disk". A single replica loses its unflushed tail.
// With more, one power loss is enough to lose a message, and "stream state could diverge".
func unsynced(replicas int) contract.Rule {
	const why = "a server lost power, and NATS calls fsync only once per sync_interval"
	power := func(d *contract.Damage) bool { return d.Harm == histories.HarmUnsynced && !droppedNothing(d) }
	return func(f contract.Facts) []contract.Permit {
		if replicas > 1 {
			return contract.Through(contract.UnflushedReplica, divergence(&f, power, why), optSync)
		}
		tail := contract.Permits(checker.LostWrite, why, f.DamageSpans(power))
		others := lasting(&f, power, why, checker.Duplicate, checker.Stall)
		return contract.Through(contract.UnflushedData, append(tail, others...), optSync)
	}
}

// droppedNothing reports whether a node's disk was measured to be unchanged by a power loss.
func droppedNothing(d *contract.Damage) bool {
	onNode := func(f histories.DroppedFile) bool { return f.Node == d.Node }
	return d.Dropped != nil && slices.Contains(d.Dropped.Nodes, d.Node) && !slices.ContainsFunc(d.Dropped.Files, onNode)
}

// damagedReplica covers a server with an empty, corrupt or failing disk. "Disaster Recovery" promises
// to rebuild its replicas only after a peer-remove, which assay does not perform. The intact quorum
// must still keep every message.
func damagedReplica(f contract.Facts) []contract.Permit {
	const why = "NATS guarantees the repair of a replica on an empty, corrupt or failing disk only after a peer-remove"
	damaged := func(d *contract.Damage) bool { return d.Harm != histories.HarmUnsynced }
	return lasting(&f, damaged, why, checker.ReplicaDivergence, checker.Stall)
}

// damagedQuorum covers the time after a quorum of replicas was damaged at once. Catching up does not
// repair corrupt messages, so corruption counts until the disk is replaced.
func damagedQuorum(quorum int) contract.Rule {
	const why = "a quorum of replicas had empty or corrupt disks, and NATS does not document the outcome"
	destroys := contract.Flushed.Destroys
	return func(f contract.Facts) []contract.Permit {
		completesQuorum := func(d *contract.Damage) bool {
			var nodes []string
			for i := range f.Damages {
				o := &f.Damages[i]
				if destroys(o) && o.From <= d.From && d.From <= max(o.Until, o.Bad()) && !slices.Contains(nodes, o.Node) {
					nodes = append(nodes, o.Node)
				}
			}
			return destroys(d) && len(nodes) >= quorum
		}
		return divergence(&f, completesQuorum, why)
	}
}

// divergence permits the consequences of replicas that differ. Nothing repairs them, so a later
// message may miss a replica and be lost when that replica leads. A consumer may forget what it has
// delivered.
func divergence(f *contract.Facts, is func(*contract.Damage) bool, why string) []contract.Permit {
	return lasting(f, is, why, checker.LostWrite, checker.Duplicate, checker.ReplicaDivergence, checker.WeakAckLie, checker.Stall)
}

// lasting permits classes of anomalies from each matching damage on.
func lasting(f *contract.Facts, is func(*contract.Damage) bool, why string, classes ...checker.Class) (all []contract.Permit) {
	after := f.Stalls(is, contract.Excuse{Lasts: true}, is)
	for _, class := range classes {
		all = append(all, contract.Permits(class, why, after)...)
	}
	return all
}
