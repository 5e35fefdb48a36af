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
	// Instant faults are one-shot. Their consequences, such as a dead process, are repaired shortly
	// afterwards.
	Instant Timing = "instant"
	// Lasting faults are sustained: they continue until they are healed.
	Lasting Timing = "lasting"
)

// Info describes a fault to the user.
type Info struct {
	Name   string
	Kind   Timing
	Roles  []string // node selectors, as in "kill:leader"; the first is the default
	Shapes []string // variants, as in "partition/ring"; the first, if any, is the default
	// Clients allows the suffix with-clients, which extends the fault to the clients' links. It
	// follows a variant or stands alone, and sets Spec.WithClients.
	Clients bool
	// Moments are the node events that can trigger the fault. For example, "kill@led" kills a node
	// when it becomes leader.
	Moments []harness.Moment
	Doc     string // one line
}

// clone returns a copy that shares no slice with i.
func (i Info) clone() Info {
	i.Roles, i.Shapes, i.Moments = slices.Clone(i.Roles), slices.Clone(i.Shapes), slices.Clone(i.Moments)
	return i
}

// Kind defines a fault type.
type Kind struct {
	Info
	// Harm is the fault's impact: the data that it can destroy. Each injection records it for the
	// checkers, so any loss beyond it counts against the system. After a fault that affects the
	// disk, unflushed data or the membership, the nemesis records when the affected nodes have
	// caught up.
	Harm histories.Harm
	// Traits are flags for how the fault acts, such as dropping packets, whereas Harm is what it
	// can destroy. Each injection records them, and checkers use them instead of the name. Those
	// that Downs, Freezes and Restarts imply are added automatically.
	Traits histories.Traits
	// ShapeTraits maps variants to their additional traits.
	ShapeTraits map[string]histories.Traits
	// Downs means that the affected nodes are down during the fault. Node selection (Nodes.Draw)
	// skips them for other faults.
	Downs bool
	// Freezes means that the affected nodes are paused during the fault. Nodes.Draw skips them only
	// for faults with Restarts, which need a responsive process.
	Freezes bool
	// Restarts means that the affected nodes are down only for a restart. History readers treat the
	// fault as ending immediately, even without a recorded heal, like any one-shot fault that
	// leaves no node down. A killed node, in contrast, is down until its heal.
	Restarts bool
	// ByName means that the fault must be selected explicitly: --nemesis all omits it, and swarm
	// uses it only in scenarios and in fixed steps of episodes.
	ByName bool
	// Build returns the fault for a spec. nodes tracks which nodes are down or damaged. All faults
	// of one nemesis share it.
	Build func(spec Spec, nodes *Nodes) harness.Fault

	// replaceable marks a built-in fault whose name a custom fault may already have had in an earlier
	// release. NewSet then keeps the custom one.
	replaceable bool
	// cutsLinks marks the built-in partition fault, whose other side a plan can name.
	cutsLinks bool
	// crashes marks the built-in faults that can wait for a disk step.
	crashes bool
}

// traits returns the traits that an injection of spec records. They are never zero, so that a
// history reader does not fall back on the fault's name.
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
	if spec.response {
		traits &^= histories.ReordersRequests
	}
	if spec.WithClients {
		traits |= histories.CutsClients
	}
	if spec.Role == RoleLeader && spec.Moment == "" || spec.Moment == harness.MomentLed {
		traits |= histories.TargetsLeader
	}
	return traits | cmp.Or(traits&^histories.FailsSyncs, histories.Unclassified)
}

// requiresCatchUp reports whether an affected node may lose data, and so must catch up with its
// replication group after the fault.
func (k *Kind) requiresCatchUp() bool {
	return k.Harm == histories.HarmDisk || k.Harm == histories.HarmUnsynced || k.Harm == histories.HarmMembers
}

// breaksDisk reports whether the fault destroys stored data or makes the disk fail.
func (k *Kind) breaksDisk() bool {
	return k.Harm == histories.HarmDisk || k.Harm == histories.HarmBits || k.Harm == histories.HarmWrites
}

// erasesEvidence reports whether the fault can hide earlier damage to a replica, by removing it or
// by exempting it from the checks.
func (k *Kind) erasesEvidence() bool { return k.breaksDisk() || k.Harm == histories.HarmMembers }

// isAdminRequest reports whether the fault is an operator's request to the cluster.
func (k *Kind) isAdminRequest() bool {
	return k.Harm == histories.HarmLeadership || k.Harm == histories.HarmMembers ||
		k.Traits.Has(histories.ChangesConfig|histories.RemovesMember)
}

// changesConfig reports whether the fault changes a topic's settings.
func (k *Kind) changesConfig() bool { return k.Traits.Has(histories.ChangesConfig) }

// reassigns reports whether the fault moves replicas between the members of a group.
func (k *Kind) reassigns() bool {
	return k.Harm == histories.HarmMembers && !k.Traits.Has(histories.RemovesMember)
}

// endsImmediately reports whether history readers treat the fault as over right after its
// injection, even if no heal was recorded.
func (k *Kind) endsImmediately() bool {
	return k.Restarts || k.Kind == Instant && !k.Downs
}

// validate returns an error if the kind cannot be added to a Set.
func (k *Kind) validate() error {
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
		return errors.New("its Build function is nil")
	}
	for variant, traits := range k.ShapeTraits {
		if !traits.Known() {
			return fmt.Errorf("unknown traits %#x of shape %q", uint32(traits), variant)
		}
	}
	for _, word := range slices.Concat(k.Roles, k.Shapes) {
		if !isWord(word) || word == withClients {
			return fmt.Errorf("bad role or shape %q (want a word without colon, slash, comma, @ or space)", word)
		}
	}
	return nil
}

// isWord reports whether s is valid as a name, role or variant in the fault syntax.
func isWord(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(":/,@", r) })
}
