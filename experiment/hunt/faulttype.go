// Classifies the faults that precede a failure.

package hunt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// faultType is a category of faults. Failures are grouped by the most destructive type that
// preceded them (Symptom.After). A fault belongs to a type if it has one of the impacts (what it
// damages, such as unsynced data) or traits (how it acts, such as by crashing a node).
type faultType struct {
	name, phrase string
	impacts      []histories.Harm
	traits       histories.Traits
}

const (
	diskFault      = "disk-fault"
	posixPowerLoss = "posix-power-loss"
	powerLoss      = "power-loss"
	noFault        = "no-fault"
	disksAffected  = "disks-affected"
	disksIntact    = "disks-intact"
)

// faultTypes returns the types, the most destructive first.
func faultTypes() []faultType {
	unsynced := []histories.Harm{histories.HarmUnsynced}
	return []faultType{
		{diskFault, "after a disk fault", []histories.Harm{histories.HarmDisk, histories.HarmBits, histories.HarmWrites}, 0},
		{"membership", "after a membership change", []histories.Harm{histories.HarmMembers}, 0},
		{posixPowerLoss, "after a power loss on a strict POSIX disk", unsynced, 0},
		{powerLoss, "after a power loss", unsynced, 0},
		{"restart", "after a crash or restart", nil, histories.Crashes | histories.Restarts | histories.StopsCleanly},
		{"no-restart", "after faults that restart no node", []histories.Harm{histories.HarmNone, histories.HarmLeadership}, 0},
		{noFault, "before any fault", nil, 0},
		{disksAffected, "after a power loss or disk fault", nil, 0},
		{disksIntact, "with no recent power loss or disk fault", nil, 0},
	}
}

// faultTypeForGrouping returns Symptom.After. The exact fault type helps to distinguish losses.
// Other anomalies occur after many fault types and would form one group per type, so they get a
// coarser value.
func faultTypeForGrouping(s *Symptom, name string) string {
	switch {
	case s.Class == checker.LostWrite && s.Detail != detailDisplaced:
		return name
	case name == diskFault || name == posixPowerLoss || name == powerLoss:
		return disksAffected
	}
	return disksIntact
}

func worstFaultType(faults []histories.Strike, posix bool) string {
	for _, t := range faultTypes() {
		hasType := func(s histories.Strike) bool { return slices.Contains(t.impacts, s.Harm) || s.Traits&t.traits != 0 }
		if (posix || t.name != posixPowerLoss) && slices.ContainsFunc(faults, hasType) {
			return t.name
		}
	}
	return noFault
}

// precedingFaults returns the faults that may have caused a failure. These are the faults of the
// last episode (a series of faults followed by a recovery) before the failure became visible, and
// any others since the data was last seen intact. If that time is unknown, all earlier faults
// count.
func precedingFaults(res *experiment.Result, f *failure) []histories.Strike {
	visible := visibleAt(res, f)
	var intact time.Duration
	if l := f.location(); l != nil {
		intact = time.Duration(l.Intact.AtMS) * time.Millisecond
	} else if f.isTimedByIncident() {
		intact = time.Duration(f.incident.FromMS) * time.Millisecond
	}
	faults := slices.DeleteFunc(res.Recorded().Events.Struck(), func(s histories.Strike) bool {
		return time.Duration(s.From).Truncate(time.Millisecond) > visible
	})
	if len(faults) == 0 {
		return nil
	}
	last := faults[len(faults)-1].Episode
	return slices.DeleteFunc(faults, func(s histories.Strike) bool { return s.Episode != last && time.Duration(s.To) < intact })
}

// visibleAt returns the time of the first known evidence of a failure.
func visibleAt(res *experiment.Result, f *failure) time.Duration {
	run := res.Recorded()
	switch l := f.location(); {
	case f.anomaly.At > 0:
		return time.Duration(f.anomaly.At)
	case l != nil:
		return time.Duration(l.Damaged.AtMS) * time.Millisecond
	case f.isTimedByIncident():
		return time.Duration(f.incident.ToMS) * time.Millisecond
	case len(f.anomaly.Witnesses) > 0:
		if op := run.Op(slices.Max(f.anomaly.Witnesses)); op != nil {
			return time.Duration(op.Time)
		}
	}
	return time.Duration(run.End())
}

// isTimedByIncident reports whether the incident's span can stand in for a location, which only the
// first incidents of a run have.
func (f *failure) isTimedByIncident() bool {
	return f.cause != nil && f.cause == &f.incident.Cause && !f.incident.Unanalyzed
}

// precedingEpisodes returns the names of the episodes with faults that may have caused a failure.
func precedingEpisodes(res *experiment.Result, f *failure) (names []string) {
	for _, s := range precedingFaults(res, f) {
		if s.Scenario != "" && !slices.Contains(names, s.Scenario) {
			names = append(names, s.Scenario)
		}
	}
	return names
}
