package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
)

var firstNight = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

// night is one that began so many days later, and what was before it.
func night(day int, before past) *plan {
	return &plan{Begun: firstNight.AddDate(0, 0, day), Budget: time.Hour, Shard: 1, Shards: 1, Past: before, Ended: true}
}

// left is what a night leaves.
func (p *plan) left(done results) past {
	all := p.Past
	all.add(p, done, &sum(p, done).Tonight)
	return all
}

// A seed that failed begins the following nights until it was clean in ten of them.
func TestFailuresBeginTheNextNights(t *testing.T) {
	o, done := red()
	left := night(0, past{}).left(done)
	require.Equal(t, []failure{{Args: o.Again, Looks: "broken: isr: lost-write", Since: "2026-03-01"}}, left.Failed)
	for day := range cleanNights {
		p := night(day+1, left)
		first, ok := p.next(results{})
		require.True(t, ok)
		require.Equal(t, o.Again, first.Args)
		tonight := results{first.ID: {Item: first, Outcomes: []outcome{{Kind: series.Pass}}}}
		if day == 3 { // it was only lucky
			tonight[first.ID].Outcomes[0].Kind = series.Fail
			require.Zero(t, p.left(tonight).Failed[0].Clean)
			tonight[first.ID].Outcomes[0].Kind = series.Pass
		}
		left = p.left(tonight)
		require.Len(t, left.Nights, day+2)
	}
	require.Empty(t, left.Failed)
}

// seeds is a night with a broken contract for each seed from one on, with an anomaly of one class.
func seeds(class string, from, n int) results {
	r := result{Item: item{ID: "swarm-isr-log-00000", Stage: stageSwarm, Args: strings.Fields("run --mode isr")}}
	for i := range n {
		again := fmt.Sprintf("run --mode isr --seed %d", from+i)
		r.Outcomes = append(r.Outcomes, outcome{ID: again, Mode: "isr", Kind: series.Fail, Classes: []string{class}, Again: strings.Fields(again)})
	}
	return results{r.Item.ID: r}
}

// One bug that fails every seed does not push another one out.
func TestOneBugDoesNotFillTheMemory(t *testing.T) {
	left := night(0, past{}).left(seeds("lost-write", 1, 250))
	require.Len(t, left.Failed, mostAlike)
	left = night(1, left).left(seeds("stall", 1000, 1))
	require.Len(t, left.Failed, mostAlike+1)
	left.Failed[2].Clean = 3 // it may be mended, so a new one is worth more
	left = night(1, left).left(seeds("lost-write", 500, 2))
	require.Len(t, left.Failed, mostAlike+1)
	require.Equal(t, "run --mode isr --seed 500", strings.Join(left.Failed[mostAlike].Args, " "))
	for i := range 2 * mostKnown {
		left = night(2, left).left(seeds(fmt.Sprint("class ", i), 2000+i, 1))
	}
	require.Len(t, left.Failed, mostKnown)
	require.Equal(t, fmt.Sprint("run --mode isr --seed ", 1999+2*mostKnown), strings.Join(left.Failed[mostKnown-1].Args, " "))
}

// Who has never been tried again comes first, then who was tried the longest time ago.
func TestShortNightsTryAllFailuresInTurn(t *testing.T) {
	left := past{Failed: []failure{{Args: []string{"a"}, Tried: firstNight.AddDate(0, 0, 2)}, {Args: []string{"b"}, Tried: firstNight}, {Args: []string{"c"}}}}
	var order []string
	for it := range known(night(3, left), nil) {
		order = append(order, it.Args[0])
	}
	require.Equal(t, []string{"c", "b", "a"}, order)
}

// A night that ends after later ones takes nothing from them, however often it is added.
func TestNightsAreAddedInAnyOrder(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nights", "past.json")
	add := func(p *plan, done results) past {
		all, err := remember(file, p, done, &sum(p, done).Tonight)
		require.NoError(t, err)
		return all
	}
	early, late := night(0, past{}), night(1, past{})
	add(late, seeds("lost-write", 1, 1))
	all := add(early, seeds("stall", 2, 1))
	require.Len(t, all.Failed, 2)
	require.Equal(t, all, add(early, seeds("stall", 2, 1)))
	require.Equal(t, []time.Time{early.Begun, late.Begun}, []time.Time{all.Nights[0].Begun, all.Nights[1].Begun})

	tried := night(2, all)
	it := all.Failed[0].item()
	clean := results{it.ID: {Item: it, Outcomes: []outcome{{Kind: series.Pass}}}}
	require.Equal(t, 1, add(tried, clean).Failed[0].Clean)
	require.Equal(t, 1, add(tried, clean).Failed[0].Clean, "the same night counts once")
	require.NoError(t, os.Remove(file))
	require.Len(t, add(tried, clean).Failed, 2, "without the file the night knows what was before it")
}

// What cannot run here is neither clean nor a failure, and is said.
func TestKnownFailuresThatCannotRun(t *testing.T) {
	container := failure{Args: strings.Fields("matrix --env docker --rows VMS-01 --seeds 1 --seed 7"), Clean: 3}
	gone := failure{Args: strings.Fields("run --mode isr --set gone.option=1 --seed 7")}
	p := night(1, past{Failed: []failure{container, gone}})
	p.Lacks = map[string]string{stageDocker: "Docker is unavailable"}
	it, ok := p.next(results{})
	require.True(t, ok)
	require.Equal(t, gone.Args, it.Args)

	e := series.Output{Exit: 1, Status: "exit status 1", Stderr: "seed 7\nassay: mode isr has no option \"gone.option\"\n", Stdout: []byte(runOf(it.Args, 1).with("run", "", "error", "mode isr has no option").String())}
	done := results{it.ID: {Item: it, Outcomes: it.outcomes(&e)}}
	s := sum(p, done)
	require.Equal(t, 2, s.Exit, "nothing ran")
	require.Contains(t, s.LeftOut, "seeds that failed before: 1 of 2 parts (Docker is unavailable)")
	require.True(t, slices.ContainsFunc(s.LeftOut, func(l string) bool { return strings.Contains(l, `has no option "gone.option"`) }), s.LeftOut)
	left := p.left(done)
	require.Equal(t, []int{3, 0}, []int{left.Failed[0].Clean, left.Failed[1].Clean}, "neither was clean")
	for day := range cleanNights - 1 {
		p = night(day+2, left)
		left = p.left(done)
	}
	require.Equal(t, []failure{container}, left.Failed, "what is refused for so long will not come back")

	row := item{ID: "known", Stage: stageKnown, Args: strings.Fields("matrix --env sim --rows gone --seeds 1 --seed 7")}
	refuses := series.Output{Exit: 1, Status: "exit status 1", Stderr: "assay: no row of the matrix matches \"gone\"\n"}
	require.Equal(t, series.Skipped, row.outcomes(&refuses)[0].Kind)
	row.Stage = stageSim
	require.Equal(t, series.Error, row.outcomes(&refuses)[0].Kind, "tonight's own commands have to work")
}
