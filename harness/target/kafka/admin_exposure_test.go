package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecordsAreDeletedOnlyWhereTheResultCanBeChecked(t *testing.T) {
	for options, want := range map[string]bool{
		"":                                    true,
		"tombstones=false":                    false,
		"cleanup.policy=compact":              false,
		"transaction.protocol=auto":           false,
		"unclean.leader.election.enable=true": false,
	} {
		c := threeBrokerConfig(options)
		parsed, err := parseSettings(c)
		require.NoError(t, err)
		s := &system{settings: parsed, cfg: c}
		require.Equal(t, want, s.CanDeleteRecords(), options)
	}
}
