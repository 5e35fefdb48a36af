package externaltest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// This file tests the verdicts for correct and faulty Kafka-compatible clusters.

type settings = map[string]string

// scenario is a run against one partition of three reference brokers behind a proxy.
type scenario struct {
	proxy    proxyFaults
	topic    string // "orders", or empty for a fresh topic
	options  settings
	action   func(*scenarioDriver) // runs under load
	wantExit int
	wantText string
}

// scenarioDriver controls the cluster and the proxy while a scenario runs.
type scenarioDriver struct {
	*proxy
	t           *testing.T
	cluster     *cluster.Cluster
	outputLines []string // guarded by the proxy's mutex
}

func (d *scenarioDriver) await(condition func() bool) {
	assert.Eventually(d.t, func() (ok bool) {
		d.withLock(func() { ok = condition() })
		return ok
	}, waitTimeout, 5*time.Millisecond)
}

// awaitAcks waits for n more acknowledgements.
func (d *scenarioDriver) awaitAcks(n int) {
	d.withLock(func() { n += d.acked })
	d.await(func() bool { return d.acked >= n })
}

// awaitOutput waits until the run has reported a change.
func (d *scenarioDriver) awaitOutput(change string) {
	d.await(func() bool { return strings.Contains(strings.Join(d.outputLines, "\n"), change) })
}

// failover kills the leader, and restarts it after another has taken over.
func (d *scenarioDriver) failover() {
	leader := d.cluster.Leader("orders", 0)
	d.withLock(func() { d.outputLines = nil })
	d.cluster.Kill(leader)
	d.awaitOutput(leader + " is out of sync")
	d.awaitAcks(30)
	d.cluster.Heal()
	d.awaitOutput(leader + " is in sync")
}

// loseUnreplicatedTail lets an isolated leader acknowledge messages before it fails.
func (d *scenarioDriver) loseUnreplicatedTail() {
	leader := d.cluster.Leader("orders", 0)
	d.cluster.Split(leader)
	d.awaitAcks(10)
	d.cluster.Kill(leader)
	d.awaitOutput(leader + " is out of sync")
	d.awaitAcks(30)
	d.cluster.Heal()
	d.awaitOutput(leader + " is in sync")
}

func (d *scenarioDriver) advanceLogStart() { d.withLock(func() { d.logStartOffset = 5 }) }

func (s *scenario) run(t *testing.T) *experiment.Result {
	d := &scenarioDriver{t: t, cluster: cluster.Start(t, cluster.Nodes(3), cluster.Topic("orders", 1),
		cluster.Set("preset", "vendor"), cluster.Set("min.insync.replicas", "2"))}
	spec := experiment.Default()
	spec.Env, spec.Target, spec.Time, spec.Seed = experiment.EnvExternal, kafka.Name, time.Hour, 1
	spec.Store, spec.Keep, spec.Rate, spec.Clients = t.TempDir(), experiment.KeepAlways, 200, 4
	spec.Options = settings{"partitions": "1"}
	maps.Copy(spec.Options, s.options)
	spec.Remote = experiment.Remote{Topic: s.topic, Seen: func(line string) { d.withLock(func() { d.outputLines = append(d.outputLines, line) }) }}
	d.proxy, spec.Remote.Bootstrap = startProxy(t, d.cluster.Brokers(), s.proxy)
	catalog := experiment.Standard()
	catalog.Targets = append(catalog.Targets, kafka.Target())

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer cancel()
		d.awaitAcks(40)
		if s.action != nil {
			s.action(d)
		}
		d.awaitAcks(10)
	})
	res, err := catalog.Run(ctx, spec, experiment.Hooks{})
	require.NoError(t, err)
	require.Equal(t, s.wantExit, res.Summary.Exit, res.Why())
	require.Contains(t, res.Why(), s.wantText)
	stored, err := catalog.Judge(t.Context(), res.Summary.Run, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, s.wantExit, stored.Summary.Exit, "the stored run has the same verdict")
	return res
}

func hasLostWrites(res *experiment.Result, permitted bool) bool {
	return slices.ContainsFunc(res.Summary.Anomalies, func(a judge.AnomalySummary) bool {
		return a.Class == checker.LostWrite && a.Permitted == permitted
	})
}

func TestVerdictWhenLogStartOffsetAdvances(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	short, hidden := settings{"retention.ms": "1"}, proxyFaults{hideSettings: true}
	compacted := proxyFaults{settings: settings{"retention.ms": "1", "cleanup.policy": "compact"}}
	for name, s := range map[string]scenario{
		"unlimited retention":           {wantExit: judge.ExitInvalid},
		"long retention":                {proxy: proxyFaults{settings: settings{"retention.ms": "3600000"}}, wantExit: judge.ExitInvalid},
		"short retention":               {proxy: proxyFaults{settings: short}, wantExit: judge.ExitValid},
		"small retention":               {proxy: proxyFaults{settings: settings{"retention.bytes": "100"}}, wantExit: judge.ExitValid},
		"compaction only":               {proxy: compacted, wantExit: judge.ExitInvalid},
		"unreadable retention settings": {proxy: hidden, wantExit: judge.ExitUnknown, wantText: "--set retention.ms="},
		"user-supplied retention settings": {
			proxy: hidden, options: settings{"retention.ms": "-1", "retention.bytes": "-1", "unclean.leader.election.enable": "false"},
			wantExit: judge.ExitInvalid,
		},
		"shared topic":                  {topic: "orders", wantExit: judge.ExitUnknown, wantText: "other clients of this topic"},
		"shared topic, short retention": {topic: "orders", proxy: proxyFaults{settings: short}, wantExit: judge.ExitValid},
		"after a kill with acks=1": {
			action: func(d *scenarioDriver) {
				d.failover()
				d.advanceLogStart()
			},
			options: settings{"acks": "1"}, wantExit: judge.ExitInvalid,
		},
		"retention is shortened": {
			action:   func(d *scenarioDriver) { d.withLock(func() { d.settings, d.logStartOffset = short, 5 }) },
			wantExit: judge.ExitUnknown, wantText: "retention.ms changed from -1 to 1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if s.action == nil {
				s.action = (*scenarioDriver).advanceLogStart
			}
			require.Equal(t, s.wantExit == judge.ExitInvalid, hasLostWrites(s.run(t), false))
		})
	}
}

func TestLossesAroundFailovers(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	leaderOnly := settings{"acks": "1"}
	for name, s := range map[string]scenario{
		"correct broker":           {action: (*scenarioDriver).failover, wantExit: judge.ExitValid},
		"new leader drops a write": {action: (*scenarioDriver).failover, proxy: proxyFaults{dropAtNewLeader: true}, wantExit: judge.ExitInvalid},
		"unreplicated tail":        {action: (*scenarioDriver).loseUnreplicatedTail, options: leaderOnly, wantExit: judge.ExitPermitted},
		"nothing is stored":        {action: (*scenarioDriver).failover, options: leaderOnly, proxy: proxyFaults{dropAll: true}, wantExit: judge.ExitInvalid},
		"unreplicated tail after retention": {
			action: func(d *scenarioDriver) { d.advanceLogStart(); d.loseUnreplicatedTail() }, options: leaderOnly,
			proxy: proxyFaults{settings: settings{"retention.ms": "1"}}, wantExit: judge.ExitPermitted,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.topic = "orders"
			require.Equal(t, s.wantExit != judge.ExitValid, hasLostWrites(s.run(t), s.wantExit == judge.ExitPermitted))
		})
	}
}

func TestUnreadableOffsetIsInvalid(t *testing.T) {
	trials.Integration(t, "waits until the final read gives up")
	t.Parallel()
	s := scenario{action: func(d *scenarioDriver) { d.withLock(func() { d.unreadableBelow = 1 }) }, wantExit: judge.ExitInvalid, wantText: "unseen"}
	s.run(t)
}

func TestThrottledFetchesAreValid(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	s := scenario{proxy: proxyFaults{throttledPolls: 5}, wantExit: judge.ExitValid}
	s.run(t)
}

func TestSettingsAreRecordedWithTheirSources(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	const name = "flush.messages"
	for source, c := range map[histories.Source]struct {
		scenario
		value string
	}{
		histories.SourceRead:    {scenario{proxy: proxyFaults{settings: settings{name: "7"}}}, "7"},
		histories.SourceStated:  {scenario{proxy: proxyFaults{hideSettings: true}, topic: "orders", options: settings{name: "8"}}, "8"},
		histories.SourceAssumed: {scenario{proxy: proxyFaults{hideSettings: true}}, "9223372036854775807"},
	} {
		t.Run(string(source), func(t *testing.T) {
			t.Parallel()
			dir := c.run(t).Summary.Run
			run, err := experiment.ReadRecorded(dir)
			require.NoError(t, err)
			require.Equal(t, histories.EffectiveSetting{Name: name, Value: c.value, Source: source}, run.Events.Settings[name])
			require.Contains(t, readAllFiles(t, dir), `"`+name+`": "`+c.value+`"`, "in the manifest")
		})
	}
}

func TestRemovalDoesNotHideALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, topic := range []string{"", "orders"} {
			for _, losesData := range []bool{false, true} {
				f := newFakeCluster(t, 3)
				s := f.spec()
				s.Remote.Topic = topic
				res := f.runWithAction(s, func() {
					f.withLock(func() { f.logStartOffset = 1 })
					f.awaitAcks(30)
					if losesData {
						f.truncateLogs()
					}
					f.awaitAcks(30)
				})
				require.Equal(t, losesData, hasLostWrites(res, false), res.Why())
				require.Equal(t, !losesData, res.Summary.Exit == judge.ExitUnknown, "the retention of this target is unknown")
			}
		}
	})
}

// A kill destroys no stored data, and a single replica cannot have an unclean election.
func TestSingleReplicaDataLossOnKillIsInvalid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for losesData, want := range map[bool]int{false: judge.ExitValid, true: judge.ExitInvalid} {
			f := newFakeCluster(t, 1)
			f.useKafkaGuarantee = true
			s := f.specWithFault("kill", workingHookCases, 600*time.Millisecond)
			s.Time, s.Plan.Plan.Strikes[0].Nodes = time.Hour, f.nodes
			s.Plan.Plan.Strikes[0].At = 500 * time.Millisecond
			res := f.runWithAction(s, func() {
				f.setMarkerAndAwait("nothing", true, "n1 does not respond")
				if losesData {
					f.withLock(func() { f.logs = [partitions][]int64{} })
				}
				f.setMarkerAndAwait("nothing", true, "n1 responds")
				f.awaitAcks(30)
			})
			require.Equal(t, want, res.Summary.Exit, res.Why())
			require.Equal(t, losesData, hasLostWrites(res, false))
		}
	})
}
