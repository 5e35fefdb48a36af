// Keeps a randomly generated fault plan (--nemesis swarm) within the faults that the target
// guarantees to survive. A run in which the guarantee allows every loss finds no bug.
//
// A planned fault names a role, such as leader or follower, and the node with that role is known
// only during the run. This file therefore forecasts the plan's effect for several random
// assignments of nodes to roles.

package experiment

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

const (
	// withinGuaranteeShare is the share of seeds whose plans stay within the guarantee. It is above
	// three quarters, because a run can deviate from its forecast.
	withinGuaranteeShare = 0.8
	// recommendedShare is the share of a hunt's seeds that use the vendor's durability settings. It
	// must not exceed withinGuaranteeShare.
	recommendedShare = 0.4
	// forecastSamples is the number of ways to assign nodes to roles that are tried for each plan.
	forecastSamples = 24
	// catchUpTime is how long a damaged node is assumed to need after its heal.
	catchUpTime = 8 * time.Second
)

// mustStayWithinGuarantee reports whether a seed's whole plan must stay within the guarantee. The
// reference broker is exempt: its event logs show exactly which messages each fault destroyed.
func mustStayWithinGuarantee(t *target.Target, seed uint64) bool {
	return t.Name != reference.Name && nemesis.Even(seed, "spares") < withinGuaranteeShare
}

// excludedExemptions selects the exemptions that the faults of a swarm run must not give, or is nil.
func (p *Prepared) excludedExemptions() func(contract.Permit) bool {
	switch {
	case p.target.Name == reference.Name: // see mustStayWithinGuarantee
		return nil
	case mustStayWithinGuarantee(p.target, p.Seed):
		return isLossExemption
	}
	return leavesNoLossToFind
}

// leavesNoLossToFind reports whether an exemption allows every loss, as after the wipe of the only disk, or
// leaves one undecided.
func leavesNoLossToFind(p contract.Permit) bool {
	onlyLosesTail := slices.Contains([]contract.Mechanism{
		contract.Failover, contract.UncleanElection, contract.UnflushedData, contract.UnflushedReplica,
	}, p.Mechanism)
	return isLossExemption(p) && (p.Doubtful || p.Since == 0 && !onlyLosesTail)
}

// usesRecommended reports whether a hunt's seed uses the vendor's durability settings. These seeds
// are a subset of those that must stay within the guarantee.
func usesRecommended(seed uint64) bool { return nemesis.Even(seed, "spares") < recommendedShare }

// allowsLoss reports whether a guarantee allows, or leaves unspecified, the loss of fully
// acknowledged messages.
func allowsLoss(p *contract.Promise, f contract.Facts) bool {
	exemptions, _ := p.After(f)
	return slices.ContainsFunc(exemptions.List(), isLossExemption)
}

func isLossExemption(p contract.Permit) bool {
	return p.Class.IsLoss() && !p.NeedsRead() && coversFullAcks(p)
}

func coversFullAcks(p contract.Permit) bool { return p.UpTo == 0 || p.UpTo == contract.AckFull }

// survivesFaults reports whether the configuration, with the extra options, guarantees to survive the
// mildest fault: one that stops no process and damages no disk.
func (r *randomizer) survivesFaults(extra map[string]string) bool {
	config, err := r.config(extra)
	if err != nil {
		return true // addCompatibleOptions rejects it, unless another option makes it valid
	}
	p, err := r.target.Promise(config)
	return err != nil || !allowsLoss(&p, mildestFault())
}

func mildestFault() contract.Facts {
	return contract.Facts{Strikes: []contract.Strike{{From: 1, Until: 2, Nodes: []string{string(target.NodeName(1))}, Spares: true, Led: true}}}
}

// forecast predicts from a plan which faults and damage a run will have, in the form that a
// guarantee evaluates (contract.Facts).
type forecast struct {
	*Prepared
	idle    harness.Cluster
	members map[int][]string
}

func (p *Prepared) newForecast(idle harness.Cluster) *forecast {
	f := &forecast{Prepared: p, idle: idle, members: make(map[int][]string)}
	for g, nodes := range harness.GroupsOf(idle) {
		members := mapSlice(nodes, func(n harness.NodeID) string { return string(n) })
		f.members[g] = slices.DeleteFunc(members, func(n string) bool { return slices.Contains(p.guarantee.Observers, n) })
	}
	return f
}

// restrictToGuarantee admits the injections one at a time. One that would take the plan outside the
// guarantee is replaced with a milder fault, or dropped. If the guarantee covers none, the plan is
// unchanged.
func (f *forecast) restrictToGuarantee(injections []harness.Strike, isExcluded func(contract.Permit) bool) []harness.Strike {
	var kept []harness.Strike
	for _, s := range f.byPriority(injections) {
		for _, fault := range f.alternatives(s.Fault) {
			s.Fault = fault
			trial := append(slices.Clone(kept), s)
			slices.SortFunc(trial, func(a, b harness.Strike) int { return cmp.Compare(a.ID, b.ID) })
			if !f.mayAllow(trial, isExcluded) {
				kept = trial
				break
			}
		}
	}
	if len(kept) == 0 {
		return injections
	}
	for i := range kept {
		kept[i].ID = i + 1
	}
	return kept
}

// byPriority orders the injections for admission. Many guarantees cover a damaged disk only while
// the other nodes keep running. Half of the seeds prefer disk damage, and half the other faults.
func (f *forecast) byPriority(injections []harness.Strike) []harness.Strike {
	var first, second []harness.Strike
	damageFirst := nemesis.Even(f.Seed, "damage first") < 0.5
	for _, s := range injections {
		if _, k := f.parse(s.Fault); affectsStorage(k) == damageFirst {
			first = append(first, s)
		} else {
			second = append(second, s)
		}
	}
	return append(first, second...)
}

// affectsStorage reports whether a fault destroys data, fails a disk or removes a replica.
func affectsStorage(k *nemesis.Kind) bool {
	return k.Harm.DestroysData() || k.Harm == histories.HarmWrites || k.Harm == histories.HarmMembers
}

// alternatives returns a fault, followed by the supported crashes and pauses of the same role.
func (f *forecast) alternatives(fault string) []string {
	spec, _ := f.parse(fault)
	all := []string{fault}
	for _, k := range f.catalog.Faults {
		if k.Harm != histories.HarmNone || k.ByName || k.Restarts || !k.Downs && !k.Freezes {
			continue
		}
		milder := k.Name + ":" + spec.Role
		if built, err := f.faults.Faults(milder); err == nil && built[0].Supports(f.idle) == nil {
			all = append(all, milder)
		}
	}
	return all
}

func (f *forecast) parse(fault string) (nemesis.Spec, *nemesis.Kind) {
	spec, _ := f.faults.Parse(fault) // swarm generates only valid faults
	kinds := f.catalog.Faults
	return spec, &kinds[slices.IndexFunc(kinds, func(k nemesis.Kind) bool { return k.Name == spec.Name })]
}

// mayAllow reports whether the injections may give a matching exemption. Roles are resolved only during
// the run, so it tries several assignments.
func (f *forecast) mayAllow(injections []harness.Strike, matches func(contract.Permit) bool) bool {
	injections = withAbsoluteTimes(injections)
	for sample := range uint64(forecastSamples) {
		exemptions, _ := f.guarantee.After(f.sampleFacts(injections, sample))
		if slices.ContainsFunc(exemptions.List(), matches) {
			return true
		}
	}
	return false
}

// sampleFacts returns one possible outcome of the injections. It assumes the worst case, in which
// they all affect the same replication group.
func (f *forecast) sampleFacts(injections []harness.Strike, sample uint64) contract.Facts {
	facts := contract.Facts{Members: f.members}
	nodes := slices.Clone(f.members[0]) // the leader is first
	if len(nodes) == 0 {
		return facts
	}
	selected := make(map[int][]string) // by ID
	for _, s := range injections {
		if f.faults.Traits(s.Fault).Has(histories.SelectsClients) {
			continue // as in contract.FactsOf
		}
		spec, k := f.parse(s.Fault)
		rng := rand.New(rand.NewPCG(s.Pick+uint64(s.At), sample))
		from, until := int64(s.At), int64(s.At+s.For)
		changesLeader, next := k.Harm == histories.HarmLeadership, rng.IntN(len(nodes))
		if changesLeader || !f.guarantee.Promoted {
			nodes[0], nodes[next] = nodes[next], nodes[0]
		}
		if changesLeader {
			forced := k.Traits.Has(histories.Promotes) && spec.Role == nemesis.RoleFollower
			facts.Operated = true
			facts.Promotions = append(facts.Promotions, contract.Promotion{
				Leader: nodes[0], Epoch: int64(len(facts.Promotions) + 2), Safe: !forced, Forced: forced, Moved: next != 0,
				From: from, Done: until,
			})
		}
		affected := selected[s.NodesOf]
		if s.NodesOf == 0 {
			affected = sampleRole(spec.Role, eligibleNodes(nodes, s.Except, selected), rng)
		}
		if len(s.Nodes) > 0 {
			affected = mapSlice(s.Nodes, func(n harness.NodeID) string { return string(n) })
		}
		selected[s.ID] = affected
		facts.Strikes = append(facts.Strikes, contract.Strike{
			From: from, Until: until, Nodes: affected, Led: slices.Contains(affected, nodes[0]),
			Spares: !k.Downs && !affectsStorage(k), Clean: k.Traits.Has(histories.StopsCleanly),
			Crashes: k.Downs && !k.Traits.Has(histories.StopsCleanly) || k.Harm == histories.HarmWrites,
		})
		if !affectsStorage(k) {
			continue
		}
		for _, n := range affected {
			facts.Damages = append(facts.Damages, contract.Damage{
				Harm: k.Harm, Node: n, Led: n == nodes[0], From: from, Over: until, Until: until + int64(catchUpTime),
				Replaced: k.Harm == histories.HarmDisk && k.Traits.Has(histories.RemovesMember),
			})
		}
	}
	return facts
}

// eligibleNodes returns the nodes that were not selected by the injections whose IDs are in except.
// If none is left, it returns all nodes.
func eligibleNodes(nodes []string, except []int, selected map[int][]string) []string {
	left := slices.DeleteFunc(slices.Clone(nodes), func(n string) bool {
		return slices.ContainsFunc(except, func(id int) bool { return slices.Contains(selected[id], n) })
	})
	if len(left) == 0 {
		return nodes
	}
	return left
}

// sampleRole returns nodes that may have a role. nodes[0] is the leader. A role of unknown size
// stands for all nodes.
func sampleRole(role string, nodes []string, rng *rand.Rand) []string {
	count := len(nodes)
	switch role {
	case nemesis.RoleLeader:
		nodes = nodes[:1]
	case nemesis.RoleFollower:
		nodes, count = nodes[1:], 1
	case nemesis.RoleBehind:
		nodes = nodes[1:]
	case nemesis.RoleOne, nemesis.RoleController, nemesis.RoleCoordinator, nemesis.RoleTxnCoordinator:
		count = 1
	case nemesis.RoleMinority:
		count = (count - 1) / 2
	case nemesis.RoleMajority:
		count = count/2 + 1
	}
	return mapSlice(rng.Perm(len(nodes))[:min(count, len(nodes))], func(i int) string { return nodes[i] })
}
