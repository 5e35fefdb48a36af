// This file has the rules for a topic that is lost because its creation was not flushed.

package promise

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// topicLoss reports whether damage of this kind can destroy a topic that has not been flushed.
type topicLoss func(c *conditions, d *contract.Damage) bool

// unflushedTopicRule returns the rule for topics that are created just before damage, and are lost
// with it. rows are ids in the verification matrix.
func unflushedTopicRule(mode, rows string, loss topicLoss) Rule {
	return Rule{
		Name: mode + "/unflushed-topic",
		Rows: rows, When: "flush=async, and unflushed data is lost before a partition's first flush: " +
			"for that partition, until the end of the run",
		Reason:  "the topic itself is lost and is not recreated",
		Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
			return contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool {
				return loss.mayFollow(c, d) && len(unflushedPartitions(d)) > 0
			}))
		},
		affected: func(c *conditions, from int64) (parts []int32) {
			for _, d := range loss.damagesAt(c, from) {
				parts = append(parts, unflushedPartitions(&d)...)
			}
			return parts
		},
	}
}

// missingTopicRule is for a partition whose flushed offset was not sampled, as happens if a node is
// paused. It spares the partitions that were sampled with flushed records, and unflushedTopicRule
// takes precedence for those that were sampled without.
func missingTopicRule(mode, rows string, loss topicLoss) Rule {
	return Rule{
		Name: mode + "/missing-topic", unspecified: true,
		Rows: rows, When: "flush=async, unflushed data is lost, a partition's flushed offset was not sampled, " +
			"and sends to it then fail because the topic is unknown",
		Reason:  "the topic is missing, and it is not known whether its creation had been flushed",
		Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
			spans := contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool { return loss.mayFollow(c, d) }))
			for i := range spans {
				spans[i].StallReason.TopicMissing = true
			}
			return spans
		},
		unaffected: func(c *conditions, from int64) []int32 { return flushedOnAll(loss.damagesAt(c, from)) },
	}
}

// mayFollow reports whether d may have destroyed a topic.
func (loss topicLoss) mayFollow(c *conditions, d *contract.Damage) bool {
	return loss(c, d) && !d.DroppedNothing()
}

// damagesAt returns the damage from one injection that may have destroyed a topic.
func (loss topicLoss) damagesAt(c *conditions, from int64) []contract.Damage {
	return slices.DeleteFunc(slices.Clone(c.Damages), func(d contract.Damage) bool { return d.From != from || !loss.mayFollow(c, &d) })
}

// unflushedPartitions returns the partitions that were sampled without flushed records.
func unflushedPartitions(d *contract.Damage) []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.Flushed)), func(part int32) bool { return d.Flushed[part] > 0 })
}

// flushedOnAll returns the partitions that were sampled with flushed records on every damaged node of their group.
func flushedOnAll(damages []contract.Damage) (parts []int32) {
	for _, d := range damages {
		for _, part := range slices.Sorted(maps.Keys(d.Flushed)) {
			isUnflushedOrUnsampled := func(other contract.Damage) bool { return d.SameGroup(&other) && other.Flushed[part] == 0 }
			if !slices.ContainsFunc(damages, isUnflushedOrUnsampled) {
				parts = append(parts, part)
			}
		}
	}
	return parts
}
