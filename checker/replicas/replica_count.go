package replicas

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// checkReplicaCounts reports acknowledged messages that are on fewer replicas than guaranteed. It
// uses the scans, which read each replica's log directly after the faults. A replica without a
// complete scan is assumed to hold the message. If a fault may have destroyed the message on a
// disk, the shortfall is only counted, and the lost-write check still applies.
func (cs *checkState) checkReplicaCounts(p *recorded.Part) {
	if cs.cfg.Copies < 2 || cs.cfg.LaggingScans || len(p.Scans) == 0 {
		return
	}
	unscanned := len(cs.run.Members(p))
	if unscanned < cs.cfg.Copies {
		cs.findings.AddInconclusive(fmt.Sprintf("partition %d should have %d replicas, but only %d are known",
			p.ID, cs.cfg.Copies, unscanned))
		return
	}
	until, promoted := cs.dataLossHorizon(p)
	holders := cs.countReplicas(p)
	unscanned -= p.CompleteScans()
	for _, s := range p.Sends {
		send := &cs.run.Sends[s]
		hasExpired := send.Offset != histories.Unset && send.Offset < p.Start
		if !send.Full() || hasExpired || int(holders.Get(int64(s)).count)+unscanned >= cs.cfg.Copies {
			continue
		}
		// A promotion makes replicas truncate their divergent tails. That explains only messages
		// that are also missing from the final log.
		if send.Call <= until || promoted && cs.run.Lost(s) {
			cs.underReplicated++
			continue
		}
		cs.reportTooFewReplicas(checker.WeakAckLie, p, send,
			fmt.Sprintf(", but is only on %d of the %d scanned replicas, and no fault has destroyed replica data since",
				holders.Get(int64(s)).count, len(p.Scans)))
	}
}

// replicaCount is the number of replicas that hold a message. last is the index, plus one, of the
// last scan that was counted.
type replicaCount struct{ count, last int32 }

// countReplicas returns, by send index, how many scanned replicas of p hold each message.
// Duplicates within one log count once.
func (cs *checkState) countReplicas(p *recorded.Part) (holders recorded.Grid[replicaCount]) {
	for i, c := range p.Scans {
		cs.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			if s := cs.run.SendOf(m.Value); s >= 0 {
				if h := holders.At(int64(s)); h.last != int32(i+1) {
					*h = replicaCount{h.count + 1, int32(i + 1)}
				}
			}
		})
	}
	return holders
}

// dataLossHorizon returns the latest send time, in ns, of a message that a fault may have destroyed
// on a replica of p, and whether there was a promotion. Messages sent after the heal are safe,
// except from corruption: a node detects a flipped bit at its next start and truncates the log
// there, so the risk lasts until its disk is replaced.
func (cs *checkState) dataLossHorizon(p *recorded.Part) (until int64, promoted bool) {
	until = histories.Unset
	for i := range cs.run.Strikes {
		f := &cs.run.Strikes[i]
		if !cs.run.Hit(p, f) || f.FailsReads() {
			continue
		}
		switch f.Harm {
		case histories.HarmLeadership:
			promoted = true
		case histories.HarmDisk, histories.HarmUnsynced, histories.HarmWrites:
			until = max(until, f.To)
		case histories.HarmBits:
			until = max(until, cs.run.Events.BitsUntil(f))
		}
	}
	return until, promoted
}

// reportTooFewReplicas reports an under-replicated message. suffix ends the explanation.
func (cs *checkState) reportTooFewReplicas(class checker.Class, p *recorded.Part, send *recorded.Send, suffix string) {
	a := finding.AnomalyForSend(class, send)
	for _, c := range p.Scans {
		a.Witnesses = append(a.Witnesses, cs.run.Reads[c.Reads[len(c.Reads)-1]].Done)
	}
	a.Explanation = fmt.Sprintf("message %d of partition %d was acknowledged as stored on %d replicas by %s at %s%s",
		send.Value, p.ID, cs.cfg.Copies, recorded.OrSystem(send.Node), histories.Seconds(send.Return), suffix)
	cs.findings.Add(a)
}
