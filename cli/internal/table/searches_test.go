package table_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/table"
	"github.com/assay-project/assay/experiment/matrix"
	"github.com/assay-project/assay/internal/trends/stats"
	"github.com/assay-project/assay/systems"
)

func TestNightlySearchesFitTheFalseAlarmBudget(t *testing.T) {
	searches := 20 // an allowance for the tests of real systems
	// The shards run the matrix in three environments, and `make matrix` simulates it again.
	for _, env := range []string{"sim", "docker", "linux", "sim"} {
		rows, err := matrix.Rows(env)
		require.NoError(t, err)
		for _, r := range rows {
			searches += len(r.Cases)
		}
	}
	sheet, err := table.Choose(systems.Catalog(), table.Choice{Targets: []string{"kafka", "rocketmq", "reference"}, Env: "sim"})
	require.NoError(t, err)
	predictions, err := table.ChoosePredictions(systems.Catalog(), table.Choice{Targets: []string{"kafka", "nats", "redis", "rocketmq"}})
	require.NoError(t, err)
	require.LessOrEqual(t, searches+2*sheet.Len()+predictions.Len(), stats.MaxSearches)
}
