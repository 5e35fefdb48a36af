package nats

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/server"
)

// upgrades follows the upgrade guide of 2.10, whose storage format only 2.9.22 and later can read.
func (s *system) upgrades(c target.Config) *target.Upgrades {
	var v [3]int
	_, _ = fmt.Sscanf(strings.TrimPrefix(c.Options[target.OptVersion], "v"), "%d.%d.%d", &v[0], &v[1], &v[2]) // missing: 0
	return &target.Upgrades{Version: s.reportedVersion, OneWay: server.ChangesSeries(c) && slices.Compare(v[:], []int{2, 9, 22}) < 0}
}

func (s *system) reportedVersion(ctx context.Context, n harness.NodeID) (string, error) {
	var varz struct{ Version string }
	err := s.get(ctx, n, "/varz", &varz)
	return varz.Version, err
}
