package options

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
)

// Log has the options of all modes in which a group keeps one log.
type Log struct {
	Server            Server
	Groups            int32
	DefaultPartitions int32         // of a topic created without a number
	AutoCreate        bool          // create an unknown topic when a client asks for it
	SegmentBytes      int64         // size at which a new segment file begins
	CheckpointBytes   int64         // see commitlog.Options.CheckedBytes
	Retention         time.Duration // age of a segment's last append at which it is removed; negative: never
	RetentionBytes    int64         // size of the log that is kept at least; negative: everything
}

// Bounds and default of the option segment.bytes.
const (
	leastSegment   = 4 << 10
	mostSegment    = 1 << 30
	defaultSegment = 64 << 20
)

// Checkpoint describes the option that says how often a log gets a checkpoint.
func Checkpoint() Option {
	return Option{
		Name: "checkpoint.bytes", Default: "268435456", Allowed: "1 to 9223372036854775807",
		Doc: "log growth in bytes between checkpoints; start-up reads the log after the last checkpoint, " +
			"and verifies the rest in the background",
	}
}

// Checkpoint reads that option.
func (r *Reader) Checkpoint() int64 { return int64(r.Number(Checkpoint().Name, 1, math.MaxInt64)) }

// FlushInterval describes the option of the modes that flush in the background.
func FlushInterval() Option {
	return Option{
		Name: "flush.interval.ms", Default: "500", Allowed: "10 to 60000",
		Doc: "interval between background flushes; old segments are deleted only after a flush",
	}
}

// FlushInterval reads that option.
func (r *Reader) FlushInterval() time.Duration { return r.Millis(FlushInterval().Name, 10, 60000) }

// LogTable describes these options.
func LogTable() []Option {
	return slices.Concat(ServerTable(), sideTable(), []Option{
		{Name: "auto.create.topics.enable", Default: "true", Allowed: "true or false", Doc: "create a topic when a client asks for an unknown one"},
		Checkpoint(),
		{Name: "groups", Default: "1", Allowed: "at least 1", Doc: "number of replication groups; " +
			"partition p of a topic belongs to group p mod groups"},
		{Name: "partitions", Default: "3", Allowed: fmt.Sprintf("1 to %d", partitions.MaxPartitions), Doc: "default number " +
			"of partitions per topic"},
		{Name: "retention.bytes", Default: "-1", Allowed: "-1 to 9223372036854775807", Doc: "minimum bytes retained in a " +
			"replication group's log; older segments are deleted, for all topics; -1: unlimited"},
		{Name: "retention.ms", Default: "-1", Allowed: "-1 to 9223372036854", Doc: "time since its last append after which " +
			"a log segment is deleted, for all topics; -1: unlimited"},
		{Name: "segment.bytes", Default: strconv.Itoa(defaultSegment), Allowed: fmt.Sprintf("%d to %d", leastSegment, mostSegment), Doc: "size in bytes at which a log segment is rolled; a batch is never split"},
	})
}

// Log reads these options.
func (r *Reader) Log() Log {
	server := r.Server()
	server.Consumers.Side = r.side()
	return Log{
		Server:            server,
		Groups:            int32(r.Number("groups", 1, 1<<15)),
		DefaultPartitions: int32(r.Number("partitions", 1, partitions.MaxPartitions)),
		AutoCreate:        r.Bool("auto.create.topics.enable"),
		SegmentBytes:      int64(r.Number("segment.bytes", leastSegment, mostSegment)),
		CheckpointBytes:   r.Checkpoint(),
		RetentionBytes:    int64(r.Number("retention.bytes", -1, math.MaxInt64)),
		Retention:         r.Millis("retention.ms", -1, math.MaxInt64/int(time.Millisecond)),
	}
}

// Sizes returns the number of nodes in each group. The error says why the nodes do not fit the
// options.
func (l Log) Sizes(nodes []replication.Member) ([]int, error) {
	sizes := make([]int, l.Groups)
	for _, m := range nodes {
		if m.Controller {
			return nil, fmt.Errorf("nodes: node %d has controller: true (want it only in mode isr)", m.ID)
		}
		if m.Group < 0 || m.Group >= l.Groups {
			return nil, fmt.Errorf("nodes: node %[1]d has group %[2]d (want 0 to %[4]d, as groups=%[3]d)", m.ID, m.Group, l.Groups, l.Groups-1)
		}
		sizes[m.Group]++
	}
	for g, n := range sizes {
		if n == 0 {
			return nil, fmt.Errorf("nodes: group %d has no node, but groups=%d", g, l.Groups)
		}
	}
	return sizes, nil
}
