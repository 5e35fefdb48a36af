package redis

import (
	"context"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/server"
)

// upgrades rolls back only patch releases: the others may have a new RDB format, which older servers reject.
func (s *system) upgrades(c target.Config) *target.Upgrades {
	return &target.Upgrades{OneWay: server.ChangesSeries(c), Version: func(ctx context.Context, n harness.NodeID) (string, error) {
		is, err := s.info(ctx, n)
		return is["redis_version"], err
	}}
}
