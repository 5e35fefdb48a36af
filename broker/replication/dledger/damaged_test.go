package dledger

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	worlds "github.com/assay-project/assay/broker/replication/internal/world"
	"github.com/assay-project/assay/internal/trials"
)

// A node goes on without every file that can be learnt again, or that nobody counts on. For the
// others it refuses to start, and names them.
func TestDamagedFiles(t *testing.T) {
	trials.Integration(t, "long sweep")
	m := mode()
	m.Options = map[string]string{"segment.bytes": "4096"}
	refused := worlds.Damaged(t, m)
	require.Subset(t, []string{"start"}, besideLogs(refused, 1))
	require.Subset(t, []string{"identity", "proof", "runs", "start", "vote"}, besideLogs(refused, 3))
}

// besideLogs returns the files for which nodes refused to start, and which are no segments.
func besideLogs(refused []worlds.Refused, nodes int) []string {
	return slices.DeleteFunc(worlds.Refusing(refused, nodes), func(file string) bool { return strings.HasSuffix(file, ".seg") })
}

// A loss of power between any two changes of the disk loses nothing, during a start and a clean
// stop.
func TestCrashes(t *testing.T) { worlds.Crashes(t, mode()) }
