package nemesis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// Roles determine which nodes a fault affects, as in "kill:leader". Each injection selects its
// nodes independently.
const (
	RoleOne      = "one"      // any node
	RoleLeader   = "leader"   // the leader of a group, or of a partition if partitions have their own
	RoleFollower = "follower" // a replica that is not the leader
	RoleMinority = "minority" // floor((n-1)/2) nodes of a group
	RoleMajority = "majority" // floor(n/2)+1 nodes of a group
	RoleAll      = "all"      // every node except auxiliary nodes

	RoleInSync     = "isr"        // all in-sync replicas of one partition
	RoleBehind     = "out-of-isr" // all out-of-sync replicas of one partition
	RoleController = "controller" // the node that chooses leaders
	RoleHelper     = "helper"     // an auxiliary node, such as a name server
	RoleEverything = "everything" // every node, including auxiliary nodes and dedicated controllers

	RoleCoordinator    = "coordinator"     // the group coordinator of the group workload
	RoleTxnCoordinator = "txn-coordinator" // a transaction coordinator of the txn workload

	roleMostUpToDate = "greatest" // default of promote: the promotion itself chooses the node
)

// Variants of the partition fault.
const (
	variantHalves = "halves" // the nodes are split into two halves
	variantAlone  = "alone"  // each affected node is isolated from all others
	variantOneWay = "oneway" // packets pass in one direction only
	variantRing   = "ring"   // each node reaches its two neighbours only
	variantBridge = "bridge" // two halves, and one node that reaches both

	withClients = "with-clients" // each client is on one side
)

// Variants of the loss fault.
const (
	variantPackets     = "packets"     // each packet may be lost
	variantConnections = "connections" // some connections lose most of their packets, and the others none
)

// Variants of the corrupt fault.
const (
	variantLog    = "log"    // the log is bit-flipped, truncated or deleted
	variantState  = "state"  // a metadata file is deleted
	variantBackup = "backup" // the disk is restored from an old backup
)

// Variants of the pause fault.
const (
	variantAnytime = "anytime" // at an arbitrary point
	variantWriting = "writing" // in the middle of a write to its disk
)

// Variants of the fsync fault.
const (
	variantEvery = "every" // each fsync fails
	variantPages = "pages" // only an fsync of several pages fails
)

// Variants of the slowdisk fault.
const (
	variantLate = "late" // each fsync is delayed
	variantHang = "hang" // fsync blocks until the heal
)

// Variants of the reassign and configure faults.
const (
	variantOff  = "off"  // move all partitions off one node
	variantSwap = "swap" // move them off one node, then back and off another

	variantStorage = "storage" // change a storage setting
	variantQuorum  = "quorum"  // writes need one more replica
	variantGrow    = "grow"    // the topic gets more partitions, and keeps them

	// Swarm uses these only in scenarios, because they reveal nothing without other faults.
	variantFlush    = "flush"    // every message is flushed
	variantElection = "election" // the topic explicitly sets the cluster's leader election policy
)

// Roles returns the roles that Nodes.Draw knows. The first one is the default of most faults. The
// caller owns the slice.
func Roles() []string {
	return []string{
		RoleOne, RoleLeader, RoleFollower, RoleMinority, RoleMajority, RoleAll, RoleInSync, RoleBehind,
		RoleController, RoleHelper, RoleEverything, RoleCoordinator, RoleTxnCoordinator,
	}
}

// Spec is a parsed fault. On the command line it is written name[:role][/variant], as in
// "partition:leader/alone", name@trigger, as in "kill@led", or name[:role]@step, as in "kill@create=log-N".
type Spec struct {
	Name        string
	Role        string // never empty
	Shape       string // the variant; empty if the fault has none
	WithClients bool
	// Moment is the node event that triggers the fault, if any.
	Moment harness.Moment
	Text   string // as written

	// diskStep is the kind of disk step for which the fault waits, if any.
	diskStep string
	// needsResponsiveNode excludes paused nodes from selection. Parse sets it.
	needsResponsiveNode bool
	// response means that the variant is a request type, and the fault affects its responses.
	response bool
	// traits is set only in the Spec that is passed to Kind.Build.
	traits histories.Traits
}

// String returns the fault as written.
func (s Spec) String() string { return s.Text }

// Parse reads one fault.
func (s *Set) Parse(text string) (Spec, error) {
	rest, trigger, hasTrigger := strings.Cut(text, "@")
	head, variants, hasVariant := strings.Cut(rest, "/")
	name, role, hasRole := strings.Cut(head, ":")
	k, err := s.kind(name)
	if err != nil {
		return Spec{}, err
	}
	spec := Spec{Name: name, Role: k.Roles[0], Text: text, needsResponsiveNode: k.Restarts}
	if len(k.Shapes) > 0 {
		spec.Shape = k.Shapes[0]
	}
	if hasTrigger && !isDiskStep(trigger) {
		spec.Moment = harness.Moment(trigger)
		return spec, spec.checkTrigger(k, hasRole || hasVariant)
	}
	if hasRole {
		if slices.Contains(k.Shapes, role) && !slices.Contains(k.Roles, role) {
			return Spec{}, fmt.Errorf("fault %q: %s is a variant, not a role: write %s/%[2]s", text, role, name)
		}
		if !slices.Contains(k.Roles, role) || role == roleMostUpToDate {
			return Spec{}, usage.BadName(role, without(k.Roles, roleMostUpToDate),
				"fault %q: unknown role %q of %s", text, role, name)
		}
		spec.Role = role
	}
	if hasTrigger {
		if err := spec.parseDiskStep(k, trigger); err != nil {
			return Spec{}, err
		}
	}
	if !hasVariant {
		return spec, nil
	}
	if len(k.Shapes) == 0 {
		return Spec{}, fmt.Errorf("fault %q: %s has no variants%s", text, name, s.variantsHint())
	}
	if err := spec.parseVariant(k, strings.Split(variants, "/")); err != nil {
		return Spec{}, err
	}
	if k.selectsRequests(spec.Shape) && !hasRole {
		spec.Role = RoleAll // a random broker may get no such request
	}
	return spec, nil
}

// checkTrigger returns an error if the spec's trigger is invalid for the fault.
func (s *Spec) checkTrigger(k *Kind, hasRoleOrVariant bool) error {
	switch {
	case len(k.Moments) == 0:
		return fmt.Errorf("fault %q: %s has no triggers", s.Text, s.Name)
	case hasRoleOrVariant:
		return fmt.Errorf("fault %q: remove the text between the name and @ (the trigger selects the node)", s.Text)
	case k.crashes && disktrace.IsOp(string(s.Moment)):
		return fmt.Errorf("fault %q: a disk step needs a file (want %[1]s=FILE)", s.Text)
	case !slices.Contains(k.Moments, s.Moment):
		return fmt.Errorf("fault %q: %w", s.Text, usage.Unknown("trigger", string(s.Moment), toStrings(k.Moments)))
	}
	return nil
}

// variantsHint returns an error message suffix that lists the faults with variants.
func (s *Set) variantsHint() string {
	switch names := s.names(func(k *Kind) bool { return len(k.Shapes) > 0 }); len(names) {
	case 0:
		return ""
	case 1:
		return " (only " + names[0] + " does)"
	default:
		return " (only " + strings.Join(names, ", ") + " do)"
	}
}

// parseVariant parses the parts after the role: a variant, with-clients, or both in this order. A
// request type may be followed by "response".
func (s *Spec) parseVariant(k *Kind, parts []string) error {
	if parts[0] != withClients || !k.Clients {
		parts[0] = k.canonicalVariant(parts[0])
		if !slices.Contains(k.Shapes, parts[0]) {
			err := fmt.Errorf("fault %q: unknown variant %q (want %s%s)",
				s.Text, parts[0], strings.Join(k.Shapes, ", "), k.withClientsHint())
			return &usage.NameError{Name: parts[0], Valid: k.Shapes, Err: err}
		}
		s.Shape = parts[0]
		parts = parts[1:]
	}
	switch {
	case len(parts) == 0:
		return nil
	case k.selectsRequests(s.Shape):
		if s.response = slices.Equal(parts, []string{responseSuffix}); !s.response {
			return fmt.Errorf("fault %q: unexpected text after the request type (want only %s)", s.Text, responseSuffix)
		}
		return nil
	case !k.Clients:
		return fmt.Errorf("fault %q: unexpected text after the variant of %s", s.Text, s.Name)
	case len(parts) == 1 && parts[0] == withClients:
		s.WithClients = true
		return nil
	}
	return fmt.Errorf("fault %q: unexpected text after the variant (want only %s)", s.Text, withClients)
}

// withClientsHint returns an error message suffix that mentions with-clients, if the fault supports
// it.
func (k *Kind) withClientsHint() string {
	if !k.Clients {
		return ""
	}
	return ", or " + withClients + ", alone or after another variant"
}
