package sim

import (
	"time"

	"github.com/assay-project/assay/harness"
)

// clocks is a capability of clusters whose nodes use target.World.Now.
type clocks struct{ cluster *Cluster }

// ShiftClock implements harness.ClockShifter.
func (c clocks) ShiftClock(n harness.NodeID, offset time.Duration) (func() bool, error) {
	m, err := c.cluster.machine(n)
	if err != nil {
		return nil, err
	}
	return m.clock.Shift(offset), nil
}
