package etcd

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/exempt"
	"github.com/assay-project/assay/histories"
)

// serverRequestTimeout, plus two election timeouts, is how long a member waits on a request that it
// forwarded to a dead leader (ReqTimeout in server/config/config.go).
const serverRequestTimeout = 5 * time.Second

// stepDownMargin allows for Raft ticks that a busy machine delays.
const stepDownMargin = 10 * time.Second

// guarantee returns a configuration's guarantee, whose rules say which anomalies are allowed after
// which faults (target.Target.Promise). It follows
// https://etcd.io/docs/v3.6/learning/api_guarantees/: "etcd ensures durability and strict
// serializability for all KV api calls". Serializable reads and watches may be stale.
func guarantee(c target.Config) (contract.Promise, error) {
	rules := []contract.Rule{damagedMajorityRule(c.Nodes), memberReplacementRule, diskPanicRule}
	committed := contract.Flushed.On(c.Nodes/2 + 1)
	if c.Options[optNoFsync] == "true" {
		committed = contract.Durability{}
		rules = append(rules, noFsyncRule)
	}
	committed.OfVoters = true // a member that has lost its data is removed, and added again
	return contract.Promise{
		Groups: 1, Copies: c.Nodes/2 + 1, Holes: true, CommittedScans: true, Permitted: contract.All(rules...),
		Acked: &committed, Visible: committed,
		// A follower waits up to two timeouts, and a vote may be split.
		Replaces: 4*electionTimeout(c) + serverRequestTimeout,
		// A leader checks once per timeout that a majority has responded since its last check
		// (CheckQuorum in server/etcdserver/bootstrap.go).
		StepsDown:   2*electionTimeout(c) + stepDownMargin,
		AckersServe: !usesLocalReads(c),
		LinearReads: func(contract.Facts) bool { return !usesLocalReads(c) },
		Silences:    func(o contract.Outage) bool { return !o.Strike.Stops() || 2*o.Lately >= o.Members },
	}, nil
}

// damagedMajorityRule allows lost writes when every member has lost its data. If only a majority
// has, "Disaster recovery" says that the cluster loses its quorum and needs a snapshot. It does not
// say what the cluster holds if it runs again, so such a loss is unspecified.
func damagedMajorityRule(members int) contract.Rule {
	return contract.All(
		contract.Copies(members, contract.Flushed).Named(majorityDamaged),
		contract.Doubtful(contract.Majority(contract.Flushed).Named(majorityDamaged)),
	)
}

// noFsyncRule allows anomalies, including lost writes, after a member loses unflushed data. The
// help text of --unsafe-no-fsync states: "Disables fsync, unsafe, will cause data loss." The raft
// library panics when it detects that a member has lost entries that it had acknowledged.
func noFsyncRule(f contract.Facts) []contract.Permit {
	lostUnflushed := (*contract.Damage).LostUnflushed
	spans := extendToOtherMembers(&f, f.Stalls(lostUnflushed, contract.StallReason{Lasts: true}, lostUnflushed))
	return exempt.EndLossesAtRecovery(&f, noFsync.Permits(spans, optNoFsync), 0)
}

// memberReplacementRule allows a member with an empty or corrupt disk to stay down, because it must
// be replaced (https://etcd.io/docs/v3.6/op-guide/data_corruption/). The replacement needs a
// quorum, and until it completes, any other fault may cost the cluster its quorum.
func memberReplacementRule(f contract.Facts) []contract.Permit {
	needed := func(d *contract.Damage) bool {
		overlapsOtherFault := slices.ContainsFunc(f.Strikes, func(s contract.Strike) bool {
			return s.From <= d.Until && s.Until >= d.From && !slices.Equal(s.Nodes, []string{d.Node})
		})
		return overlapsOtherFault || len(f.Members[d.Group]) < 3
	}
	return needsReplacement.Permits(extendToOtherMembers(&f,
		f.Stalls(contract.Flushed.Destroys, contract.StallReason{Lasts: true}, needed)))
}

// extendToOtherMembers takes spans, each a period in which one damaged member (StallReason.Node)
// may be down. If that member is needed for a quorum, it adds the same period for every other
// member, because a member that starts without a quorum does not respond to any request.
func extendToOtherMembers(f *contract.Facts, spans []contract.Span) []contract.Span {
	for _, s := range slices.Clone(spans) {
		for _, n := range f.Members[s.Group] {
			other := s
			if s.StallReason.Needed && n != s.StallReason.Node {
				other.StallReason.Node = n
				spans = append(spans, other)
			}
		}
	}
	return spans
}

// diskPanicRule covers a member that panics when its disk fails or its log is corrupt. etcd's
// documentation leaves this behavior unspecified.
func diskPanicRule(f contract.Facts) []contract.Permit {
	diskFailed := func(d *contract.Damage) bool { return d.Harm == histories.HarmWrites || d.Harm == histories.HarmBits }
	return diskPanic.Permits(contract.Lasting(f.DamageSpans(diskFailed))) // panics are recorded at the end of the run
}
