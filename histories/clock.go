package histories

import "slices"

// OnlyShiftsClock reports whether the fault changes nothing but wall clocks.
func (s *Strike) OnlyShiftsClock() bool {
	return s.Traits&^TargetsLeader == ShiftsClock && s.Harm == HarmNone
}

// WithoutClockJumps returns a copy without the faults that only shift clocks. Those stop no node and
// delay no message, so they must not relax the checks that other faults do.
func (e *Events) WithoutClockJumps() *Events {
	rest := *e
	rest.Strikes = slices.DeleteFunc(slices.Clone(e.Strikes), func(s Strike) bool { return s.OnlyShiftsClock() })
	return &rest
}

// WallElapsed returns the longest time that the nodes' wall clocks can have measured between two
// times, all in ns. One clock may have been behind at the start, and another ahead at the end. It is
// Never if the offset of a jump was not recorded.
func (e *Events) WallElapsed(from, to int64) int64 {
	var behind, ahead int64
	for i := range e.Strikes {
		s := &e.Strikes[i]
		if !s.Traits.Has(ShiftsClock) || s.Missed || s.From > to || s.To < from {
			continue
		}
		if s.ClockOffset == 0 {
			return Never
		}
		behind, ahead = max(behind, -s.ClockOffset), max(ahead, s.ClockOffset)
	}
	return to - from + behind + ahead
}
