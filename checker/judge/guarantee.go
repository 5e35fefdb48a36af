package judge

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/histories"
)

// Guarantee is what a run's configuration guarantees about an acknowledged write. A summary states it.
type Guarantee struct {
	// Unknown means that the configuration was not recorded, and NoAcks that producers use acks=0. The
	// other fields are then zero.
	Unknown bool `json:"unknown,omitempty"`
	NoAcks  bool `json:"no_acks,omitempty"`
	// Replicas is the size of a replication group. At least Copies nodes have the write, of which Written
	// have it in a file, and Synced have synced it.
	Replicas int `json:"replicas"`
	Copies   int `json:"copies"`
	Written  int `json:"written"`
	Synced   int `json:"synced"`
	// Majority means that Copies is a majority of the voters, and Auxiliary that the copies are outside the group.
	Majority  bool `json:"majority,omitempty"`
	Auxiliary bool `json:"auxiliary,omitempty"`
	// MixedAcks means that the copies apply only to acks=all, while some producers asked for less. Degraded means that
	// they do not apply to some writes, which a leader acknowledged without its followers.
	MixedAcks bool `json:"mixed_acks,omitempty"`
	Degraded  bool `json:"degraded,omitempty"`
	// FreshReads means that reads are linearizable even while the leader is isolated.
	FreshReads bool `json:"fresh_reads,omitempty"`
}

// Meet returns what both guarantees require. It ignores one that is the zero value.
func (g Guarantee) Meet(other Guarantee) Guarantee {
	if g == (Guarantee{}) || other == (Guarantee{}) {
		return cmp.Or(g, other)
	}
	return Guarantee{
		Unknown: g.Unknown || other.Unknown, NoAcks: g.NoAcks || other.NoAcks, Replicas: max(g.Replicas, other.Replicas),
		Copies: min(g.Copies, other.Copies), Written: min(g.Written, other.Written), Synced: min(g.Synced, other.Synced),
		Majority: g.Majority && other.Majority, Auxiliary: g.Auxiliary && other.Auxiliary,
		MixedAcks: g.MixedAcks || other.MixedAcks, Degraded: g.Degraded || other.Degraded, FreshReads: g.FreshReads && other.FreshReads,
	}
}

// statedGuarantee returns the zero value for a history that has no configuration.
func (j *Judgement) statedGuarantee(in *Input) Guarantee {
	members := j.facts.groupMembers(in.Expected)
	switch {
	case in.Promise.Unknown, in.Promise.NoAcks:
		return Guarantee{Unknown: in.Promise.Unknown, NoAcks: in.Promise.NoAcks}
	case len(members) == 0:
		return Guarantee{}
	}
	g := guaranteedBy(&in.Promise, members)
	wasSentWith := func(acks string) bool {
		return slices.ContainsFunc(j.AckLevels, func(level AckLevel) bool { return level.Acks == acks && level.Sent > 0 })
	}
	return Guarantee{
		Replicas: len(members), Copies: g.copies, Written: max(g.acked.Written, g.acked.Synced), Synced: g.acked.Synced,
		Majority: g.acked.OfVoters && g.copies == len(members)/2+1, Auxiliary: g.acked.Auxiliary,
		MixedAcks: wasSentWith(histories.AcksLeader) || wasSentWith(histories.AcksNone), Degraded: wasSentWith(histories.AcksAlone),
		FreshReads: readsSurviveIsolation(&in.Promise, members),
	}
}
