package nemesis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/usage"
)

// The roles. They say which nodes a fault strikes. Each strike draws its victims again.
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

	roleGreatest = "greatest" // promote without a role: the promote itself chooses the node
)

// Shapes of partition.
const (
	shapeHalves = "halves" // the nodes fall into two halves
	shapeAlone  = "alone"  // each victim is cut off from everybody
	shapeOneway = "oneway" // packets pass in one direction only
	shapeRing   = "ring"   // each node reaches its two neighbours only

	withClients = "with-clients" // each client is on one side
)

// Shapes of loss.
const (
	shapePackets     = "packets"     // each packet may be lost
	shapeConnections = "connections" // some connections lose most of their packets, and the others none
)

// Shapes of corrupt.
const (
	shapeLog    = "log"    // bits of the log flip, or it is lost, or its end
	shapeState  = "state"  // a file beside the log is lost
	shapeBackup = "backup" // an older copy of the disk is put back
)

// Shapes of pause.
const (
	shapeAnytime = "anytime" // whatever the node does
	shapeWriting = "writing" // in the middle of a write to its disk
)

// Shapes of slowdisk.
const (
	shapeLate = "late" // each sync takes longer
	shapeHang = "hang" // no sync ends before the heal
)

// Shapes of reassign and of configure.
const (
	shapeOff  = "off"  // the partitions leave one node
	shapeSwap = "swap" // then they return to it, and leave another one

	shapeStorage = "storage" // a setting of how messages are stored
	shapeQuorum  = "quorum"  // writes need one more replica
	shapeGrow    = "grow"    // the topic gets more partitions, and keeps them

	// Swarm has these only in scenes: alone they show nothing.
	shapeFlush    = "flush"    // every message is flushed
	shapeElection = "election" // the topic repeats the cluster's rule of who may lead
)

// Roles returns the roles that Nodes.Draw knows. The first one is the default of most faults. The
// caller owns the slice.
func Roles() []string {
	return []string{
		RoleOne, RoleLeader, RoleFollower, RoleMinority, RoleMajority, RoleAll, RoleInSync, RoleBehind,
		RoleController, RoleHelper, RoleEverything, RoleCoordinator, RoleTxnCoordinator,
	}
}

// Spec is a fault, as written on the command line.
type Spec struct {
	Name        string
	Role        string // never empty
	Shape       string // the variant; empty if the fault has none
	WithClients bool
	// Moment is the node event that triggers the fault, if any.
	Moment harness.Moment
	Text   string // as written

	// awake: the victims need a process that answers. Parse sets it.
	awake bool
	// response: Shape is a request type, and the fault affects the responses.
	response bool
	// traits are set in the Spec that Kind.Build gets.
	traits histories.Traits
}

// String returns the fault as written.
func (s Spec) String() string { return s.Text }

// Parse reads one fault.
func (s *Set) Parse(text string) (Spec, error) {
	rest, moment, hasMoment := strings.Cut(text, "@")
	head, shapes, hasShape := strings.Cut(rest, "/")
	name, role, hasRole := strings.Cut(head, ":")
	k, err := s.kind(name)
	if err != nil {
		return Spec{}, err
	}
	spec := Spec{Name: name, Role: k.Roles[0], Text: text, awake: k.Restarts}
	if len(k.Shapes) > 0 {
		spec.Shape = k.Shapes[0]
	}
	if hasMoment {
		spec.Moment = harness.Moment(moment)
		return spec, spec.checkMoment(k, hasRole || hasShape)
	}
	if hasRole {
		if slices.Contains(k.Shapes, role) && !slices.Contains(k.Roles, role) {
			return Spec{}, fmt.Errorf("fault %q: %s is a variant, not a role: write %s/%[2]s", text, role, name)
		}
		if !slices.Contains(k.Roles, role) || role == roleGreatest {
			return Spec{}, usage.BadName(role, without(k.Roles, roleGreatest), "fault %q: unknown role %q of %s", text, role, name)
		}
		spec.Role = role
	}
	if !hasShape {
		return spec, nil
	}
	if len(k.Shapes) == 0 {
		return Spec{}, fmt.Errorf("fault %q: %s has no variants%s", text, name, s.whoHasShapes())
	}
	if err := spec.parseShape(k, strings.Split(shapes, "/")); err != nil {
		return Spec{}, err
	}
	if k.selectsRequests(spec.Shape) && !hasRole {
		spec.Role = RoleAll // a random broker may get no such request
	}
	return spec, nil
}

// checkMoment says what is wrong with the moment of a fault; nil when nothing is.
func (s *Spec) checkMoment(k *Kind, more bool) error {
	switch {
	case len(k.Moments) == 0:
		return fmt.Errorf("fault %q: %s has no triggers", s.Text, s.Name)
	case more:
		return fmt.Errorf("fault %q: remove the text between the name and @ (the trigger selects the node)", s.Text)
	case !slices.Contains(k.Moments, s.Moment):
		return fmt.Errorf("fault %q: %w", s.Text, usage.Unknown("trigger", string(s.Moment), names(k.Moments)))
	}
	return nil
}

// whoHasShapes ends the sentence that a fault has none.
func (s *Set) whoHasShapes() string {
	switch names := s.names(func(k *Kind) bool { return len(k.Shapes) > 0 }); len(names) {
	case 0:
		return ""
	case 1:
		return " (only " + names[0] + " does)"
	default:
		return " (only " + strings.Join(names, ", ") + " do)"
	}
}

// parseShape reads what follows the role: a shape, with-clients, or both in this order.
func (s *Spec) parseShape(k *Kind, parts []string) error {
	if parts[0] != withClients || !k.Clients {
		parts[0] = k.canonicalShape(parts[0])
		if !slices.Contains(k.Shapes, parts[0]) {
			err := fmt.Errorf("fault %q: unknown variant %q (want %s%s)", s.Text, parts[0], strings.Join(k.Shapes, ", "), k.alsoClients())
			return &usage.NameError{Name: parts[0], Valid: k.Shapes, Err: err}
		}
		s.Shape = parts[0]
		parts = parts[1:]
	}
	switch {
	case len(parts) == 0:
		return nil
	case k.selectsRequests(s.Shape):
		if s.response = slices.Equal(parts, []string{response}); !s.response {
			return fmt.Errorf("fault %q: unexpected text after the request type (want only %s)", s.Text, response)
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

// alsoClients ends the sentence about which shapes there are.
func (k *Kind) alsoClients() string {
	if !k.Clients {
		return ""
	}
	return ", or " + withClients + ", alone or after another variant"
}

// ParseList reads a comma-separated list of faults, as in --nemesis. "none" and the empty string
// mean no faults. A repeated fault counts once.
func (s *Set) ParseList(list string) ([]string, error) {
	if list == "" || list == "none" {
		return nil, nil
	}
	var all []string
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		if _, err := s.Parse(text); err != nil {
			return nil, err
		}
		all = append(all, text)
	}
	return distinct(all), nil
}
