package zookeeper

import (
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
)

var env = flag.String("env", "docker", "where the nodes run: docker or linux")

func spec(options map[string]string) assaytest.Spec {
	return assaytest.Spec{Env: *env, Target: "zookeeper.yaml", Rate: 50, Options: options}
}

func TestZooKeeper(t *testing.T) {
	t.Parallel()
	s := spec(map[string]string{})
	s.Time, s.Nemesis = 30*time.Second, []string{"kill:leader", "partition:leader", "power:all"}
	assaytest.Run(t, s, assaytest.With(Catalog))
}

func TestWithoutForceSync(t *testing.T) {
	t.Parallel()
	s := spec(map[string]string{"forceSync": "no"})
	s.Time, s.Nemesis = 5*time.Second, []string{"none"}
	res := assaytest.Run(t, s, assaytest.With(Catalog), assaytest.ExpectInvalid())
	require.Equal(t, checker.EarlyAck, res.Summary.Incidents[0].Class)
}
