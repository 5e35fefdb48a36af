package epochs_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// sampled returns a sample every 10 ns. "a1" is leader a in epoch 1, "-" has no leader, and "?" is empty.
func sampled(words string) *epochs.History {
	var samples []histories.Observation
	for i, word := range strings.Fields(words) {
		at := int64(10 * (i + 1))
		o := histories.Observation{Asked: at, Answered: at, Leader: strings.Trim(word[:1], "-?"), Leaderless: word == "-"}
		if len(word) > 1 {
			o.Epoch = new(int64(word[1] - '0'))
		}
		samples = append(samples, o)
	}
	return epochs.Of(samples, timeline.Timeline{})
}

func TestTermsAndTenures(t *testing.T) {
	for name, c := range map[string]struct{ samples, terms, steady string }{
		"one epoch":                      {"a1 ? ? a1", "a", "a"},
		"elected again":                  {"a1 ? ? a2", "aa", ""},
		"close samples without epochs":   {"a ? a a", "a", "a"},
		"distant samples without epochs": {"a ? ? a", "a", ""},
		"no leader in between":           {"a - a a", "a", ""},
		"a sample without its epoch":     {"a1 a a2 a2", "aa", ""},
		"a deposed leader responds":      {"a1 b2 a1 b2", "ab", ""},
		"the epochs started over":        {"a5 b1 b1 b1", "a", "b"},
		"before the first sample":        {"? ? a1 a1", "a", "a"},
		"before the first election":      {"? - a1 a1", "a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			h, leaders := sampled(c.samples), ""
			for _, term := range h.Terms {
				leaders += term.Leader
			}
			require.Equal(t, c.terms, leaders)
			require.Equal(t, c.steady, h.SampledTenures(20).LeaderThroughout(timeline.Between(20, 40)))
		})
	}
}
