package options

import "time"

// Side has the options that keep the offsets of consumer groups beside the log.
type Side struct {
	On          bool          // offsets=side
	ReverseSync bool          // no offset is replaced by one that was committed before it
	Flush       time.Duration // between two writes of the file
	Copy        time.Duration // between two copies to each follower
}

// Names of these options.
const (
	offsets      = "offsets"
	offsetsCopy  = "offsets.copy.interval.ms"
	offsetsFlush = "offsets.flush.interval.ms"
	reverseSync  = "reverse-sync"
)

// sideTable describes these options.
func sideTable() []Option {
	const ms = "100 to 3600000"
	return []Option{
		{Name: offsets, Default: "log", Allowed: "log or side", Doc: "where the offsets of consumer groups are: log: replicated like messages; side: in memory, and written and copied every few seconds (RocketMQ's way)"},
		{Name: offsetsCopy, Default: "3000", Allowed: ms, Doc: "with offsets=side: time between two copies of the offsets to the followers"},
		{Name: offsetsFlush, Default: "5000", Allowed: ms, Doc: "with offsets=side: time between two writes of the offsets to the disk"},
		{Name: reverseSync, Default: "false", Allowed: "true or false", Doc: "with offsets=side: a leader takes newer offsets from its followers before it coordinates"},
	}
}

// side reads these options.
func (r *Reader) side() Side {
	s := Side{
		On: r.OneOf(offsets, "log", "side") == 1, ReverseSync: r.Bool(reverseSync),
		Flush: r.Millis(offsetsFlush, 100, 3600000), Copy: r.Millis(offsetsCopy, 100, 3600000),
	}
	if s.ReverseSync && !s.On {
		r.Refuse("option %s=true needs %s=side: offsets in the log come back with the log", reverseSync, offsets)
	}
	return s
}
