// This file has the rules for a topic that is lost because its creation was not flushed.

package promise

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// unflushedTopicRule returns the rule for topics that are created just before matching damage, and
// are lost with it. rows are ids in the verification matrix.
func unflushedTopicRule(mode, rows string, matches func(c *conditions, d *contract.Damage) bool) Rule {
	return Rule{
		Name: mode + "/unflushed-topic",
		Rows: rows, When: "flush=async, and unflushed data is lost before a partition's first flush: until the end of the run",
		Reason:  "the topic itself is lost and is not recreated",
		Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
			return contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool {
				hadUnflushedPartition := slices.Contains(slices.Collect(maps.Values(d.Flushed)), 0)
				return hadUnflushedPartition && matches(c, d) && !d.DroppedNothing()
			}))
		},
		unaffected: (*conditions).flushedPartitions,
	}
}

// missingTopicRule is like unflushedTopicRule, for a partition whose flushed offset was not sampled
// before the damage. A paused or unreachable node gives no sample.
func missingTopicRule(mode, rows string, matches func(c *conditions, d *contract.Damage) bool) Rule {
	return Rule{
		Name: mode + "/missing-topic", unspecified: true,
		Rows: rows, When: "flush=async, unflushed data is lost, a partition's flushed offset was not sampled, " +
			"and sends to it then fail because the topic is unknown",
		Reason:  "the topic is missing, and it is not known whether its creation had been flushed",
		Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
			spans := contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool { return matches(c, d) && !d.DroppedNothing() }))
			for i := range spans {
				spans[i].StallReason.TopicMissing = true
			}
			return spans
		},
		unaffected: (*conditions).flushedPartitions,
	}
}

// flushedPartitions returns the partitions that had flushed records on every node that was damaged at
// the given time. The creation of their topics had been flushed too.
func (c *conditions) flushedPartitions(at int64) []int32 {
	damages := slices.DeleteFunc(slices.Clone(c.Damages), func(d contract.Damage) bool { return d.From != at })
	var sampled []int32
	for i := range damages {
		sampled = slices.AppendSeq(sampled, maps.Keys(damages[i].Flushed))
	}
	slices.Sort(sampled)
	return slices.DeleteFunc(slices.Compact(sampled), func(part int32) bool {
		return slices.ContainsFunc(damages, func(d contract.Damage) bool { return d.Flushed[part] == 0 })
	})
}
