// Package settings checks the settings that topics can have in every mode of replication. It does
// not store them, and knows none that only one mode has.
package settings

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/internal/topicconfig"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// The settings, by Kafka's names.
const (
	FlushMessages   = "flush.messages"    // 1 syncs every batch before it is acknowledged
	MaxMessageBytes = "max.message.bytes" // of a record batch
	RetentionBytes  = "retention.bytes"   // of each partition
	RetentionMS     = "retention.ms"      // by the records' timestamps
	SegmentBytes    = "segment.bytes"     // of a log file

	// These matter only to a topic whose partitions.Policy has compact.
	DirtyRatio  = "min.cleanable.dirty.ratio" // share of new bytes at which a compaction is due
	MaxLagMS    = "max.compaction.lag.ms"     // after which one is due anyway
	MinLagMS    = "min.compaction.lag.ms"     // by the records' timestamps
	SegmentMS   = "segment.ms"                // after which a new batch closes the active segment
	TombstoneMS = "delete.retention.ms"       // from a tombstone's first compaction on
)

// Names returns the settings that every mode stores: all of Kafka's, except those that control the
// ISR.
func Names() (names []string) {
	for _, d := range topicconfig.All() {
		if d.Name != "min.insync.replicas" && d.Name != "unclean.leader.election.enable" {
			names = append(names, d.Name)
		}
	}
	return names
}

// Number reads the value of a setting. It returns otherwise if the topic does not have it.
func Number(configs map[string]string, name string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(configs[name], 10, 64); err == nil {
		return n
	}
	return otherwise
}

// Ratio is Number for a fraction.
func Ratio(configs map[string]string, name string, otherwise float64) float64 {
	if x, err := strconv.ParseFloat(configs[name], 64); err == nil {
		return x
	}
	return otherwise
}

// Check returns a value in its shortest spelling, which fits into a frame. That is empty if name is
// none of the settings. The error and the bounds are Kafka's.
func Check(topic, name, value string) (short string, err error) {
	if !slices.Contains(Names(), name) {
		return "", nil
	}
	if short, err = topicconfig.Parse(name, topicconfig.Format(value)); err != nil {
		return "", coded.Errorf(kerr.InvalidConfig, "topic %q: %v", topic, err)
	}
	return short, nil
}
