package judge

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/histories"
)

// checkDiskFaultsReachData reports disk faults on nodes that store their data outside the data
// directory. Such a fault may have had an effect, such as a crash, but it did not test durability.
func checkDiskFaultsReachData(e *histories.Events) (reasons []string) {
	for i := range e.Notes {
		n := &e.Notes[i]
		if n.Note != histories.NoteDiskUnused {
			continue
		}
		unused := func(node string) bool { return slices.Contains(n.Nodes, node) }
		missed := func(s histories.Strike) bool { return isDiskFault(&s) && slices.ContainsFunc(s.Nodes, unused) }
		if slices.ContainsFunc(e.Strikes, missed) {
			reasons = append(reasons, fmt.Sprintf("disk faults tested nothing, because %s stored no recognizable message "+
				"in the data directory (%s): make the server keep its data in {{.data}} in the target file", n.Node(), n.Err))
		} else if denied := e.DeniedWrite(); denied != nil {
			reasons = append(reasons, fmt.Sprintf("%s stored no recognizable message in the data directory (%s), and %s",
				n.Node(), n.Err, DescribeDeniedWrite(denied)))
		}
	}
	return reasons
}

func isDiskFault(s *histories.Strike) bool {
	harms := []histories.Harm{histories.HarmUnsynced, histories.HarmDisk, histories.HarmBits, histories.HarmWrites}
	return slices.Contains(harms, s.Harm) || s.Has(histories.DelaysDisk|histories.HangsDisk)
}
