package externaltest

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// reportOnlyRetention imitates a broker without an ISR, whose dry run of CreateTopics ignores the
// request.
func reportOnlyRetention(_ kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		resp.Topics[0].Configs = []kmsg.CreateTopicsResponseTopicConfig{{Name: "retention.ms", Value: new("-1")}}
	case *kmsg.DescribeConfigsResponse:
		topic := &resp.Resources[0]
		topic.Configs = slices.DeleteFunc(topic.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Name != "retention.ms"
		})
	}
}

func TestBrokerWithMissingOrIgnoredSettings(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	s := scenario{proxy: proxyFaults{alterResponse: reportOnlyRetention}, options: settings{"retention.ms": "3600000"}}
	res := s.run(t)
	require.Contains(t, res.Summary.Settings,
		histories.EffectiveSetting{Name: "retention.ms", Value: "3600000", Source: histories.SourceRead})
	require.Empty(t, res.Summary.NotPromised)
	notes := strings.Join(res.Warnings, "\n")
	require.Contains(t, notes, "unknown which failures can lose data")
	require.NotContains(t, notes, "permission")

	s.proxy = proxyFaults{settings: settings{"retention.ms": "7200000"}}
	s.action = func(d *scenarioDriver) { d.awaitOutput("did not apply --set retention.ms=3600000") }
	require.NotEmpty(t, s.run(t).Summary.NotPromised)
}

func TestRejectedCodecsAreDropped(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	s := scenario{proxy: proxyFaults{rejectCodecs: true}, action: func(d *scenarioDriver) { d.awaitAcks(100) }}
	res, rejected := s.run(t), 0
	for _, done := range res.Recorded().Walk() {
		if done != nil && done.Code == "UNSUPPORTED_FOR_MESSAGE_FORMAT" {
			rejected++
		}
	}
	require.LessOrEqual(t, rejected, 4*4, "once per codec and client")
	require.Contains(t, strings.Join(res.Warnings, "\n"), "--set vary=false")
}
