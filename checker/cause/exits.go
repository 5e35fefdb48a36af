// This file relates stalls and panics to the stops of processes, which package exits derives.

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/serverlog"
)

func stopSighting(s *exits.Stop) sighting {
	return sighting{at: s.At, node: s.Note.Node(), text: wording.Stop(s)}
}

// stopOnset returns the interval in which a process stopped working.
func stopOnset(an *analyzer, s *exits.Stop, part int32) *onset {
	o := &onset{part: part, stop: s, firstBad: stopSighting(s)}
	switch {
	case s.Kind == exits.Panicked && s.Since == s.Note.Time: // its log does not date it
		o.lastGood = runStart()
	case s.Kind == exits.Panicked:
		o.lastGood = sightingf(s.Since, o.firstBad.node, "%s wrote its last log line before the crash", o.firstBad.node)
	default:
		o.lastGood = an.lastSuccess(s.Since, func(op *histories.Op) bool { return part < 0 || op.Part == part })
		return o
	}
	if unresponsive := an.unresponsiveOnset(0, o.firstBad.node); unresponsive != nil && unresponsive.firstBad.at > o.lastGood.at {
		o.firstBad.at = min(o.firstBad.at, unresponsive.firstBad.at)
	}
	return o
}

// stopBehind returns the stop that explains a stall, or nil. One node that is down fails a recovery. An
// outage needs the node that last served, or half of the replicas, to be down from its start to its end.
func stopBehind(an *analyzer, a *checker.Anomaly, o *onset) *exits.Stop {
	span := an.witnessSpan(a)
	if recovery := an.run.Events.Recovery(); recovery != nil && slices.Contains(a.Witnesses, recovery.Index) {
		down := an.stops.DownThroughout(recovery.Time, recovery.Time)
		if i := slices.IndexFunc(down, func(s *exits.Stop) bool { return isAway(an.run.Events, s.Note.Node()) }); i >= 0 {
			return down[i]
		}
		return nil
	}
	if o == nil || len(an.groups) == 0 {
		return nil
	}
	members := an.groups[histories.GroupOf(max(a.Part, 0), len(an.groups))]
	down := an.stops.DownThroughout(min(o.firstBad.at+stuckThreshold, span.until), span.until)
	down = slices.DeleteFunc(down, func(s *exits.Stop) bool { return !slices.Contains(members, s.Note.Node()) })
	lastServerIsDown := slices.ContainsFunc(down, func(s *exits.Stop) bool { return s.Note.Node() == o.lastGood.node })
	if len(down) > 0 && (lastServerIsDown || 2*len(down) >= len(members)) {
		return down[0]
	}
	return nil
}

// isAway reports whether a node did not respond when the recovery failed.
func isAway(events *histories.Events, node string) bool {
	return slices.ContainsFunc(events.Unwell(), func(n histories.Noted) bool { return n.Note == histories.NoteAway && n.Node() == node })
}

func (g *grouping) stopOf(d *diagnosis) *exits.Stop {
	if o := g.onsetOf(d.Anomaly); o != nil {
		return o.stop
	}
	return nil
}

// withSameStop returns the incident of the stop that an anomaly reports or results from, or nil. Failed
// starts are one stop if they are one node's, because every later fault and the recovery try again, or if
// one fault made several nodes fail with the same words.
func (g *grouping) withSameStop(d *diagnosis) *incident {
	own := g.stopOf(d)
	if own == nil {
		return nil
	}
	for _, earlier := range g.stopped {
		s := g.stopOf(earlier)
		bothFailedToStart := s.Kind == own.Kind && s.Kind == exits.FailedStart
		haveSameDamage := s.Fault != nil && s.Fault == own.Fault && serverlog.Template(s.LastLine) == serverlog.Template(own.LastLine)
		isRepeat := bothFailedToStart && (s.Note.Node() == own.Note.Node() || haveSameDamage && g.mayUseProof())
		if (s == own || isRepeat) && mayExplain(earlier, d) {
			return earlier.incident
		}
	}
	return nil
}
