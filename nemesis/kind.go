package nemesis

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Timing says how long a fault lasts.
type Timing string

const (
	// Instant faults happen at one moment. Their consequences, such as a dead process, are repaired
	// a moment later.
	Instant Timing = "instant"
	// Lasting faults continue until they are healed.
	Lasting Timing = "lasting"
)

// Info describes a fault to the user.
type Info struct {
	Name   string
	Kind   Timing
	Roles  []string // possible victims; the first is the default
	Shapes []string // the first is the default; empty: it has none
	// Clients allows with-clients after a shape, or alone. It sets Spec.WithClients.
	Clients bool
	// Moments are the moments at which the fault can strike a node. One may follow the name, after
	// an @.
	Moments []harness.Moment
	Doc     string // one line
}

// clone returns a copy that shares no slice with i.
func (i Info) clone() Info {
	i.Roles, i.Shapes, i.Moments = slices.Clone(i.Roles), slices.Clone(i.Shapes), slices.Clone(i.Moments)
	return i
}

// Kind is a fault that can be chosen.
type Kind struct {
	Info
	// Harm is what the fault can destroy. Each strike records it, and the judges rely on it. If a
	// strike destroys more than it claims, the losses count against the system. After a strike that
	// harms the disk, its unsynced bytes or the membership, the nemesis watches the victims, and
	// records when they have caught up.
	Harm histories.Harm
	// Traits say what the fault does. Each injection records them, and checkers use them instead of
	// the name. Those that Downs, Freezes and Restarts imply are added automatically.
	Traits histories.Traits
	// ShapeTraits has the additional traits of some of the Shapes.
	ShapeTraits map[string]histories.Traits
	// Downs says that the victims do not run while the fault lasts. So Nodes.Draw leaves them out.
	Downs bool
	// Freezes says that the victims are frozen while the fault lasts, and answer nothing.
	// Nodes.Draw leaves them out only for faults with Restarts, which need a process that answers.
	Freezes bool
	// Restarts says that the victims are down only because they restart. Then readers of a history
	// treat the strike as over at once, even if no heal was recorded. They do the same for every
	// instant fault that leaves no node down. A killed node, in contrast, is down until its heal.
	Restarts bool
	// ByName says that the fault must be chosen by its name: all leaves it out, and swarm has it
	// only in scenes.
	ByName bool
	// Build returns the fault for a spec. nodes tracks which nodes are down or damaged. All faults
	// of one nemesis share it.
	Build func(spec Spec, nodes *Nodes) harness.Fault
}

// traits returns what an injection of spec records. It is never zero, so that a reader of the
// history does not fall back on the fault's name.
func (k *Kind) traits(spec Spec) histories.Traits {
	traits := k.Traits | k.ShapeTraits[spec.Shape]
	switch {
	case k.Restarts:
		traits |= histories.Restarts
	case k.Freezes:
		traits |= histories.Freezes
	case k.Downs && !traits.Has(histories.StopsCleanly):
		traits |= histories.Crashes
	}
	if spec.WithClients {
		traits |= histories.CutsClients
	}
	if spec.Role == RoleLeader && spec.Moment == "" || spec.Moment == harness.MomentLed {
		traits |= histories.TargetsLeader
	}
	return cmp.Or(traits, histories.Unclassified)
}

// damages reports whether a victim has to catch up with its group after the fault.
func (k *Kind) damages() bool {
	return k.Harm == histories.HarmDisk || k.Harm == histories.HarmUnsynced || k.Harm == histories.HarmMembers
}

// configures reports whether the fault changes a topic's settings.
func (k *Kind) configures() bool { return k.Traits.Has(histories.ChangesConfig) }

// reassigns reports whether the fault moves replicas between the members of a group.
func (k *Kind) reassigns() bool {
	return k.Harm == histories.HarmMembers && !k.Traits.Has(histories.RemovesMember)
}

// instant reports whether a strike is over when it has happened, even if no heal was recorded.
func (k *Kind) instant() bool {
	return k.Restarts || k.Kind == Instant && !k.Downs
}

// check says why a kind cannot be in a Set; nil when it can.
func (k *Kind) check() error {
	switch {
	case k.Name == "none" || k.Name == "all" || k.Name == "swarm":
		return fmt.Errorf("the name %q is reserved in --nemesis", k.Name)
	case !isWord(k.Name):
		return fmt.Errorf("bad name %q (want a word without colon, slash, comma, @ or space)", k.Name)
	case k.Kind != Instant && k.Kind != Lasting:
		return fmt.Errorf("unknown kind %q (want %s or %s)", k.Kind, Instant, Lasting)
	case len(k.Roles) == 0:
		return errors.New("no roles (want at least one, the default)")
	case !k.Harm.Known():
		return fmt.Errorf("unknown harm %q (want %q for a fault that destroys nothing)", k.Harm, histories.HarmNone)
	case !k.Traits.Known():
		return fmt.Errorf("unknown traits %#x", uint32(k.Traits))
	case k.Restarts && (k.Kind != Instant || !k.Downs):
		return errors.New("it restarts nodes, so it must be instant and take them down")
	case k.Clients && len(k.Shapes) == 0:
		return fmt.Errorf("%s needs a shape", withClients)
	case k.Build == nil:
		return errors.New("Build is nil")
	}
	for shape, traits := range k.ShapeTraits {
		if !traits.Known() {
			return fmt.Errorf("unknown traits %#x of shape %q", uint32(traits), shape)
		}
	}
	for _, word := range slices.Concat(k.Roles, k.Shapes) {
		if !isWord(word) || word == withClients {
			return fmt.Errorf("bad role or shape %q (want a word without colon, slash, comma, @ or space)", word)
		}
	}
	return nil
}

// isWord reports whether s can be a part of a fault in the spelling of the command line.
func isWord(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(":/,@", r) })
}
