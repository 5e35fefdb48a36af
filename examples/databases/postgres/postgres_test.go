package postgres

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
	return assaytest.Spec{Env: *env, Target: "postgres.yaml", Rate: 50, Options: options}
}

func TestSynchronousStandbys(t *testing.T) {
	t.Parallel()
	s := spec(map[string]string{})
	s.Time, s.Nemesis = 30*time.Second, []string{"kill:leader", "partition:leader", "power:all"}
	assaytest.Run(t, s, assaytest.With(Catalog))
}

// With remote_write, a standby responds before it syncs. Its disk shows that without any fault.
func TestRemoteWrite(t *testing.T) {
	t.Parallel()
	s := spec(map[string]string{"synchronous_commit": "remote_write"})
	s.Time, s.Nemesis = 5*time.Second, []string{"none"}
	res := assaytest.Run(t, s, assaytest.With(Catalog), assaytest.ExpectInvalid())
	require.Equal(t, checker.EarlyAck, res.Summary.Incidents[0].Class)
}

// failOver replaces an isolated primary that clients still reach, and then wipes a standby.
func failOver(promotion string) assaytest.Option {
	return assaytest.Script(func(s *assaytest.Stage) {
		old := s.Leader()
		heal := s.Inject("partition/alone", old)
		_, _ = s.Send(old) // acknowledged only without synchronous standbys
		s.Inject(promotion)()
		heal()
		s.Await("recovered")
		s.Inject("wipe:follower")()
		s.Await("recovered")
	})
}

func TestFailoverLosesNothing(t *testing.T) {
	t.Parallel()
	assaytest.Run(t, spec(map[string]string{}), assaytest.With(Catalog), failOver("promote"))
}

func TestAsynchronousFailoverLosesWrites(t *testing.T) {
	t.Parallel()
	s := spec(map[string]string{"standbys": "", "guarantee": "leader-flushed"})
	assaytest.Run(t, s, assaytest.With(Catalog), failOver("promote:follower"), assaytest.ExpectLoss())
}
