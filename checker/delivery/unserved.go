package delivery

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// finalReadTimeout applies to the final read, in which a client reads a whole partition after the
// faults. An incomplete one counts as stalled if it was retried for this many ns, or if the history
// shows that the harness gave up.
const finalReadTimeout = int64(20e9)

// checkUnserved checks the partitions that no client could read to the end although the cluster had
// recovered. It reports their unread acknowledged messages as unseen, unless they are lost.
func (cs *checkState) checkUnserved() {
	for _, p := range cs.run.Parts {
		if p.Asked.Last == 0 || p.FinalLog.Known && p.FinalLog.Client {
			continue // no final read was attempted, or one completed
		}
		returned := make(map[int32]bool)
		var last *recorded.Read
		for _, i := range p.Reads {
			if r := &cs.run.Reads[i]; r.F == histories.Final && !r.ReadCommitted {
				last = r
				for _, m := range r.Msgs {
					returned[cs.run.SendOf(m.Value)] = true
				}
			}
		}
		if !cs.finalReadsStalled(p, last) {
			continue
		}
		for _, s := range p.Sends {
			send := &cs.run.Sends[s]
			if send.Type == histories.OK && send.Done < p.Asked.First && !returned[s] && !send.Removed && !cs.run.Lost(s) {
				cs.reportUnserved(p, send, last)
			}
		}
	}
}

// finalReadsStalled reports whether the incomplete final reads of p had enough time and a recovered
// cluster. last is the latest successful one. Disk faults are exempt: a node does not serve a
// corrupt log, and a node with a failed disk may be needed to advance the high watermark.
func (cs *checkState) finalReadsStalled(p *recorded.Part, last *recorded.Read) bool {
	if !cs.run.Recovered() || cs.run.Events.Interrupted() {
		return false
	}
	// The harness retries until a response reaches the end of the log. If it instead moved on to
	// its next phase, scanning the replicas, it had given up. But a read that never succeeded may
	// have been attempted only once.
	givenUp := last != nil && last.Done == p.Asked.Last && cs.run.Scanned != recorded.Never && cs.run.Scanned > last.Done
	return (givenUp || p.Asked.To-p.Asked.From >= finalReadTimeout) &&
		!cs.run.Damaged(p, histories.HarmBits, histories.HarmWrites)
}

// reportUnserved reports one message as unseen. last is the latest successful final read, or nil.
func (cs *checkState) reportUnserved(p *recorded.Part, send *recorded.Send, last *recorded.Read) {
	a := finding.AnomalyForSend(checker.Unseen, send, p.Asked.First, p.Asked.Last)
	got := "no final read succeeded"
	if last != nil {
		got = fmt.Sprintf("the final read got no further than offset %d, although the reported high watermark was %d", last.Next(), last.HW)
	}
	cs.findings.Addf(a, "%s. The cluster had recovered, but from %s to %s %s",
		describeAck(send), histories.Seconds(p.Asked.From), histories.Seconds(p.Asked.To), got)
}
