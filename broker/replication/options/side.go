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
		{Name: offsets, Default: "log", Allowed: "log or side", Doc: "where consumer offsets are stored; log: " +
			"replicated like messages; side: in memory, saved and replicated every few seconds (as in RocketMQ)"},
		{Name: offsetsCopy, Default: "3000", Allowed: ms, Doc: "with offsets=side: " +
			"interval at which offsets are replicated to followers"},
		{Name: offsetsFlush, Default: "5000", Allowed: ms, Doc: "with offsets=side: interval at which offsets are saved to disk"},
		{Name: reverseSync, Default: "false", Allowed: "true or false", Doc: "with offsets=side: " +
			"a leader fetches newer offsets from its followers before it acts as coordinator"},
	}
}

// side reads these options.
func (r *Reader) side() Side {
	s := Side{
		On: r.OneOf(offsets, "log", "side") == 1, ReverseSync: r.Bool(reverseSync),
		Flush: r.Millis(offsetsFlush, 100, 3600000), Copy: r.Millis(offsetsCopy, 100, 3600000),
	}
	if s.ReverseSync && !s.On {
		r.Refuse("option %s=true needs %s=side: offsets in the log are recovered with the log", reverseSync, offsets)
	}
	return s
}
