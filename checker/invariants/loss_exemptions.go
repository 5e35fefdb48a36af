package invariants

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// lossKind is a condition under which a leader may lack a message without violating the
// LeaderCompleteness rule. lossKinds describes each one.
type lossKind uint8

const (
	allCopiesDestroyed lossKind = iota
	forcedPromotion
	forcedQuorum
	uncleanLeader
	unsafeRecovery
	leaderLostTail
	undetectedCorruption
	majorityLostDisks
	voterLostTail
	lastReplicaLostTail
	controllersLostDisks
	neverReplicated
)

var lossKinds = [...]struct{ name, condition, reason, source string }{
	allCopiesDestroyed: {
		name:      "all-copies-destroyed",
		condition: "faults destroyed every replica of the message",
		reason:    "no disk has the message",
		source:    "docs/spec/matrix.md: VMS-04, VRF-03",
	},
	forcedPromotion: {
		name: "forced-promotion",
		condition: "`master-slave`: a promotion is forced. Unless the operator names a node, the most up-to-date replica" +
			" that responded must become leader",
		reason: "an operator forced a promotion",
		source: masterSlaveSpec,
	},
	forcedQuorum: {
		name:      "forced-quorum",
		condition: "`dledger`: an unsafe recovery. The most up-to-date intact member must become leader",
		reason:    "an operator forced a single-node quorum",
		source:    "docs/spec/matrix.md: VRF-18",
	},
	uncleanLeader: {
		name:      "unclean-election",
		condition: "`isr`: an unclean leader election takes place, and the configuration enables those",
		reason:    "a replica outside the ISR was elected",
		source:    "docs/spec/matrix.md: VKF-10, VCT-06",
	},
	unsafeRecovery: {
		name:      "unsafe-recovery",
		condition: "`isr`: an election after an unsafe recovery, until all replicas are in sync again",
		reason:    "a replica was elected after an operator's recovery",
		source:    "KIP-966",
	},
	leaderLostTail: {
		name: "leader-lost-tail",
		condition: "`master-slave`: acknowledgements do not wait for a flush, and the leader restarts without the " +
			"message in the same epoch",
		reason: "the leader lost its unflushed records and remained leader",
		source: "docs/spec/matrix.md: VMS-02",
	},
	undetectedCorruption: {
		name:      "undetected-corruption",
		condition: "`master-slave`: as many replicas as an acknowledgement requires are damaged, at least one by corruption",
		reason:    "corruption looked like a torn write, and no other required copy was intact",
		source:    "docs/spec/matrix.md: VMS-02, VMS-08",
	},
	majorityLostDisks: {
		name: "majority-lost-disks",
		condition: "`dledger`: a majority of the voters had the message on a disk that is wiped or corrupted, until a " +
			"majority has it again",
		reason: "a majority of the members lost their disks",
		source: "docs/spec/matrix.md: VRF-10, VRF-18",
	},
	voterLostTail: {
		name: "voter-lost-tail",
		condition: "`dledger`: acknowledgements do not wait for a flush, and a voter loses the message, until a majority" +
			" has it again",
		reason: "a member lost an acknowledged, unflushed copy and voted for a leader without it",
		source: "docs/spec/matrix.md: VRF-04",
	},
	lastReplicaLostTail: {
		name: "last-replica-standing",
		condition: "`isr`: the last in-sync replica restarts without unflushed or corrupt records. A power loss counts only " +
			"if nothing newer was committed without that replica and, with eligible leader replicas, if they may also have restarted",
		reason: "the last in-sync replica lost records and became leader again",
		source: "KIP-966",
	},
	controllersLostDisks: {
		name:      "controllers-lost-disks",
		condition: "`isr`: a majority of the controllers are wiped or corrupted, and the topic is created again",
		reason:    "the controllers lost their disks, and with them the topic",
		source:    "KIP-856",
	},
	neverReplicated: {
		name: "never-replicated",
		condition: "the message was acknowledged or read before it was replicated (`acks=1`, a degraded leader, " +
			"`visible=appended`), and a fault or promotion changed the leader",
		reason: "the message was not fully replicated yet, and a later leader lacked it",
		source: "docs/spec/matrix.md: VMS-13, VKF-02",
	},
}

func (k lossKind) definition() contract.Definition {
	x := lossKinds[k]
	return contract.Definition{
		Name: "event-log/" + x.name, Classes: []checker.Class{checker.LostWrite, checker.RolledBackRead},
		Condition: x.condition, Reason: x.reason, Source: x.source,
	}
}

// LossDefinitions returns the exemptions that checker.Loss.Name refers to.
func LossDefinitions() (all []contract.Definition) {
	for k := range lossKind(len(lossKinds)) {
		all = append(all, k.definition())
	}
	return all
}

func lossExemptions() (all []Exemption) {
	for _, x := range lossKinds {
		all = append(all, Exemption{x.name, x.reason})
	}
	return all
}
