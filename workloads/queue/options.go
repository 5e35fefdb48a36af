package queue

import (
	"fmt"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	optAbandon = "abandon"
	optHold    = "hold"
	optLarge   = "large"
	// maxPercent keeps redeliveries well below a broker's delivery limit, at which it may discard a
	// message.
	maxPercent = 25
)

// Options returns the workload's --set keys.
func Options() []harness.Option {
	allowed := fmt.Sprintf("0 to %d", maxPercent)
	return []harness.Option{
		{
			Name: optAbandon, Default: "2", Allowed: allowed, Swarm: []string{"0", "2", "5", "15"},
			Doc: "percentage of deliveries that are never acknowledged, and must be delivered again",
		},
		{
			Name: optHold, Default: "1", Allowed: allowed, Swarm: []string{"0", "1", "2", "5"},
			Doc: "percentage of deliveries that are held for 2s before their acknowledgement, at most two at a time",
		},
		{
			Name: optLarge, Default: "5", Allowed: allowed, Swarm: []string{"1", "5", "5", "25"},
			Doc: "percentage of messages that have 16 to 48 KiB",
		},
	}
}

// ExternalDefaults returns the defaults that differ on an existing cluster, whose disks and limits
// belong to its users.
func ExternalDefaults() map[string]string { return map[string]string{optLarge: "0"} }

// Config is the input of FromOptions.
type Config struct {
	Options map[string]string // missing ones have their defaults
	Queue   contract.Queue    // how the queue delivers
	// KeepsRate means that the load builds and consumes a backlog no faster than its rate.
	KeepsRate bool
}

// FromOptions returns a configured workload.
func FromOptions(c Config) (*Workload, error) {
	r := partitions.OptionReader{Declared: Options(), Given: c.Options}
	w := New()
	w.abandonPercent, w.holdPercent = r.Number(optAbandon, 0, maxPercent), r.Number(optHold, 0, maxPercent)
	w.largePercent, w.queue, w.keepsRate = r.Number(optLarge, 0, maxPercent), c.Queue, c.KeepsRate
	return w, r.Err()
}
