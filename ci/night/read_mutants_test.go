package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
)

func TestBlackBoxFalseAlarmIsAHarnessError(t *testing.T) {
	const score = `{"results":[{"id":"MS-01","how":"battery"}],"black_box":{"violations":["run --seed 9"]}}`
	all, err := new(workItem).readMutantScore(&series.Output{Exit: 1, Stdout: []byte(score)})
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Equal(t, series.Error, all[0].Kind)
	require.Contains(t, all[0].Reason, "assay run --seed 9")
	require.True(t, all[1].Detected)
}
