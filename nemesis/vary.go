package nemesis

import (
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file varies scenes, and makes some up. Each was written for a bug that somebody has thought
// of, and the next bug needs nearly the same.

// Shares of the scenes that have another fault in one place, of the starts of a node after which it
// is struck again, and of the steps with an ambush.
const (
	recastShare = 0.2
	repeatShare = 0.2
	ambushShare = 0.5
)

// absences keep a node away, and are written with its role in the place of %s. A node that comes
// back has kept its memory and its connections, or only its memory, or only its disk.
func absences() []string {
	return []string{"pause:%s", "partition:%s/alone", "kill:%s", "restart:%s", "power:%s"}
}

// recast returns the scene, or now and then one in which a node is away in another way.
func (d *swarmDraw) recast(sc scene) scene {
	if d.whim.Float64() >= recastShare {
		return sc
	}
	for _, i := range d.whim.Perm(len(sc)) {
		for _, role := range []string{RoleLeader, RoleFollower} {
			ways := absences()
			for j := range ways {
				ways[j] = strings.Replace(ways[j], "%s", role, 1)
			}
			if !slices.Contains(ways, sc[i].fault) {
				continue
			}
			if ways = slices.DeleteFunc(ways, func(f string) bool { return f == sc[i].fault || !d.supports(f) }); len(ways) > 0 {
				sc = slices.Clone(sc)
				sc[i].fault = ways[d.whim.IntN(len(ways))]
				return sc
			}
		}
	}
	return sc
}

// seldom reports whether few scenes have a kind of fault, though it reaches much code of its own.
func seldom(k *Kind) bool {
	harms := []histories.Harm{histories.HarmMembers, histories.HarmWrites, histories.HarmBits, histories.HarmDisk}
	return slices.Contains(harms, k.Harm) || k.Name == "configure" || k.Name == "elect"
}

// meeting makes a scene up: a seldom fault meets the absence of a node, or another of the seed's
// faults. That comes before it, soon after it, or about its heal. It returns how long the fault
// lasts.
func (d *swarmDraw) meeting(at time.Duration) time.Duration {
	const s = time.Second
	spellings := d.seldom[d.rng.IntN(len(d.seldom))]
	fault, lasts := spellings[d.rng.IntN(len(spellings))], between(d.rng, s, 5*s)
	role := []string{RoleLeader, RoleFollower, RoleFollower}[d.rng.IntN(3)]
	absence := strings.Replace(absences()[d.rng.IntN(len(absences()))], "%s", role, 1)
	if d.rng.IntN(3) == 0 {
		absence = d.faults[d.rng.IntN(len(d.faults))]
	}
	gap, away := harness.LogUniform(d.rng, 10*time.Millisecond, 2*s), harness.LogUniform(d.rng, s/2, 4*s)
	begins, goes := at, at+gap
	switch d.rng.IntN(3) {
	case 0:
		begins, goes, away = at+gap, at, away+gap
	case 1:
		goes += lasts - s/5
	}
	strikes := []beat{{fault, begins, lasts}, {absence, goes, away}}
	if goes < begins {
		slices.Reverse(strikes)
	}
	for _, b := range strikes {
		if d.supports(b.fault) {
			d.strike(b.fault, b.at, b.lasts)
		}
	}
	return begins + lasts - at
}

// ambush adds, now and then, a strike at a rare step that one of the strikes from one on sets off:
// by its beginning, or by its heal.
func (d *swarmDraw) ambush(from int) {
	strikes := d.plan.Strikes[from:]
	if len(strikes) == 0 || len(d.ambushes) == 0 || d.whim.Float64() >= ambushShare {
		return
	}
	s := strikes[d.whim.IntN(len(strikes))]
	fault, at := d.ambushes[d.whim.IntN(len(d.ambushes))], s.At+time.Duration(d.whim.IntN(2))*s.For
	lasts := harness.LogUniform(d.whim, 100*time.Millisecond, 3*time.Second)
	if !strings.Contains(fault, "@") { // it does not wait for the step
		lasts = ambushTime
	}
	if at+ambushTime+lasts < d.cfg.Time-tail {
		add(d.plan, d.whim, fault, at, lasts)
		d.healed = max(d.healed, at+lasts)
	}
}

// repeat strikes again, now and then, at nodes that the strikes from one on have just started, and
// at leaders that they have just cut off. What a node learns at its start must survive its next
// one, and so must its doubts. What a leader has alone must not pass for committed afterwards.
func (d *swarmDraw) repeat(from int) {
	const ms = time.Millisecond
	for _, s := range d.plan.Strikes[from:] {
		spec, k, err := d.set.parse(s.Fault)
		elects := has[harness.Transferrer](d.cfg.Cluster)
		starts, cuts := err == nil && k.Downs && spec.Moment == "" && k.Name != "add", elects && s.Fault == "partition:leader/alone"
		if !starts && !cuts || d.whim.Float64() >= repeatShare {
			continue
		}
		role, at := spec.Role, s.At+s.For+harness.LogUniform(d.whim, 20*ms, time.Second)
		if cuts {
			at = s.At + between(d.whim, 50*ms, 200*ms) // before it steps down
		} else if role == RoleLeader && (elects || k.Name == "wipe") {
			role = RoleFollower // another one leads by now
		}
		fault := []string{"restart:", "restart:", "kill:", "power:"}[d.whim.IntN(4)] + role
		if lasts := 100 * ms; d.supports(fault) && at+lasts < d.cfg.Time-tail-downMin {
			add(d.plan, d.whim, fault, at, lasts)
			d.plan.Strikes[len(d.plan.Strikes)-1].Pick = s.Pick // mostly the same node
			d.healed = max(d.healed, at+lasts)
		}
	}
}
