package nats

import (
	"strconv"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// replaces is two rounds of an election: a follower waits up to 9 s for its leader, and a vote may
// be split (server/raft.go).
const replaces = 2 * maxElectionTimeout

// promise follows https://docs.nats.io/nats-concepts/jetstream, "Persistent and Consistent
// distributed storage". Writes are linearizable, and reads are not. A majority has a message when
// it is acknowledged: on their disks with sync_interval=always, or else in their page caches.
func promise(c target.Config) (contract.Promise, error) {
	replicas, err := strconv.Atoi(c.Options[optReplicas])
	if err != nil {
		replicas = c.Nodes
	}
	copies := replicas/2 + 1
	rules := []contract.Rule{contract.Copies(copies, contract.Flushed), contract.Doubtful(damaged)}
	if c.Options[optSync] != always {
		rules = append(rules, unsynced)
	}
	return contract.Promise{
		Groups: 1, Copies: copies, Replaces: replaces, Holes: true, Permitted: contract.All(rules...),
		Silences: func(o contract.Outage) bool { return !o.Strike.Stops() || 2*o.Lately >= o.Members },
	}, nil
}

// unsynced is the section "Syncing data to disk": one power loss is enough to lose a message, and
// "stream state could diverge". A stream that was not synced yet may be gone as a whole.
func unsynced(f contract.Facts) []contract.Permit {
	power := func(d *contract.Damage) bool { return d.Harm == histories.HarmUnsynced }
	return diverges(&f, power, "a server lost power, and syncs only once in each sync_interval")
}

// damaged is what the documentation leaves open: what a server does that returns with an empty or
// damaged disk, or whose disk refuses writes.
func damaged(f contract.Facts) []contract.Permit {
	broken := func(d *contract.Damage) bool { return d.Harm != histories.HarmUnsynced }
	return diverges(&f, broken, "the documentation of NATS does not say what a server does with an empty, damaged or failing disk")
}

// diverges permits that the replicas of a stream differ from a damage on. Nothing repairs that. So
// a later message may miss a replica, and be lost when that replica leads. A consumer may forget
// what it has delivered.
func diverges(f *contract.Facts, is func(*contract.Damage) bool, why string) (all []contract.Permit) {
	after := f.Stalls(is, contract.Excuse{Lasts: true}, is)
	for _, class := range []checker.Class{checker.LostWrite, checker.Duplicate, checker.ReplicaDivergence, checker.WeakAckLie, checker.Stall} {
		all = append(all, contract.Permits(class, why, after)...)
	}
	return all
}
