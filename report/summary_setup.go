package report

// This file words what a run tested: the system, its guarantee and the faults.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
)

// SystemText returns text such as "rocketmq 5.3.2 (dledger), 3 nodes in containers". nodes may be empty.
func SystemText(name, mode, nodes, env string) string {
	if name == "" || name == "reference" {
		name = "reference broker"
	}
	if isPlaceholder := mode == "" || mode == "custom" || mode == "replication"; !isPlaceholder {
		name += " (" + mode + ")"
	}
	places := map[string]string{
		"sim": "in a simulation", "docker": "in containers", "linux": "in Linux namespaces", "local": "on loopback",
		"external": "on an existing cluster",
	}
	return joinNonEmpty(", ", name, joinNonEmpty(" ", nodes, cmp.Or(places[env], Clause(env != "", "in "+env))))
}

func joinNonEmpty(separator string, all ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s == "" }), separator)
}

func systemWordings(d *Document) []string {
	s := &d.Summary
	if s.Mode == "" { // the history has no manifest
		return []string{""}
	}
	system := SystemText(systemName(s), s.Mode, d.countOf("nodes", "node"), s.Env)
	length := Ms(s.WallMS)
	if s.Env == "sim" {
		length = Ms(s.VirtualMS)
	}
	duration := Clause(length > 0, text.Seconds(length.Round(time.Second), 0))
	if !s.Start.IsZero() {
		duration = joinNonEmpty(" ", duration, "from "+formatClockTime(s.Start))
	}
	load := joinNonEmpty(", ", system, Clause(s.Workload != "", s.Workload+" workload"), d.countOf("clients", "client"), duration)
	return []string{joinNonEmpty("; ", load, strings.Join(optionList(s), ", ")), load, system}
}

func guaranteeWordings(s *judge.Summary) []string {
	guarantee := GuaranteeText(s.Guarantee, writeNoun(s))
	switch {
	case guarantee == "" && s.Mode == "" && s.Error == "":
		return []string{"none is recorded, so every anomaly is forbidden"}
	case s.Guarantee.Copies == 0:
		return []string{guarantee}
	}
	reads := Clause(s.Linearizability.Guaranteed, "reads are linearizable"+Clause(!s.Guarantee.FreshReads, " under these faults"))
	withRisks := func(risks ...string) string {
		return joinNonEmpty("; ", guarantee, Clause(len(risks) > 0, "it may be lost if "+strings.Join(risks, ", or if ")),
			Clause(s.Transactions != nil, "transactions are atomic"), reads)
	}
	if len(s.NotPromised) == 0 {
		return []string{withRisks()}
	}
	var risks, withFlags []string
	for _, n := range s.NotPromised {
		risks, withFlags = append(risks, n.When), append(withFlags, n.When+Clause(n.Try != "", " (try "+n.Try+")"))
	}
	first := risks[0] + Clause(len(risks) > 1, ", and in "+text.Count(len(risks)-1, "other case"))
	return []string{withRisks(withFlags...), withRisks(risks...), withRisks(first)}
}

// GuaranteeText says where an acknowledged write must be, such as "a majority has synced each acknowledged
// message". noun names a write. It returns "" for the zero value.
func GuaranteeText(g judge.Guarantee, noun string) string {
	holders, each := "at least "+text.CountOf(g.Copies, "node has", "nodes have"), " each acknowledged "+noun
	switch {
	case g.Unknown:
		return "not known, because the configuration was not recorded"
	case g.NoAcks:
		return "none, because producers do not wait for an acknowledgement (acks=0)"
	case g.Copies == 0:
		return ""
	case g.Auxiliary:
		holders = "at least " + text.CountOf(g.Copies, "auxiliary node has", "auxiliary nodes have")
	case g.Replicas == 1:
		holders = "the node has"
	case g.Majority:
		holders = "a majority has"
	}
	sentence := holders + each + ", but need not have synced it"
	switch {
	case g.Synced >= g.Copies:
		sentence = holders + " synced" + each
	case g.Synced > 0:
		sentence = holders + each + ", and " + text.CountOf(g.Synced, "has", "have") + " synced it"
	case g.Written >= g.Copies:
		sentence = holders + " written" + each + ", but need not have synced it"
	}
	exceptions := joinNonEmpty(" or ", Clause(g.MixedAcks, "its producer did not use acks=all"),
		Clause(g.Degraded, "a degraded leader acknowledged it"))
	return sentence + Clause(exceptions != "", ", unless "+exceptions)
}

// TestedText lists parts of a guarantee in words.
func TestedText(promises []judge.Promise) string {
	var all []string
	for _, p := range judge.Promises() {
		if slices.Contains(promises, p) {
			all = append(all, p.Description())
		}
	}
	return strings.Join(all, ", ")
}

// faultWordings counts the faults that had an effect, by kind.
func faultWordings(s *judge.Summary) []string {
	if len(s.Seeds) > 0 {
		return []string{strings.Replace(s.Nemesis, "standard", "those of the standard test", 1)}
	}
	if len(s.Faults) == 0 { // an existing cluster may have faults that assay does not see
		return []string{Clause(s.Mode != "" && !isExistingCluster(s), "none")}
	}
	effective := slices.DeleteFunc(slices.Clone(s.Faults), func(f judge.FaultRecord) bool { return f.Effect == "" })
	var precise, byName []string
	for _, same := range GroupBy(effective, func(f judge.FaultRecord) string { return f.Name + faultVictim(&f) }) {
		f := &same[0]
		phrase := countFaults(len(same), f.Name) + faultVictim(f)
		if len(effective) == 1 {
			phrase += Clause(len(f.Nodes) > 0, " ("+text.And(f.Nodes)+")") + " at " + formatRunTime(s.Start, Ms(f.AtMS))
		}
		precise = append(precise, phrase)
	}
	for _, same := range GroupBy(effective, func(f judge.FaultRecord) string { return f.Name }) {
		byName = append(byName, countFaults(len(same), same[0].Name))
	}
	notInjected := CountFunc(s.Faults, func(f judge.FaultRecord) bool { return f.Effect == "" && f.Err != "" })
	ineffective := len(s.Faults) - len(effective) - notInjected
	failed := CountFunc(effective, func(f judge.FaultRecord) bool { return f.Err != "" })
	caveats := joinNonEmpty("; ", Clause(ineffective > 0, text.Count(ineffective, "fault")+" had no effect"),
		Clause(notInjected > 0, fmt.Sprint(notInjected, " did not take place")), Clause(failed > 0, fmt.Sprint(failed, " ended with an error")))
	return []string{
		joinNonEmpty("; ", strings.Join(precise, ", "), caveats), joinNonEmpty("; ", strings.Join(byName, ", "), caveats),
		joinNonEmpty("; ", Clause(len(effective) > 0, text.Count(len(effective), "fault")+" of "+text.Count(len(byName), "kind")), caveats),
	}
}

// countFaults returns text such as "2 power losses".
func countFaults(n int, name string) string {
	nouns := map[string]string{
		"add": "added node", "clock": "clock change", "configure": "configuration change", "corrupt": "disk corruption",
		"drop": "message drop", "elect": "preferred leader election", "fsync": "fsync failure", "full": "full disk",
		"hold": "message delay", "kill": "kill", "loss": "packet loss", "partition": "network partition", "pause": "pause",
		"power": "power loss", "promote": "promotion", "reassign": "reassignment", "remove": "node removal", "restart": "restart",
		"serve": "forced leader", "slow": "network delay", "slowdisk": "disk delay", "transfer": "leadership transfer",
		"trim": "record deletion", "unreadable": "read failure", "upgrade": "upgrade", "wipe": "disk wipe",
	}
	noun := cmp.Or(nouns[name], name+" fault")
	if strings.HasSuffix(noun, "s") {
		return text.CountOf(n, noun, noun+"es")
	}
	return text.Count(n, noun)
}

// faultVictim returns text such as " of the leader", or "" for a role that needs more words.
func faultVictim(f *judge.FaultRecord) string {
	role, _, _ := strings.Cut(f.Target, "/")
	return map[string]string{
		"leader": " of the leader", "follower": " of a follower", "controller": " of the controller",
		"coordinator": " of the coordinator", "txn-coordinator": " of a transaction coordinator",
		"minority": " of a minority", "majority": " of a majority", "all": " of all nodes", "everything": " of all nodes",
	}[role]
}

// historyWordings says whether the history was linearizable. A violation that is no anomaly gets its witness.
func historyWordings(s *judge.Summary) []string {
	switch l := &s.Linearizability; {
	case l.Result == "", failedBeforeCheck(s):
		return []string{""}
	case l.Result == checker.Unchecked:
		return []string{l.String() + ": " + l.Reason, l.String()}
	case l.Result == checker.Linearizable, l.Guaranteed:
		return []string{l.String()}
	default:
		result := "not linearizable, which is not guaranteed"
		return []string{joinNonEmpty("; ", result, Clause(hasUnlistedViolation(s), witnessText(l))), result}
	}
}
