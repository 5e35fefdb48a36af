package exempt

// This file limits the exemption for the last in-sync replica when eligible leader replicas (ELR,
// KIP-966) are enabled, and min.insync.replicas is at least 2.
//
// A broker that restarts after a power loss leaves the ISR and the ELR. It can lead with its short
// log only when both are empty. A crashed peer stays eligible until it has restarted, because only
// then does the controller learn of the crash. So if the damaged broker leads before any crashed
// peer has restarted, it must have recovered every committed record from an intact replica.

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// PartitionsWithEligibleReplica returns the partitions that a broker was seen to lead after its power
// loss d, while another replica must still have been in sync or eligible. A restart of a peer counts
// from rejoinTime (ns) before d. The caller must have ruled out automatic unclean elections.
func PartitionsWithEligibleReplica(f *contract.Facts, d *contract.Damage, rejoinTime int64) (parts []int32) {
	mayHaveForcedElection := f.Operated || len(f.Promotions) > 0
	if d.Harm != histories.HarmUnsynced || mayHaveForcedElection {
		return nil
	}
	until := firstPeerRestart(f, d.Node, d.From-rejoinTime)
	for part, samples := range f.Observations {
		if appendedAsLeader(samples, d.Node, d.Over, until) {
			parts = append(parts, part)
		}
	}
	slices.Sort(parts)
	return parts
}

// firstPeerRestart returns the earliest time at which another node may have restarted after a crash.
// It ignores the faults that ended before since.
func firstPeerRestart(f *contract.Facts, node string, since int64) int64 {
	first := int64(histories.Never)
	for i := range f.Strikes {
		s := &f.Strikes[i]
		if s.Spares || s.Until < since {
			continue
		}
		isPeer := func(n string) bool { return n != node }
		if len(s.Nodes) == 0 || slices.ContainsFunc(s.Nodes, isPeer) {
			first = min(first, max(s.From, s.DownUntil))
		}
	}
	return first
}

// appendedAsLeader reports whether a node's log grew within one of its leader epochs, between two
// times. Being named as the leader is not enough, because metadata can outlive a crash.
func appendedAsLeader(samples []histories.Observation, node string, from, until int64) bool {
	ends := make(map[int64]int64) // by epoch
	for i := range samples {
		o := &samples[i]
		inPeriod := o.Asked > from && o.Answered < until
		if !inPeriod || o.Leader != node || o.Epoch == nil {
			continue
		}
		log := o.Log(node)
		if log == nil || log.AtLeast {
			continue
		}
		previous, sampled := ends[*o.Epoch]
		endsInEpoch := log.Epoch != nil && *log.Epoch == *o.Epoch
		if sampled && log.End > previous && endsInEpoch {
			return true
		}
		ends[*o.Epoch] = log.End
	}
	return false
}
