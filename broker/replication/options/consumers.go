package options

import (
	"fmt"
	"math"
	"time"

	"github.com/assay-project/assay/broker/partitions"
)

// Consumers has the options of every mode that concern consumer groups. Their names are Kafka's.
type Consumers struct {
	// A member of a classic group chooses its session timeout between these.
	LeastSession, MostSession time.Duration
	InitialDelay              time.Duration // an empty classic group waits so long for more members
	Session, Heartbeat        time.Duration // of the members of KIP-848
	Retention                 time.Duration // of offsets that nobody uses
	RetentionCheck            time.Duration // between two searches for such offsets
	Shards                    int32         // partitions of the internal topic
	Side                      Side          // only Reader.Log reads it
}

// Names of these options.
const (
	consumerHeartbeat = "group.consumer.heartbeat.interval.ms"
	consumerSession   = "group.consumer.session.timeout.ms"
	initialDelay      = "group.initial.rebalance.delay.ms"
	mostSession       = "group.max.session.timeout.ms"
	leastSession      = "group.min.session.timeout.ms"
	retentionCheck    = "offsets.retention.check.interval.ms"
	offsetsRetention  = "offsets.retention.minutes"
	offsetsPartitions = "offsets.topic.num.partitions"
)

// mostMinutes is a hundred years.
const mostMinutes = 100 * 365 * 24 * 60

// consumersTable describes these options, sorted by name. Their defaults are Kafka's, except for
// the number of partitions: Kafka's 50 are meant for large clusters.
func consumersTable() []Option {
	ms := fmt.Sprintf("1 to %d", math.MaxInt32)
	return []Option{
		{Name: consumerHeartbeat, Default: "5000", Allowed: ms, Doc: "heartbeat interval of consumer group members (KIP-848)"},
		{Name: consumerSession, Default: "45000", Allowed: ms, Doc: "session timeout of consumer group members (KIP-848)"},
		{Name: initialDelay, Default: "3000", Allowed: fmt.Sprintf("0 to %d", math.MaxInt32), Doc: "how long an empty classic group waits for more members"},
		{Name: mostSession, Default: "1800000", Allowed: ms, Doc: "maximum session timeout of classic group members"},
		{Name: leastSession, Default: "6000", Allowed: ms, Doc: "minimum session timeout of classic group members"},
		{Name: retentionCheck, Default: "600000", Allowed: ms, Doc: "interval between checks for expired offsets"},
		{Name: offsetsRetention, Default: "10080", Allowed: fmt.Sprintf("1 to %d", mostMinutes), Doc: "committed offsets " +
			"expire when their group has not consumed the topic for this long"},
		{Name: offsetsPartitions, Default: "4", Allowed: fmt.Sprintf("1 to %d", partitions.MaxPartitions), Doc: "partitions of __consumer_offsets, whose leaders coordinate the groups"},
	}
}

// consumers reads these options.
func (r *Reader) consumers() Consumers {
	ms := func(name string) time.Duration { return r.Millis(name, 1, math.MaxInt32) }
	c := Consumers{
		LeastSession: ms(leastSession), MostSession: ms(mostSession), InitialDelay: r.Millis(initialDelay, 0, math.MaxInt32),
		Session: ms(consumerSession), Heartbeat: ms(consumerHeartbeat), RetentionCheck: ms(retentionCheck),
		Retention: time.Duration(r.Number(offsetsRetention, 1, mostMinutes)) * time.Minute,
		Shards:    int32(r.Number(offsetsPartitions, 1, partitions.MaxPartitions)),
	}
	if c.Heartbeat >= c.Session {
		r.Refuse("bad option %s=%d (want less than %s=%d)", consumerHeartbeat, c.Heartbeat.Milliseconds(), consumerSession, c.Session.Milliseconds())
	}
	if c.LeastSession > c.MostSession {
		r.Refuse("bad option %s=%d (want at most %s=%d)", leastSession, c.LeastSession.Milliseconds(), mostSession, c.MostSession.Milliseconds())
	}
	return c
}
