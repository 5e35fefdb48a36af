package cause

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// This file describes faults by their traits and harm.

// describeFault says what a fault did to some nodes: "n2 was slowed".
func describeFault(k *histories.Strike, nodes []string) string {
	subject := cmp.Or(text.And(nodes), "the cluster")
	was := subject + text.Plural(max(len(nodes), 1), " was ", " were ")
	// A harm is only what a fault can destroy. Without a crash, it proves no power loss or wipe.
	wipes := k.Harm == histories.HarmDisk && k.Has(histories.Crashes) && !k.Has(histories.RemovesMember)
	switch {
	case k.Harm == histories.HarmUnsynced && k.Has(histories.Crashes):
		return subject + " lost power"
	case k.Harm == histories.HarmLeadership:
		return "an operator requested a leader change"
	case (wipes || k.Harm == histories.HarmBits) && len(nodes) > 0:
		return describeDamage(k, nodes)
	case k.Harm == histories.HarmDisk: // "killed" or "removed" would hide the lost disk
	case k.FailsReads():
		return "disk reads on " + subject + " began to fail"
	case k.Harm == histories.HarmWrites:
		return "disk writes on " + subject + " began to fail"
	case k.Has(histories.DelaysDisk):
		return "fsync calls on " + subject + " were slowed"
	case k.Has(histories.DropsPackets) && !k.Has(histories.SelectsMessages):
		return subject + " began to lose packets"
	case k.Has(histories.DelaysNetwork) && k.Has(histories.SelectsMessages):
		return "packets of " + subject + " were delayed"
	case k.Has(histories.DelaysNetwork):
		return was + "slowed"
	case k.Has(histories.CutsNetwork):
		return was + "partitioned"
	case k.Has(histories.RemovesMember):
		return was + "removed"
	case k.Has(histories.Restarts):
		return was + "restarted"
	case k.Has(histories.Crashes):
		return was + "killed"
	case k.Has(histories.Freezes):
		return was + "paused"
	}
	return "the " + k.Name + " fault began on " + subject // it may only have been observed
}

// describeDamage says how a fault destroyed the copies on some nodes.
func describeDamage(k *histories.Strike, nodes []string) string {
	object, verb := "replica", "reassigned"
	switch {
	case k.Harm == histories.HarmDisk:
		object, verb = "disk", "wiped"
	case k.Has(histories.LosesMetadata):
		object, verb = "state file", "lost"
	case k.Has(histories.RestoresBackup):
		object, verb = "disk", "restored from a backup"
	case k.Harm == histories.HarmBits:
		object, verb = "log", "corrupted"
	}
	if len(nodes) > 1 {
		return fmt.Sprintf("the %ss of %s were %s", object, text.And(nodes), verb)
	}
	return fmt.Sprintf("%s's %s was %s", nodes[0], object, verb)
}

// blame records that a story names a fault.
func (q *inquiry) blame(t *story, k *histories.Strike) {
	all := q.run.Events.Strikes
	i := sort.Search(len(all), func(i int) bool { return all[i].Inject >= k.Inject })
	if !slices.Contains(t.faults, i) {
		t.faults = append(t.faults, i)
	}
	t.until = max(t.until, k.From)
	t.names(k.Nodes...)
}
