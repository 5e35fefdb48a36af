package service

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyFirstOutputsOfOnePartitionAreOrdered(t *testing.T) {
	inputs := []*input{{offset: 0}, {offset: 1}, {offset: 2, aborted: true}, {offset: 5, partition: 1}}
	for name, c := range map[string]struct {
		outputs []int
		want    int
	}{
		"swapped":           {[]int{2, 1}, 1},
		"repeated in order": {[]int{2, 1, 2}, 1},
		"redelivered":       {[]int{1, 2, 1, 2}, 0},
		"aborted":           {[]int{3, 1, 2}, 0},
		"another partition": {[]int{4, 1, 2}, 0},
		"unknown IDs":       {[]int{9, 1, 0, 2}, 0},
	} {
		written, overtakers := newContents(), make(map[*input]*input)
		written.add(0, c.outputs)
		findOvertakers(inputsAt(inputs, written.firstOutputs[0]), overtakers)
		require.Len(t, overtakers, c.want, name)
	}
}

func TestScatteredKeyIsNoticed(t *testing.T) {
	inputs, dest := []*input{{}, {partition: 1}, {}}, &destination{contents: newContents()}
	dest.add(0, []int{1})
	dest.add(1, []int{2})
	require.False(t, dest.scatters(inputs))
	dest.add(1, []int{3})
	require.True(t, dest.scatters(inputs))
}
