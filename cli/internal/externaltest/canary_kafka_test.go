package externaltest

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/internal/testing/trials"
)

// newKafkaCanary returns the spec of a short canary run, and a function that runs it, checks the
// exit code and returns the warnings.
func newKafkaCanary(t *testing.T, bootstrap []string) (*experiment.Spec, func(exit int) string) {
	s, catalog := experiment.Default(), experiment.Standard()
	catalog.Targets = append(catalog.Targets, kafka.Target())
	s.Env, s.Target, s.Store, s.Time, s.Seed = experiment.EnvExternal, kafka.Name, t.TempDir(), 2*time.Second, 1
	s.Remote = experiment.Remote{Bootstrap: bootstrap, Canary: true}
	return &s, func(exit int) string {
		res, err := catalog.Run(t.Context(), s, hooksFor(s))
		require.NoError(t, err)
		require.Equal(t, exit, res.Summary.Exit, res.Why())
		return strings.Join(append(res.Warnings, res.Summary.Unknown...), "\n")
	}
}

func TestCanarySurvivesOneUnknownTopicResponse(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	var stale atomic.Bool
	reportUnknownTopic := func(_ kmsg.Request, resp kmsg.Response) {
		if m, ok := resp.(*kmsg.MetadataResponse); ok && len(m.Topics) == 1 && stale.Swap(false) {
			m.Topics[0].ErrorCode, m.Topics[0].Partitions = kerr.UnknownTopicOrPartition.Code, nil
		}
	}
	_, bootstrap := startProxy(t, cluster.Start(t, cluster.Nodes(1)).Brokers(), proxyFaults{alterResponse: reportUnknownTopic})
	s, run := newKafkaCanary(t, bootstrap)
	s.Options = settings{"partitions": "1"}
	run(judge.ExitValid)
	stale.Store(true)
	s.Time = 3 * time.Second
	notes := run(judge.ExitValid)
	require.Contains(t, notes, "found, 0 lost")
	require.Contains(t, notes, "the longest outage")
}

func TestCanaryRestartsWithALeaderlessPartition(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	c := cluster.Start(t, cluster.Nodes(3))
	s, run := newKafkaCanary(t, c.Brokers())
	s.Options = settings{"replication.factor": "1"}
	run(judge.ExitValid)
	c.Kill("n2")

	s.Options, s.Time = settings{"replication.factor": "2"}, 6*time.Second
	require.Regexp(t, `[1-9]\d* found, 0 lost, \d+ not readable yet`, run(judge.ExitUnknown), "it keeps the earlier topic")

	s.Options, s.Time = settings{"replication.factor": "1"}, 2*time.Second
	s.Remote.Seen = func(line string) {
		if strings.Contains(line, "partitions: 4") { // the load begins
			c.Heal()
		}
	}
	require.NotContains(t, run(judge.ExitValid), "not readable yet")
}
