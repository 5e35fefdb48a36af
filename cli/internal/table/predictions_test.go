package table

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestLossIsComparedWithItsPrediction(t *testing.T) {
	lost := func(n, beforeMS, afterMS int64) Cell {
		return Cell{Service: Stops, Figures: Figures{Acked: 242, Lost: n, LostBeforeMS: beforeMS, LostAfterMS: afterMS}}
	}
	unmeasured := Cell{Reason: "fault kill had no effect"}
	for name, c := range map[string]struct {
		size  contract.Size
		cells []Cell
		want  Status
	}{
		"no loss":                         {contract.SizeNone, []Cell{lost(0, 0, 0)}, Agree},
		"any loss in any run":             {contract.SizeNone, []Cell{lost(0, 0, 0), lost(1, 0, 0)}, Differ},
		"only the leader's messages":      {contract.SizeUnreplicated, []Cell{lost(5, 10, 0)}, Agree},
		"replicated messages too":         {contract.SizeUnreplicated, []Cell{lost(177, 4700, 0)}, Differ},
		"the whole log, as predicted":     {contract.SizeWholeLog, []Cell{lost(177, 4700, 0)}, Agree},
		"within the flush interval":       {contract.SizeUnflushed, []Cell{lost(9, 10_000, 0)}, Agree},
		"beyond the flush interval":       {contract.SizeUnflushed, []Cell{lost(9, 13_000, 0)}, Differ},
		"after the recovery":              {contract.SizeUnflushed, []Cell{lost(9, 0, 5000)}, Differ},
		"no evidence":                     {contract.SizeWholeLog, []Cell{unmeasured}, Unknown},
		"evidence in the second run":      {contract.SizeNone, []Cell{unmeasured, lost(0, 0, 0)}, Agree},
		"a remedy that enlarges the loss": {contract.SizeEverything, []Cell{lost(0, 0, 0)}, Differ},
	} {
		r := prediction{risk: contract.Risk{Size: c.size, UnflushedSeconds: 10}, sizeBeforeRemedy: contract.SizeWholeLog}
		require.Equal(t, c.want, r.compare(c.cells).Status, name)
	}
}

func TestPromotionTightensPredictedLoss(t *testing.T) {
	r := prediction{risk: contract.Risk{Size: contract.SizeWholeLog, UnlessPromoted: true}, sizeBeforeRemedy: contract.SizeWholeLog}
	restarted := Cell{Service: Stops, Figures: Figures{Lost: 360}}
	promoted := Cell{Service: Stops, Figures: Figures{Promoted: true}}
	require.Equal(t, Unknown, r.compare([]Cell{restarted}).Status)
	require.Equal(t, Agree, r.compare([]Cell{restarted, promoted}).Status)
	promoted.Lost = 1
	require.Equal(t, Differ, r.compare([]Cell{restarted, promoted}).Status)
}

func referencePredictions(t *testing.T, rows string) *Predictions {
	p, err := ChoosePredictions(experiment.Standard(), Choice{Targets: []string{"reference"}, Env: experiment.EnvSim, Rows: rows})
	require.NoError(t, err)
	return p
}

func TestEqualExperimentsShareTheirRuns(t *testing.T) {
	p := referencePredictions(t, "*-leader-dies")
	base, safe := p.rows[0].spec, p.rows[1].spec
	var explicitDefault assess.RemedyChange
	explicitDefault.Set = map[string]string{"acks": "all"}
	require.Equal(t, p.experimentKey(base), p.experimentKey(explicitDefault.Apply(base)))
	require.NotEqual(t, p.experimentKey(base), p.experimentKey(safe))
}

func TestRunsRefuteAnUnderstatedPrediction(t *testing.T) {
	trials.Integration(t, "runs several simulations")
	p := referencePredictions(t, "*-default-all-lose-power*")
	understated, tooEarly := p.rows[0], p.rows[1]
	understated.risk.Size = contract.SizeUnreplicated
	tooEarly.risk.Size, tooEarly.risk.UnflushedSeconds = contract.SizeUnflushed, 60
	tooEarly.spec.Rate = 10
	p.rows = append(p.rows, understated, tooEarly)
	rows := p.Run(t.Context(), Options{Seed: 1, Store: t.TempDir()}).Rows
	for i, want := range []Status{Agree, Agree, Differ, Unknown} {
		require.Equal(t, want, rows[i].Status, "%+v", rows[i])
	}
}
