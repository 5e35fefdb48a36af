package etcd

import (
	"context"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/server"
)

// upgrades rolls back only patch releases. Once all members run a new minor release, the cluster
// version rises, and older members refuse to start.
func (s *system) upgrades(c target.Config) *target.Upgrades {
	return &target.Upgrades{OneWay: server.ChangesSeries(c), Version: func(ctx context.Context, n harness.NodeID) (string, error) {
		is, err := s.status(ctx, n)
		return is.Version, err
	}}
}
