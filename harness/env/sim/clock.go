package sim

import (
	"time"

	"github.com/assay-project/assay/harness"
)

// clockShifter provides the clock fault for clusters whose nodes read the time from
// target.World.Now.
type clockShifter struct{ cluster *Cluster }

// ShiftClock moves a node's wall clock by offset. The returned function undoes the shift, and
// reports whether the node read the shifted time. It implements harness.ClockShifter.
func (c clockShifter) ShiftClock(n harness.NodeID, offset time.Duration) (func() bool, error) {
	m, err := c.cluster.machine(n)
	if err != nil {
		return nil, err
	}
	return m.clock.Shift(offset), nil
}
