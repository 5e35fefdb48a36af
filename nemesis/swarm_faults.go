package nemesis

import (
	"errors"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file decides which faults the swarm plan (random fault schedule) of a seed may contain. A
// fault is written name[:role][/variant] or name@trigger. The role selects the nodes, as in
// "kill:leader", and a trigger is a node event to wait for.

// chooseFaults chooses the seed's faults, and then the scenarios that it can run with them.
func (b *swarmBuilder) chooseFaults() error {
	enabled := make(map[string]bool)
	kinds := slices.DeleteFunc(slices.Clone(b.set.kinds), func(k Kind) bool { return k.ByName })
	for i := range kinds {
		k := &kinds[i]
		if isPairable(k) && len(b.allowedSpecs(k)) > 0 {
			b.pairable = append(b.pairable, b.allowedSpecs(k))
		}
		if enabled[k.Name] = Even(b.cfg.Seed, "fault "+k.Name) < enabledShare(k); enabled[k.Name] {
			specs := b.allowedSpecs(k)
			b.rng.Shuffle(len(specs), func(i, j int) { specs[i], specs[j] = specs[j], specs[i] })
			specs = distinct(specs)
			b.faults = append(b.faults, specs[:min(1+b.rng.IntN(3), len(specs))]...)
		}
		text := k.Name + "@" + string(harness.MomentRare)
		if (enabled[k.Name] || k.Harm != histories.HarmWrites) && b.allows(text) {
			b.triggered = append(b.triggered, text)
		}
	}
	for _, text := range []string{"drop:all/" + harness.KindRare, "hold:all/" + harness.KindRare} {
		if b.allows(text) {
			b.triggered = append(b.triggered, text, text)
		}
	}
	if len(b.faults) == 0 {
		var all []string
		for i := range kinds {
			all = append(all, b.allowedSpecs(&kinds[i])...)
		}
		switch {
		case len(all) > 0:
			b.faults = []string{all[b.rng.IntN(len(all))]}
		case b.cfg.Spares != nil:
			b.cfg.Spares = nil // faults that may lose data are better than none
			return b.chooseFaults()
		default:
			return errors.New("--nemesis " + Swarm + ": this cluster supports no fault (choose another --env, or --nemesis none)")
		}
	}
	b.chooseScenarios(enabled)
	return nil
}

// enabledShare returns the fraction of seeds that enable a fault kind. Most seeds should have
// healthy disks, because a broker that has marked its disk as failed reveals no other bug.
func enabledShare(k *Kind) float64 {
	switch {
	case k.Traits.Has(histories.ChangesConfig): // reveals little without the other faults of a scenario
		return 0.2
	case k.Traits.Has(histories.FailsReads): // most nodes read only at startup or for a lagging follower
		return 0.2
	case k.Harm == histories.HarmDisk, k.Harm == histories.HarmWrites, k.Harm == histories.HarmBits:
		return 0.4
	default:
		return 0.6
	}
}

// forcedShare is the share of seeds with forced promotions. They may lose acknowledged messages,
// which hides real bugs.
const forcedShare = 0.1

// allowedSpecs returns the allowed combinations of a fault kind with its roles, variants and
// triggers. Those that affect a single node are repeated: they find more bugs, because the other
// nodes keep running.
func (b *swarmBuilder) allowedSpecs(k *Kind) []string {
	suffixes := []string{""}
	for _, s := range without(k.Shapes, variantFlush, variantElection,
		variantLate, variantEvery, variantPages, variantBackup, variantAnytime, variantWriting, variantBridge) { // see addBridges
		suffixes = append(suffixes, "/"+s)
		if k.Clients {
			suffixes = append(suffixes, "/"+s+"/"+withClients)
		}
	}
	var all []string
	for _, role := range k.Roles {
		if k.breaksDisk() && (role == RoleMajority || role == RoleAll || role == RoleInSync) {
			continue // with no intact replica there is nothing to check
		}
		if role == RoleCoordinator || role == RoleTxnCoordinator {
			continue // see redirectToCoordinator
		}
		for _, suffix := range suffixes {
			text := k.Name + ":" + role + suffix
			if role == k.Roles[0] {
				text = k.Name + suffix
			}
			if b.allows(text) {
				all = append(all, slices.Repeat([]string{text}, roleWeight(role))...)
			}
		}
	}
	for _, m := range k.Moments {
		// The other triggers fire only when a scenario causes them.
		if text := k.Name + "@" + string(m); slices.Contains(harness.Moments(), m) && b.allows(text) {
			all = append(all, text)
		}
	}
	return all
}

// roleWeight returns the relative frequency of a role.
func roleWeight(role string) int {
	switch role {
	case RoleLeader, RoleFollower:
		return 4
	case RoleOne:
		return 2
	default:
		return 1
	}
}

// allows reports whether the seed's plan may contain a fault.
func (b *swarmBuilder) allows(text string) bool {
	spec, k, err := b.set.parse(text)
	return err == nil && !b.avoids(spec, k) && b.available(spec, k)
}

// avoids reports whether the seed avoids a fault because the target may lose data under it.
func (b *swarmBuilder) avoids(spec Spec, k *Kind) bool {
	return b.cfg.Spares != nil && b.cfg.Spares(k.Harm, spec.Role != RoleFollower)
}

// available reports whether the cluster supports a fault and swarm uses it there.
func (b *swarmBuilder) available(spec Spec, k *Kind) bool {
	if spec.Role == RoleHelper || spec.Role == RoleEverything ||
		spec.Role == RoleController && len(harness.HelpersOf(b.cfg.Cluster)) > 0 {
		return false // auxiliary nodes get faults only on request
	}
	if k.Traits.Has(histories.Promotes) && spec.Role == RoleFollower && Even(b.cfg.Seed, "forced") >= forcedShare {
		return false
	}
	if spec.Moment == harness.MomentRecorded && hasCapability[harness.Partitioned](b.cfg.Cluster) {
		return false // ISR replicas do not persist roles, so the trigger would never fire
	}
	if _, cached := b.supported[spec.Text]; !cached {
		faults, err := b.set.Faults(spec.Text)
		b.supported[spec.Text] = err == nil && faults[0].Supports(b.cfg.Cluster) == nil
	}
	return b.supported[spec.Text]
}

// The shares of seeds that inject a leader's faults into a coordinator instead.
const (
	coordinatorShare    = 0.6 // with a consumer group or transactions
	txnCoordinatorShare = 0.4 // with transactions; part of coordinatorShare
)

// redirectToCoordinator turns a fault on a leader into a fault on a coordinator, in some seeds.
func (b *swarmBuilder) redirectToCoordinator(fault string) string {
	choice, role := Even(b.cfg.Seed, "coordinator"), RoleCoordinator
	switch {
	case b.cfg.Transactions && choice < txnCoordinatorShare:
		role = RoleTxnCoordinator
	case !b.cfg.Consumers || choice >= coordinatorShare:
		return fault
	}
	if other := strings.Replace(fault, ":"+RoleLeader, ":"+role, 1); b.allows(other) {
		return other
	}
	return fault
}
