package externaltest

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/internal/testing/trials"
)

type versions = map[kmsg.Key]int16

func oldestVersions() versions {
	return versions{
		kmsg.Produce: 7, kmsg.Fetch: 6, kmsg.Metadata: 5, kmsg.ListOffsets: 2, kmsg.CreateTopics: 2, kmsg.DeleteTopics: 1,
		kmsg.ApiVersions: 1, kmsg.OffsetForLeaderEpoch: -1,
	}
}

func TestOldAPIVersionsAreSupported(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	for name, c := range map[string]struct {
		maxVersions     versions
		disabledFeature string
	}{
		"Redpanda 2024": {
			versions{kmsg.Produce: 7, kmsg.Fetch: 11, kmsg.ListOffsets: 4, kmsg.Metadata: 8, kmsg.CreateTopics: 6},
			"log truncation detection",
		},
		"oldest":        {oldestVersions(), "fetch sessions"},
		"only Produce":  {versions{kmsg.Produce: 7}, ""},
		"only Metadata": {versions{kmsg.Metadata: 8}, "topic ids"},
		"missing APIs":  {versions{kmsg.InitProducerID: -1, kmsg.DescribeConfigs: -1}, "idempotence"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scenario{proxy: proxyFaults{maxVersions: c.maxVersions}, action: func(d *scenarioDriver) { d.awaitOutput(c.disabledFeature) }, wantExit: judge.ExitValid}
			for _, warning := range s.run(t).Warnings {
				require.NotContains(t, warning, "cleanup failed")
			}
		})
	}
	t.Run("failover", func(t *testing.T) {
		t.Parallel()
		s := scenario{proxy: proxyFaults{maxVersions: oldestVersions()}, topic: "orders", action: (*scenarioDriver).failover, wantExit: judge.ExitValid}
		s.run(t)
	})
	t.Run("loss", func(t *testing.T) {
		t.Parallel()
		lossy := proxyFaults{maxVersions: oldestVersions(), dropAtNewLeader: true}
		s := scenario{proxy: lossy, topic: "orders", action: (*scenarioDriver).failover, wantExit: judge.ExitInvalid}
		require.True(t, hasLostWrites(s.run(t), false))
	})
}

func TestOlderVersionsAreRejectedBeforeTheRun(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	brokers := cluster.Start(t).Brokers()
	for want, maxVersions := range map[string]versions{
		"Produce only up to version 6 (want 7":  {kmsg.Produce: 6},
		"Fetch only up to version 5 (want 6":    {kmsg.Fetch: 5},
		"Metadata only up to version 4 (want 5": {kmsg.Metadata: 4},
		"existing topic with --topic":           {kmsg.CreateTopics: -1},
	} {
		_, addrs := startProxy(t, brokers, proxyFaults{maxVersions: maxVersions})
		_, err := external.Inspect(t.Context(), external.Config{Target: kafka.Target(), Remote: target.Remote{Bootstrap: addrs}})
		require.ErrorContains(t, err, want)
	}
}
