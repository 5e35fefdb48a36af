package assess_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

// predictionFor returns the predicted data loss for an input of the form "TARGET KEY=VALUE..." or
// "FILE: TEXT". The keys include mode and nodes.
func predictionFor(t *testing.T, input string) *assess.Risks {
	c := systems.Catalog()
	s := c.Default()
	var files []string
	if name, text, isFile := strings.Cut(input, ": "); isFile {
		files = []string{filepath.Join(t.TempDir(), name)}
		require.NoError(t, os.WriteFile(files[0], []byte(text), 0o600))
	} else {
		s = parseSpec(c, input)
	}
	r, err := assess.Contract(c, s, files)
	require.NoError(t, err, input)
	for _, step := range remedyStepsOf(r) {
		requireTargetSetting(t, step)
	}
	return r
}

func parseSpec(c experiment.Catalog, input string) experiment.Spec {
	s := c.Default()
	words := strings.Fields(input)
	s.Target, s.Options, s.Pinned = words[0], map[string]string{}, []string{"target", "nodes"}
	for _, word := range words[1:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "mode":
			s.Mode = value
		case "nodes":
			s.Nodes, _ = strconv.Atoi(value)
		default:
			s.Options[key] = value
		}
	}
	return s
}

func TestLossSizeDependsOnMechanism(t *testing.T) {
	for input, want := range map[string]string{
		"kafka":                              "none whole-log whole-log unflushed unflushed",
		"kafka nodes=1":                      "none everything unflushed",
		"kafka acks=1 min.insync.replicas=2": "unreplicated unreplicated whole-log unreplicated unflushed",
		"reference mode=isr":                 "none none none none none",
		"reference mode=isr preset=vendor":   "none none unreplicated none unflushed",
		"rocketmq brokerRole=ASYNC_MASTER":   "none whole-log whole-log unflushed unflushed",
		"redis":                              "unflushed whole-log whole-log unflushed unflushed",
		"nats":                               "none none none unflushed-onward unflushed-onward",
		"etcd unsafe-no-fsync=true":          "none none none whole-log whole-log",
		"rabbitmq mode=stream":               "none none unreplicated none unflushed",
		"rabbitmq nodes=1":                   "none everything none",

		"redis.conf: appendonly yes":            "unflushed everything unflushed",
		"redis.conf: appendonly yes\nsave \"\"": "unflushed everything unflushed",
		"redis.conf: save 60 1":                 "since-snapshot everything since-snapshot",
		"redis.conf: save \"\"":                 "everything everything everything",
		"redis.conf: cluster-enabled yes":       "since-snapshot whole-log whole-log since-snapshot since-snapshot",
	} {
		encoded, err := json.Marshal(predictionFor(t, input))
		require.NoError(t, err)
		var decoded assess.Risks
		require.NoError(t, json.Unmarshal(encoded, &decoded))
		var got []string
		for _, r := range decoded.Risks {
			got = append(got, r.Size.String())
		}
		require.Equal(t, want, strings.Join(got, " "), input)
	}
}

func TestAllowedLossDoesNotHideLargerUncertainLoss(t *testing.T) {
	r := predictionFor(t, "kafka acks=1").Risks[1]
	require.Equal(t, "messages that the next leader lacks, and perhaps up to the whole partition", r.Loses)
	require.False(t, r.Doubtful)
}

func TestAssumptionAffectingOnlyLossSizeIsReported(t *testing.T) {
	r := predictionFor(t, "broker.conf: brokerName=shop\nbrokerRole=ASYNC_MASTER").Risks[1]
	require.Len(t, r.Assumed, 1)
	require.Equal(t, "brokers in the group", r.Assumed[0].Name)
}
