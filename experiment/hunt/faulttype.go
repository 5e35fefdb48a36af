// Classifies the faults that precede a failure.

package hunt

import (
	"slices"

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
	case affectsDisks(name):
		return disksAffected
	}
	return disksIntact
}

func affectsDisks(name string) bool {
	return name == diskFault || name == posixPowerLoss || name == powerLoss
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

// precedingFaults returns the faults that may have caused a failure.
func precedingFaults(res *experiment.Result, f *failure) []histories.Strike {
	return f.firstDamage(res.Recorded()).faults(res.Recorded())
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
