package steplearn

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func TestFirstStartIsLearnedWhereItCanBeRepeated(t *testing.T) {
	var l Learner
	firstStarts := func(run *recorded.Run) (names []string) {
		for _, e := range l.firstStartsIn(run) {
			names = append(names, e.Name())
		}
		return names
	}
	alone := runWith(t, nil, shown{4, "n1", "create=header"}, shown{5, "n1", "tear=header"}, shown{20, "n1", "sync=log"})
	require.Empty(t, firstStarts(alone), "the names have not recurred yet")
	require.Equal(t, []string{"crash@first-start@tear=header", "crash@first-start@create=header"}, firstStarts(alone))

	cluster := runWith(t, nil, shown{4, "n1", "create=header"}, shown{5, "n2", "create=header"})
	require.Equal(t, []string{"crash@first-start"}, firstStarts(cluster))

	faults := []histories.Event{{Scenario: "crash@first-start"}, {Scenario: "crash@first-start"}}
	steps := []shown{{5, "n1", "create=old"}, {110, "n1", "rename=wal.tmp"}, {120, "n2", "sync=log"}, {210, "n1", "create=lock"}}
	require.Equal(t, []string{"crash@first-start@rename=wal.tmp"}, firstStarts(runWith(t, faults, steps...)))
	require.Empty(t, firstStarts(runWith(t, faults[:1], steps...)), "the wiped node did not recover")
}
