package wording

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// Fault says what a fault did to some nodes: "n2 was slowed". It uses the fault's traits, which say
// how it acts, and its impact (histories.Harm), which says which data it can destroy.
func Fault(fault *histories.Strike, nodes []string) string { return faultClause(fault, nodes).String() }

func faultClause(fault *histories.Strike, nodes []string) clause {
	c := plainFaultClause(fault, nodes)
	c.predicate += diskStep(fault.DiskStop, nodes)
	return c
}

// WithDiskSteps adds the crashes at disk steps that a cause's sentence does not mention yet.
func WithDiskSteps(sentence string, crashes []*histories.Strike) string {
	for _, crash := range crashes {
		if stop := crash.DiskStop; !strings.Contains(sentence, disktrace.DescribeStep(stop.After)) {
			sentence += fmt.Sprintf(" At %s, %s.", Seconds(crash.From), Fault(crash, stop.Nodes()))
		}
	}
	return sentence
}

// diskStep continues a clause with the step at which a crash stopped one of its nodes. It may return "".
func diskStep(stop *histories.DiskStop, nodes []string) string {
	if stop == nil {
		return ""
	}
	stopped := slices.DeleteFunc(stop.Nodes(), func(node string) bool { return !slices.Contains(nodes, node) })
	if len(stopped) == 0 {
		return ""
	}
	s := "after " + disktrace.DescribeStep(stop.After)
	if stop.Before != "" && !strings.HasPrefix(stop.After, string(disktrace.OpTear)) {
		s += " and before " + disktrace.DescribeStep(stop.Before)
	}
	if len(stopped) < len(nodes) {
		return Parenthesize(text.And(stopped) + " " + s)
	}
	return " " + s
}

func plainFaultClause(fault *histories.Strike, nodes []string) clause {
	subject := cmp.Or(text.And(nodes), "the cluster")
	passive := func(participle string) clause {
		return clausef(subject, "%s %s", text.Plural(max(len(nodes), 1), "was", "were"), participle)
	}
	// The impact only says which data a fault can destroy. Unless the fault also crashes the node,
	// it does not imply a power loss or a wipe.
	wipes := fault.Harm == histories.HarmDisk && fault.Has(histories.Crashes) && !fault.Has(histories.RemovesMember)
	switch {
	case fault.Harm == histories.HarmUnsynced && fault.Has(histories.Crashes):
		return clausef(subject, "lost power")
	case fault.Harm == histories.HarmLeadership && fault.Has(histories.Unclassified): // assay only observed it
		return clausef("", "a leader changed")
	case fault.Harm == histories.HarmLeadership:
		return clausef("", "an operator requested a leader change")
	case (wipes || fault.Harm == histories.HarmBits) && len(nodes) > 0:
		return damageClause(fault, nodes)
	case fault.Harm == histories.HarmDisk: // "killed" or "removed" would hide the lost disk
	case fault.FailsReads():
		return clausef("", "disk reads on %s began to fail", subject)
	case fault.Has(histories.FailsSyncs):
		return clausef("", "fsync calls on %s began to fail", subject)
	case fault.Harm == histories.HarmWrites:
		return clausef("", "disk writes on %s began to fail", subject)
	case fault.Has(histories.DelaysDisk):
		return clausef("", "fsync calls on %s were slowed", subject)
	case fault.Has(histories.DropsPackets) && !fault.Has(histories.SelectsMessages):
		return clausef(subject, "began to lose packets")
	case fault.Has(histories.DelaysNetwork) && fault.Has(histories.SelectsMessages):
		return clausef("", "packets of %s were delayed", subject)
	case fault.Has(histories.DelaysNetwork):
		return passive("slowed")
	case fault.Links != nil:
		from, to := fault.Links.From, fault.Links.To
		return clausef(text.And(from), "lost the %s to %s", text.Plural(len(from)*len(to), "link", "links"), text.And(to))
	case fault.Has(histories.CutsNetwork):
		return passive("partitioned")
	case fault.CutsClients() && len(nodes) == 1:
		return passive("cut off from its clients")
	case fault.Has(histories.RemovesMember):
		return passive("removed")
	case fault.Has(histories.Restarts):
		return passive("restarted")
	case fault.Has(histories.Crashes):
		return passive("killed")
	case fault.Has(histories.Freezes):
		return passive("paused")
	}
	return clausef("", "the %s fault began on %s", fault.Name, subject) // assay may have only observed the fault
}

// damageClause says how a fault destroyed the copies on some nodes.
func damageClause(fault *histories.Strike, nodes []string) clause {
	object, verb := "replica", "reassigned"
	switch {
	case fault.Harm == histories.HarmDisk:
		object, verb = "disk", "wiped"
	case fault.Has(histories.LosesMetadata):
		object, verb = "state file", "lost"
	case fault.Has(histories.RestoresBackup):
		object, verb = "disk", "restored from a backup"
	case fault.Harm == histories.HarmBits:
		object, verb = "log", "corrupted"
	}
	if len(nodes) > 1 {
		return clausef("", "the %ss of %s were %s", object, text.And(nodes), verb)
	}
	return clause{subject: nodes[0], possessive: true, predicate: object + " was " + verb}
}
