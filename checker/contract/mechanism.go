package contract

import (
	"slices"

	"github.com/assay-project/assay/histories"
)

// Mechanism is a way in which a system can lose messages. A permit (an exemption for one
// replication group and period) that names a mechanism covers only the messages that the mechanism
// can affect. It does not cover a loss that was evident before its period began. With the zero
// value, a permit covers every message of its group and period.
type Mechanism string

// Mechanisms.
const (
	// Failover loses the part of the old leader's log that the new leader had not replicated.
	Failover Mechanism = "failover"
	// UncleanElection is a Failover to a replica outside the ISR. It also affects committed messages.
	UncleanElection Mechanism = "unclean-election"
	// UnflushedData loses the tail of a log that was not on disk at a crash or power loss.
	UnflushedData Mechanism = "unflushed-data"
	// UnflushedReplica is a replica that rejoins without its unflushed data and is never repaired. It
	// can lose that data and any later message of the same partitions, even from the middle of a log.
	UnflushedReplica Mechanism = "unflushed-replica"
	// LostDisk loses a tail of any length, up to the whole log.
	LostDisk Mechanism = "lost-disk"
	// Corruption can lose any message, even from the middle of a log.
	Corruption Mechanism = "corruption"
	// TopicDeletion loses every message that the topic still had.
	TopicDeletion Mechanism = "topic-deletion"
)

// Through returns a copy of the permits that allows only losses through mechanism m. settings names
// the configuration settings on which the permits depend. If the value of one was only assumed, the
// permits leave their anomalies unspecified instead of allowing them.
func Through(m Mechanism, permits []Permit, settings ...string) []Permit {
	return edited(permits, func(p *Permit) { p.Mechanism, p.settings = m, settings })
}

// Through returns a rule whose permits are those of r, limited to mechanism m. See the function
// Through.
func (r Rule) Through(m Mechanism, settings ...string) Rule {
	return func(f Facts) []Permit { return Through(m, r(f), settings...) }
}

// ThroughDamage is like Through, but takes each permit's mechanism from the disk fault that starts at
// the same time: corruption, a lost disk or unflushed data. flushSettings names the settings on which
// the loss of unflushed data depends.
func (r Rule) ThroughDamage(flushSettings ...string) Rule {
	return func(f Facts) []Permit {
		return edited(r(f), func(p *Permit) {
			hasImpact := func(impact histories.Harm) bool {
				return slices.ContainsFunc(f.Damages, func(d Damage) bool { return d.From == p.From && d.Harm == impact })
			}
			switch {
			case hasImpact(histories.HarmBits):
				p.Mechanism = Corruption
			case hasImpact(histories.HarmDisk):
				p.Mechanism = LostDisk
			default:
				p.Mechanism, p.settings = UnflushedData, flushSettings
			}
		})
	}
}

// markUnspecifiedIfAssumed sets Doubtful if the permit depends on an assumed setting, and adds a
// hint on how to specify that setting.
func (p *Permit) markUnspecifiedIfAssumed(assumed []string) {
	for _, name := range p.settings {
		if slices.Contains(assumed, name) {
			p.Doubtful = true
			p.Reason += "; " + name + " was assumed, not read from the cluster: specify it with --set " + name + "=VALUE"
		}
	}
}

// Spare excludes partitions that the permit's mechanism was observed not to affect. The permit does
// not cover their acknowledged messages.
func (p *Permit) Spare(parts []int32) { p.unaffectedParts = parts }

// LimitTo excludes all but the given partitions. The permit still covers an anomaly that has no partition.
func (p *Permit) LimitTo(parts []int32) { p.affectedParts = append([]int32{}, parts...) }

// Spares reports whether Spare or LimitTo has excluded a partition.
func (p *Permit) Spares(part int32) bool {
	isOutsideLimit := p.affectedParts != nil && part >= 0 && !slices.Contains(p.affectedParts, part)
	return isOutsideLimit || slices.Contains(p.unaffectedParts, part)
}
