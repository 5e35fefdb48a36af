// Package steplearn learns from the disk traces of runs which crash episodes are worth trying.
package steplearn

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// Learner remembers the kinds of step that runs have shown. The zero value is ready for use.
type Learner struct {
	known map[disktrace.Step]bool
	tried map[string]bool // by the name of an episode
	names fileNames
	// waiting has the candidates whose file has been seen only once.
	waiting       []*candidate
	atFirstStart  map[disktrace.Step]bool // the kinds that an earlier run has shown before its load
	sawCompaction bool
}

// candidate is an episode that ends with a step which a run has shown.
type candidate struct {
	crashsteps.Episode
	path        string // the real path of the last step's first occurrence
	occurrences int
	isRepeat    bool // a simpler episode has its kind
}

func (c *candidate) kind() disktrace.Step { return c.Steps[len(c.Steps)-1] }

// cost orders the ways to reach a kind of step.
func (c *candidate) cost() int {
	return len(c.Steps)*2 + slices.Index([]crashsteps.Situation{"", crashsteps.Restart, crashsteps.Lag, crashsteps.Rejoin}, c.Situation)
}

// Learn returns the new episodes that a run suggests, the rarest step first. Each kind gets the simplest
// episode that reaches it. Further episodes for a kind come last.
func (l *Learner) Learn(run *recorded.Run) (all []crashsteps.Episode) {
	if l.known == nil {
		l.known, l.tried = make(map[disktrace.Step]bool), make(map[string]bool)
	}
	l.sawCompaction = l.sawCompaction || showsCompaction(run)
	l.names.learn(run)
	candidates := l.recurring(l.candidatesIn(run))
	slices.SortStableFunc(candidates, func(a, b *candidate) int { return a.cost() - b.cost() })
	var chosen []*candidate
	for _, c := range candidates {
		// A node that installs a snapshot or truncates its log uses familiar steps in another order, and it
		// must repeat them after a crash.
		isOtherProtocol := c.HasOneSubject() && c.kind().Op.ChangesFiles()
		if c.isRepeat = l.known[c.kind()]; !l.tried[c.Name()] && (!c.isRepeat || isOtherProtocol) {
			l.known[c.kind()], l.tried[c.Name()] = true, true
			chosen = append(chosen, c)
		}
	}
	slices.SortStableFunc(chosen, func(a, b *candidate) int { return cmp.Compare(a.occurrences, b.occurrences) })
	for _, isRepeat := range []bool{false, true} {
		for _, c := range chosen {
			if c.isRepeat == isRepeat {
				all = append(all, c.Episode)
			}
		}
	}
	for _, e := range l.firstStartsIn(run) { // last, because each needs a run of its own
		if !l.tried[e.Name()] {
			l.tried[e.Name()], all = true, append(all, e)
		}
	}
	return all
}

// NoCompaction is the warning for a pass without Learner.SawCompaction.
const NoCompaction = "snapshots and compaction were not tested, because no file was renamed or deleted under load: " +
	"lower the server's snapshot threshold or segment size, or raise --rate"

// SawCompaction reports whether a server has renamed or deleted a file under load.
func (l *Learner) SawCompaction() bool { return l.sawCompaction }

// candidatesIn returns an episode for each kind of step and each period in which it occurred, sorted by name.
func (l *Learner) candidatesIn(run *recorded.Run) (all []*candidate) {
	faults := run.Events.Struck()
	byName := make(map[string]*candidate)
	for _, disk := range disktrace.Of(run).Disks {
		for _, o := range disk.Steps {
			e, ok := precedent(faults, disk.Node, o.At)
			if duringLoad := run.LoadFrom <= o.At && o.At <= run.LoadTo; !ok || !duringLoad {
				continue
			}
			e.Steps = append(e.Steps, disktrace.Step{Op: o.Kind.Op, Path: l.names.kindOf(pathOf(o))})
			c := cmp.Or(byName[e.Name()], &candidate{Episode: e, path: pathOf(o)})
			c.occurrences++
			byName[e.Name()] = c
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}

// precedent returns the start of an episode that recreates a node's state at a time, if there is a short one.
func precedent(faults []histories.Strike, node string, at int64) (_ crashsteps.Episode, ok bool) {
	earlier := faults[:sort.Search(len(faults), func(i int) bool { return faults[i].From > at })]
	if len(earlier) == 0 {
		return crashsteps.Episode{}, true
	}
	last := &earlier[len(earlier)-1]
	first := &earlier[slices.IndexFunc(earlier, func(s histories.Strike) bool { return s.Episode == last.Episode })]
	e, err := crashsteps.Parse(last.Scenario)
	switch {
	case err != nil:
		return e, false
	case e.HasOneSubject() && (last == first || !last.Has(histories.Crashes)):
		return crashsteps.Episode{Situation: e.Situation}, slices.Contains(first.Nodes, node)
	case e.Situation == crashsteps.Load: // its only crash is a plain one
		return crashsteps.Episode{Situation: crashsteps.Restart}, true
	}
	return e, e.Situation == "" && len(e.Steps) == 1
}

// SameOptions returns the options of a run's spec, together with those that its seed chose. A later run with
// another segment size, for example, might never reach the same steps. settings are the names that are no options.
func SameOptions(given map[string]string, s *judge.Summary, settings []string) map[string]string {
	options := maps.Collect(maps.All(given))
	if s.Covered == nil {
		return options
	}
	for _, drawn := range s.Covered.Settings {
		if name, value, _ := strings.Cut(drawn, "="); !slices.Contains(settings, name) {
			options[name] = value
		}
	}
	return options
}

// OnlyMissedSteps reports whether a run is inconclusive only because none of its episodes took place. A step that
// one run has shown, such as one of a first restart, need not recur.
func OnlyMissedSteps(s *judge.Summary, gaps []judge.Reason) bool {
	hasOtherGap := slices.ContainsFunc(gaps, func(gap judge.Reason) bool { return gap != judge.ReasonNoFaultEffect })
	tookPlace := slices.ContainsFunc(s.Episodes, func(e judge.EpisodeRecord) bool { return e.TookPlace })
	return s.Exit == judge.ExitUnknown && !s.Interrupted && !hasOtherGap && !tookPlace
}

// SkippedCrash reports whether an episode ended early, because the cluster was slow to recover. Without its
// second crash, it may have missed the damage.
func SkippedCrash(run *recorded.Run, name string) bool {
	return slices.ContainsFunc(run.Events.Strikes, func(s histories.Strike) bool {
		return s.Scenario == name && s.Outcome == histories.OutcomeSkipped
	})
}
