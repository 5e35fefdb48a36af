package judge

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
	return Guarantee{
		Replicas: len(members), Copies: g.copies, Written: max(g.acked.Written, g.acked.Synced), Synced: g.acked.Synced,
		Majority: g.acked.OfVoters && g.copies == len(members)/2+1, Auxiliary: g.acked.Auxiliary,
	}
}
