package contract

import (
	"slices"
	"strings"
)

// Mechanism is how a system can lose messages. A permit that names one covers only the messages
// that the mechanism can reach, and no loss that was evident before the permit began. With the zero
// value, a permit covers every message of its group and time.
type Mechanism string

// Mechanisms.
const (
	// Failover loses the tail of the term that ended, as far as the new leader had not replicated it.
	Failover Mechanism = "failover"
	// UncleanElection is a Failover to a replica outside the ISR. It also reaches committed messages.
	UncleanElection Mechanism = "unclean-election"
	// UnflushedData loses the tail of a log that was not on disk at a crash or power loss.
	UnflushedData Mechanism = "unflushed-data"
	// UnflushedReplica is a replica that rejoins without its unflushed data and is never repaired. It
	// can lose that data and any later message of the same partitions, also from the middle of a log.
	UnflushedReplica Mechanism = "unflushed-replica"
	// LostDisk loses a tail of any length, up to the whole log.
	LostDisk Mechanism = "lost-disk"
	// Corruption can lose any message, also from the middle of a log.
	Corruption Mechanism = "corruption"
	// TopicDeletion loses every message that the topic still had.
	TopicDeletion Mechanism = "topic-deletion"
)

// Through returns the permits, marked as resting on a mechanism and on the values of some settings.
func Through(m Mechanism, permits []Permit, settings ...string) []Permit {
	permits = slices.Clone(permits)
	for i := range permits {
		permits[i].Mechanism, permits[i].settings = m, strings.Join(settings, " ")
	}
	return permits
}

// Through returns a rule that marks the permits of r as the function Through does.
func (r Rule) Through(m Mechanism, settings ...string) Rule {
	return func(f Facts) []Permit { return Through(m, r(f), settings...) }
}

// doubtAssumed makes the permit doubtful if it rests on an assumed setting, and says how to state it.
func (p *Permit) doubtAssumed(assumed []string) {
	for name := range strings.FieldsSeq(p.settings) {
		if slices.Contains(assumed, name) {
			p.Doubtful = true
			p.Reason += "; " + name + " was assumed, not read from the cluster: specify it with --set " + name + "=VALUE"
		}
	}
}

// Spare records partitions that the permit's mechanism was observed not to reach. Their acknowledged
// messages are not covered.
func (p *Permit) Spare(parts []int32) {
	if len(parts) > 0 {
		p.spared = &parts
	}
}

// Spares reports whether Spare has recorded a partition.
func (p *Permit) Spares(part int32) bool { return p.spared != nil && slices.Contains(*p.spared, part) }
