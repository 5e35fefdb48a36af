// Package settings checks the settings that topics can have in every mode of replication. It does
// not store them, and knows none that only one mode has.
package settings

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// The settings, by Kafka's names.
const (
	MaxAhead        = "message.timestamp.after.max.ms" // of the node's clock
	MaxMessageBytes = "max.message.bytes"              // of a record batch
	RetentionBytes  = "retention.bytes"                // of each partition
	RetentionMS     = "retention.ms"                   // by the records' timestamps
	SegmentBytes    = "segment.bytes"                  // of a log file

	// These matter only to a topic whose partitions.Policy has compact.
	DirtyRatio  = "min.cleanable.dirty.ratio" // share of new bytes at which a compaction is due
	MaxLagMS    = "max.compaction.lag.ms"     // after which one is due anyway
	MinLagMS    = "min.compaction.lag.ms"     // by the records' timestamps
	SegmentMS   = "segment.ms"                // after which the last segment is compacted, too
	TombstoneMS = "delete.retention.ms"       // from a tombstone's first compaction on
)

// Names returns all of them.
func Names() []string {
	return []string{
		partitions.Policy, TombstoneMS, MaxLagMS, MaxMessageBytes, MaxAhead, DirtyRatio, MinLagMS,
		RetentionBytes, RetentionMS, SegmentBytes, SegmentMS,
	}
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
	bad := func(want string) error {
		return coded.Errorf(kerr.InvalidConfig, "topic %q: bad setting %s=%q (want %s)", topic, name, value, want)
	}
	least, most := int64(-1), int64(math.MaxInt64)
	switch name {
	case partitions.Policy:
		var list []string
		for one := range strings.SplitSeq(value, ",") {
			if one = strings.TrimSpace(one); one != "compact" && one != "delete" {
				return "", bad("compact, delete or both")
			} else if !slices.Contains(list, one) {
				list = append(list, one)
			}
		}
		return strings.Join(list, ","), nil
	case DirtyRatio:
		if x, err := strconv.ParseFloat(value, 64); err == nil && x >= 0 && x <= 1 {
			return strconv.FormatFloat(x, 'g', -1, 64), nil
		}
		return "", bad("a number from 0 to 1")
	case RetentionBytes, RetentionMS:
	case MaxAhead, MinLagMS, TombstoneMS:
		least = 0
	case MaxLagMS, SegmentMS:
		least = 1
	case MaxMessageBytes:
		least, most = 0, math.MaxInt32
	case SegmentBytes:
		least, most = 1<<20, math.MaxInt32
	default:
		return "", nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < least || n > most {
		return "", bad(fmt.Sprintf("a whole number from %d to %d", least, most))
	}
	return strconv.FormatInt(n, 10), nil
}
