package serverlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSkippedTruncationIsNone(t *testing.T) {
	for line, want := range map[string]bool{
		"INFO AutoSwitchHAClient - truncate dirty files to 11870":         true,
		"INFO AutoSwitchHAClient - Dispatch complete, skip truncate":      false,
		"INFO main - no need to truncate files, truncate offset is 28810": false,
		"INFO UnifiedLog - Truncating to 12 has no effect":                false,
	} {
		require.Equal(t, want, Line{Text: line}.ReportsTruncation(), line)
	}
}
