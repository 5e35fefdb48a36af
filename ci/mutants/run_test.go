package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryMutantCanBeEvaluatedFirst(t *testing.T) {
	all, err := loadMutants(".")
	require.NoError(t, err)
	all = append(brokerMutants(all)[:2], checkerMutants(all)[0])
	require.Equal(t, []*mutant{all[2], all[0], all[1]}, evaluationOrder(all, 0))
	require.Equal(t, all, evaluationOrder(all, 1))
	require.Equal(t, []*mutant{all[1], all[2], all[0]}, evaluationOrder(all, 5))
	require.Empty(t, evaluationOrder(nil, 5))
}
