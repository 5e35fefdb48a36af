package externaltest

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/internal/testing/trials"
)

// runCanary runs a canary on a topic with a retention time of 10 s. Both before and after action, it
// waits until retention has deleted all messages written so far. It returns the result and the live
// output.
func runCanary(t *testing.T, acks string, action func(*scenarioDriver)) (*experiment.Result, string) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	d := &scenarioDriver{t: t, cluster: cluster.Start(t, cluster.Nodes(3), cluster.Topic("orders", 1), cluster.Set("preset", "vendor"),
		cluster.Set("min.insync.replicas", "2"), cluster.Set("retention.ms", "10000"), cluster.Set("segment.bytes", "16384"))}
	spec := experiment.Default()
	spec.Env, spec.Target, spec.Time, spec.Seed = experiment.EnvExternal, kafka.Name, 0, 1
	spec.Store, spec.Keep, spec.Rate, spec.Options = t.TempDir(), experiment.KeepAlways, 400, settings{"acks": acks}
	spec.Remote = experiment.Remote{Topic: "orders", Canary: true}
	spec.Remote.Seen = func(line string) { d.withLock(func() { d.outputLines = append(d.outputLines, line) }) }
	d.proxy, spec.Remote.Bootstrap = startProxy(t, d.cluster.Brokers(), proxyFaults{})
	catalog := experiment.Standard()
	catalog.Targets = append(catalog.Targets, kafka.Target())
	client, err := kgo.NewClient(kgo.SeedBrokers(d.cluster.Brokers()...), kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	defer client.Close()

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer cancel()
		d.awaitAcks(40)
		awaitRetention(t, kadm.NewClient(client))
		action(d)
		awaitRetention(t, kadm.NewClient(client))
	})
	res, err := catalog.Run(ctx, spec, hooksFor(spec))
	require.NoError(t, err)
	stored, err := catalog.Judge(t.Context(), res.Summary.Run, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, res.Summary.Exit, stored.Summary.Exit, "the stored run has the same verdict")
	return res, strings.Join(d.outputLines, "\n")
}

// awaitRetention waits until retention has removed all messages that the topic has now.
func awaitRetention(t *testing.T, admin *kadm.Client) {
	offset := func(listed kadm.ListedOffsets, _ error) int64 { return listed["orders"][0].Offset }
	var end int64
	assert.Eventually(t, func() bool {
		if end <= 0 {
			end = offset(admin.ListEndOffsets(t.Context(), "orders"))
		}
		return end > 0 && offset(admin.ListStartOffsets(t.Context(), "orders")) >= end
	}, waitTimeout, 200*time.Millisecond)
}

func incidentReports(t *testing.T, res *experiment.Result) []string {
	reports, err := filepath.Glob(filepath.Join(res.Summary.Run, "incidents", "*", "report.html"))
	require.NoError(t, err)
	return reports
}

func TestCanaryReportsLossWhileRunning(t *testing.T) {
	res, output := runCanary(t, "1", func(d *scenarioDriver) {
		d.loseUnreplicatedTail()
		d.awaitOutput("LOST: ")
	})
	require.Equal(t, judge.ExitPermitted, res.Summary.Exit, "%s\n%s", res.Why(), output)
	require.True(t, hasLostWrites(res, true))
	require.NotEmpty(t, incidentReports(t, res))
}

func TestCanaryRaisesNoAlarmWithoutALoss(t *testing.T) {
	res, output := runCanary(t, "all", (*scenarioDriver).failover)
	require.Equal(t, judge.ExitValid, res.Summary.Exit, "%s\n%s", res.Why(), output)
	require.NotRegexp(t, "LOST|DUPLICATED|ANOMALY", output)
	require.Empty(t, incidentReports(t, res))
}

func TestLossIsReportedLiveWithAndWithoutCanary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, canary := range []bool{false, true} {
			f := newFakeCluster(t, 3)
			s := f.spec()
			s.Remote.Canary = canary
			res := f.runWithAction(s, func() {
				for range 2 {
					f.truncateLogs()
					f.setMarkerAndAwait("nothing", true, "LOST: 4 acknowledged messages in partition 1, offsets ")
					f.awaitAcks(30)
				}
			})
			require.Equal(t, judge.ExitInvalid, res.Summary.Exit, res.Why())
			require.Contains(t, res.Why(), "16 lost-write")
		}
	})
}

func TestCanaryFindsALossJustBeforeItIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, action := range map[int]func(*fakeCluster){judge.ExitValid: func(*fakeCluster) {}, judge.ExitInvalid: (*fakeCluster).truncateLogs} {
			f := newFakeCluster(t, 3)
			s := f.spec()
			s.Remote.Canary, s.Time = true, 0
			res := f.runWithAction(s, func() { action(f) })
			require.Equal(t, want, res.Summary.Exit, res.Why())
			require.Contains(t, res.Summary.Reproduce, "--canary")
			require.NotContains(t, res.Summary.Reproduce, "--time")
		}
	})
}

func TestCanaryRejectsUnsupportedSettings(t *testing.T) {
	for want, change := range map[string]func(*experiment.Spec){
		"injects no faults":      func(s *experiment.Spec) { s.Nemesis = []string{"kill"} },
		"the keyed workload":     func(s *experiment.Spec) { s.Workload = "keyed" },
		"want PORT or HOST:PORT": func(s *experiment.Spec) { s.Remote.Metrics = "localhost" },
		"or 0 for no limit":      func(s *experiment.Spec) { s.Time = -time.Second },
	} {
		f := newFakeCluster(t, 1)
		s := f.spec()
		s.Remote.Canary = true
		change(&s)
		require.ErrorContains(t, f.catalog().Validate(s), want)
	}
}

// Windows keep a fault for longer than the sends that overlapped it.
func TestCanaryIsValidAfterTheSendsOfAnOutageAreRetired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		s := f.spec()
		s.Remote.Canary, s.Time, s.Rate = true, 0, 5
		res := f.runWithAction(s, func() {
			f.setMarkerAndAwait("down.n3", true, "n3 does not respond")
			f.awaitAcks(10)
			f.setMarkerAndAwait("down.n3", false, "n3 is in sync")
			time.Sleep(6 * time.Minute) // sends are kept for 5 minutes, and faults for one more window
		})
		require.Equal(t, []string{"outage n3"}, faultSummaries(res))
		require.Zero(t, res.Summary.Faults[0].Tried)
		require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
	})
}
