package availability

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// checkProbes checks a partition's probes: the messages that the harness sends after the cluster
// has recovered, to test that it works again. One of them must be acknowledged with the configured
// guarantee, and then be read. anyAcked says whether any partition acknowledged a send during the
// workload.
func (cs *checkState) checkProbes(p *partition, anyAcked bool) {
	if len(p.probes) == 0 || cs.run.Events.Interrupted() {
		return
	}
	var acked *recorded.Send
	weak := 0
	for _, s := range p.probes {
		switch s.Type {
		case histories.OK:
			acked = s
		case histories.Weak:
			weak++
		}
	}
	a, b := p.probes[0], p.probes[len(p.probes)-1]
	if acked != nil {
		if !acked.Removed {
			cs.checkProbeWasRead(p, acked)
		}
		return
	}
	// If no send ever succeeded, a brief failure may come from a misconfigured test.
	if !anyAcked && b.Call-a.Call <= cs.budget {
		return
	}
	detail := "acknowledged no writes"
	if weak > 0 {
		detail = fmt.Sprintf("acknowledged no writes with the configured guarantee (%d weakly)", weak)
	}
	cs.reportStall(p.ID, sendWitnesses(a, b),
		"after recovery, partition %d %s, although %s sent to it from %s to %s",
		p.ID, detail, text.CountOf(len(p.probes), "message was", "messages were"), histories.Seconds(a.Call), histories.Seconds(b.Call))
}

// checkProbeWasRead reports an acknowledged probe that polls missed for longer than the allowed
// outage (Config.Budget), or that no read ever returned.
func (cs *checkState) checkProbeWasRead(p *partition, probe *recorded.Send) {
	// Other checkers report the messages that are missing from a complete final read.
	read, until := p.FinalLog.Known && p.FinalLog.Client, probe.Return
	for _, i := range p.Reads {
		r := &cs.run.Reads[i]
		if r.Invoke < probe.Done {
			continue
		}
		has := slices.ContainsFunc(r.Msgs, func(m histories.Message) bool { return m.Value == probe.Value })
		switch {
		case has && r.F == histories.Poll:
			return
		case r.F == histories.Poll && r.From <= probe.Offset && (!r.ReadCommitted || probe.Offset < r.LSO):
			until = max(until, r.Return)
		}
		read = read || has
	}
	late := until-probe.Return > cs.budget
	if late && cs.isLost(p, probe) {
		return // it is lost, which another checker reports
	}
	if read && !late {
		return
	}
	detail := "no poll and no final read returned it"
	if late {
		detail = "no poll returned it until " + histories.Seconds(until)
	}
	a := finding.AnomalyForSend(checker.Unseen, probe)
	a.Offsets = []int64{probe.Offset}
	cs.findings.Addf(a, "message %d was acknowledged at offset %d of partition %d at %s, after recovery, but %s",
		probe.Value, probe.Offset, p.ID, histories.Seconds(probe.Return), detail)
}

// isLost reports whether a probe is missing from both the final log contents and the leader's log.
func (cs *checkState) isLost(p *partition, probe *recorded.Send) bool {
	inLeaderLog := false
	log, _ := p.LeaderScan()
	cs.run.Each(log, func(m histories.Message, _ *recorded.Read) { inLeaderLog = inLeaderLog || m.Value == probe.Value })
	return cs.run.Lost(cs.run.SendOf(probe.Value)) && !inLeaderLog
}
