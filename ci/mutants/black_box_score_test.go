package main

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

// fakeBlackBox finds a violation in the runs of fakeTool whose names end with a regular expression.
func fakeBlackBox(violations string) runChecker {
	pattern := regexp.MustCompile("/(" + violations + ")$")
	return func(_ context.Context, dir string) (*judge.Summary, error) {
		if pattern.MatchString(dir) {
			return &judge.Summary{Exit: judge.ExitInvalid}, nil
		}
		return &judge.Summary{Exit: judge.ExitValid}, nil
	}
}

func TestBlackBoxScoreNeedsNoMoreRuns(t *testing.T) {
	fake := fakeTool(t, "?/*", &mutant{ID: "a", Seed: 1}, &mutant{ID: "b", Seed: 1}, &mutant{ID: "c", Run: []string{"plan"}})
	fake.checkBlackBox = fakeBlackBox("a/swarm/1|b/swarm/2|c/plan/1")
	s, runs, err := runFake(t, fake)
	require.NoError(t, err)
	require.Equal(t, "a/swarm/1 unmodified/swarm/1 b/swarm/1 c/plan/1 unmodified/plan/1", runs)
	require.Equal(t, blackBoxScore{CaughtByStandard: 1, CaughtByTargeted: 1, Unmodified: "2 valid"}, s.BlackBox)
	var page strings.Builder
	s.writeMarkdown(&page)
	require.Contains(t, page.String(), "without event logs: 1 caught by the standard seeds (33 %), 1 by a targeted run")
	require.Contains(t, page.String(), "| b |  | battery | 1 | lost-write | missed |")
}

func TestBlackBoxSearchLeavesTheFirstScoreUnchanged(t *testing.T) {
	fake := fakeTool(t, "m/*/[245]", &mutant{ID: "m", Seed: 2})
	fake.exhaustive, fake.searchBlackBox = true, true
	fake.checkBlackBox = fakeBlackBox("m/swarm/[345]") // the event logs do not confirm seed 3
	s, runs, err := runFake(t, fake)
	require.NoError(t, err)
	require.Equal(t, "m/swarm/2 unmodified/swarm/2 m/swarm/1 m/swarm/3 m/swarm/4 unmodified/swarm/4", runs)
	require.Equal(t, blackBoxScore{CaughtByStandard: 1, SearchedSeeds: 5, Unmodified: "2 valid"}, s.BlackBox)
	r := s.Results[0]
	require.EqualValues(t, 4, r.BlackBox.Seed)
	require.EqualValues(t, 2, r.Seed)
	require.Len(t, r.StandardRuns, 1)
}

func TestBlackBoxFalseAlarmFailsAndCatchesNothing(t *testing.T) {
	fake := fakeTool(t, "m/*", &mutant{ID: "m", Seed: 1})
	fake.checkBlackBox = fakeBlackBox("swarm/1")
	s, _, err := runFake(t, fake)
	require.EqualError(t, err, "the unmodified broker is INVALID as a black box: assay run swarm --seed 1")
	require.Equal(t, 1, s.CaughtByStandard)
	require.Zero(t, s.BlackBox.CaughtByStandard)
}

func TestFailedBlackBoxCheckFailsTheCommand(t *testing.T) {
	fake := fakeTool(t, "m/*", &mutant{ID: "m", Seed: 1})
	fake.checkBlackBox = func(context.Context, string) (*judge.Summary, error) { return nil, errors.New("unreadable") }
	_, _, err := runFake(t, fake)
	require.EqualError(t, err, "m: seed 1 has no black-box verdict: unreadable")
}
