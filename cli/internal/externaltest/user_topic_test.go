package externaltest

import (
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// unusualFeature names a feature of a batch or its first record that the user's consumers may not
// expect. It returns "" for a plain batch.
func unusualFeature(t *testing.T, raw []byte) string {
	var batch kmsg.RecordBatch
	var first kmsg.Record
	assert.NoError(t, batch.ReadFrom(raw))
	if batch.Attributes != 0 {
		return "codec"
	}
	assert.NoError(t, first.ReadFrom(batch.Records))
	switch {
	case len(first.Key) == 0 || len(first.Value) == 0:
		return "null"
	case len(first.Value) > 1024:
		return "large"
	case len(first.Headers) > 0:
		return "headers"
	}
	return ""
}

func TestUserTopicGetsOnlyPlainRecords(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	features := func(s scenario) []string {
		var mu sync.Mutex
		seen := make(map[string]bool)
		s.action = func(d *scenarioDriver) { d.awaitAcks(100) }
		s.proxy.alterBatch = func(b []byte) {
			mu.Lock()
			defer mu.Unlock()
			seen[unusualFeature(t, b)] = true
		}
		res := s.run(t)
		mu.Lock()
		defer mu.Unlock()
		for invocation := range res.Recorded().Walk() {
			if invocation.F == histories.Send && invocation.Stamp > 0 {
				seen["late"] = true
			}
		}
		delete(seen, "")
		return slices.Collect(maps.Keys(seen))
	}
	require.Empty(t, features(scenario{topic: "orders"}))
	require.Subset(t, features(scenario{}), []string{"codec", "null", "headers", "late"})
	optedIn := features(scenario{topic: "orders", options: settings{"vary": "true"}})
	require.Contains(t, optedIn, "codec")
	require.NotContains(t, optedIn, "null")
}
