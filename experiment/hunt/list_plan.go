// Decides which configurations get which decisive episodes, and estimates how long they take.

package hunt

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/internal/trends/memory"
	"github.com/assay-project/assay/nemesis"
)

const (
	// shortListLength is the number of episodes for a workload that is not the first of any mode.
	shortListLength = 2
	// standardListLength is that number for a workload of the standard test, whose episodes come first.
	standardListLength = 7
	// assumedOverhead stands for listProgress.overhead until a control run has measured it.
	assumedOverhead = 15 * time.Second
	// restartShare is the part of the overhead that the restart of a node is expected to take.
	restartShare = 0.6

	controlPurpose = "No fault is injected."
)

// listTask is the part of the list for one configuration and cluster size. Its control runs first. Its
// episodes then share as few clusters as nextBatch and the budget allow.
type listTask struct {
	config  *Configuration
	nodes   int
	entries []*ListEntry
	runs    int  // with faults, so far
	isBusy  bool // a run or its rerun is in progress
	// hasWholeList marks the first task of a mode. The crash episodes follow its control.
	hasWholeList bool
	crash        *crashTask // nil unless its episodes crash at disk steps
	// With crash, episodesRun counts the episodes of its passing runs, and spent is their duration.
	episodesRun int
	spent       time.Duration
}

// listProgress is the state of the list that is not a part of the result.
type listProgress struct {
	tasks []*listTask
	// overhead is the duration of the last control run. It shows how long a cluster takes to start, to be
	// read back and to stop.
	overhead time.Duration
	longest  time.Duration // of all runs
	// lastHadCrashes means that the run which started last has crash episodes.
	lastHadCrashes bool
}

func (t *listTask) pending() []*ListEntry {
	return slices.DeleteFunc(slices.Clone(t.entries), func(e *ListEntry) bool { return e.isDone })
}

func (t *listTask) spec(seed uint64, entries []*ListEntry) experiment.Resolved {
	s := t.config.listSpec
	s.Seed, s.Nodes, s.Nemesis = seed, t.nodes, nil
	if t.crash != nil {
		s.Options = t.crash.options
	}
	for _, e := range entries {
		s.Nemesis = append(s.Nemesis, nemesis.Swarm+"/"+e.Episode)
	}
	return s
}

// planList gives the whole list to the first workload of each mode. Each other workload gets the most important
// episodes in one mode, which depends on the seed.
func (h *hunter) planList() error {
	switch {
	case h.Past.RerunsOnly:
		h.result.List.Skipped = "only saved plans were rerun"
		return nil
	case h.Seeds > 0:
		h.result.List.Skipped = "--seeds selects random runs"
		return nil
	}
	all := h.result.Configurations
	for _, c := range all {
		if !h.hasTask(func(other *Configuration) bool { return other.Mode == c.Mode }) {
			if err := h.addEpisodes(c, true); err != nil {
				return err
			}
		}
	}
	for i, c := range all {
		hasWorkload := func(other *Configuration) bool { return other.Workload == c.Workload }
		if h.hasTask(hasWorkload) {
			continue
		}
		modes := slices.DeleteFunc(slices.Clone(all), func(other *Configuration) bool { return !hasWorkload(other) })
		turn := h.nextSeed() + uint64(i/len(modes))
		c = modes[turn%uint64(len(modes))]
		if twin := h.withSameCalls(c); twin != nil {
			why := "the " + twin.Workload + " workload makes the same client calls"
			h.addEntry(h.addTask(c, c.listSpec.Nodes), nemesis.DecisiveEpisode{Name: controlName, Why: controlPurpose, Omitted: why})
		} else if err := h.addEpisodes(c, false); err != nil {
			return err
		}
	}
	return nil
}

// withSameCalls returns a configuration in the list whose workload makes all the client calls of c's, or nil. In
// real time, only the random search then has c, unless the user has asked for its workload.
func (h *hunter) withSameCalls(c *Configuration) *Configuration {
	calls, err := c.listSpec.Functions()
	if err != nil || h.virtual || h.isStandard(c) || slices.Contains(h.Workloads, c.Workload) {
		return nil
	}
	for _, t := range h.list.tasks {
		others, _ := t.config.listSpec.Functions() // its run reports an error
		isMissing := func(call string) bool { return !slices.Contains(others, call) }
		if t.hasWholeList && t.config.Mode == c.Mode && !slices.ContainsFunc(calls, isMissing) {
			return t.config
		}
	}
	return nil
}

// isStandard reports whether the standard test uses a configuration's workload.
func (su *setup) isStandard(c *Configuration) bool {
	return slices.ContainsFunc(su.catalog.Workloads, func(w experiment.Workload) bool { return w.Name == c.Workload && w.Standard })
}

func (h *hunter) hasTask(matches func(*Configuration) bool) bool {
	return slices.ContainsFunc(h.list.tasks, func(t *listTask) bool { return matches(t.config) })
}

func (h *hunter) addTask(c *Configuration, nodes int) *listTask {
	t := &listTask{config: c, nodes: nodes}
	h.list.tasks = append(h.list.tasks, t)
	return t
}

func (h *hunter) addEntry(t *listTask, e nemesis.DecisiveEpisode) *ListEntry {
	entry := &ListEntry{
		Mode: t.config.Mode, Workload: t.config.Workload, Nodes: t.nodes, Episode: e.Name, Purpose: e.Why, Status: statusNotRun,
		planned: e, task: t,
	}
	if disk := h.Spec.Options["disk"]; disk == "posix" {
		entry.Disk = disk
	}
	switch {
	case entry.isControl():
		entry.stage = stageControl
	case slices.Contains(crashsteps.Surveys(), e.Name):
		entry.stage = stageSurvey
	default:
		entry.stage = stageRest
	}
	key, past := h.keyOf(entry), h.pastList()
	if i := slices.IndexFunc(past, func(item memory.ListItem) bool { return item.ListKey == key }); i >= 0 {
		entry.LastTried = past[i].Tried
	}
	if e.Omitted != "" {
		entry.finish(statusNotApplicable, e.Omitted)
	}
	t.entries, h.result.List.Entries = append(t.entries, entry), append(h.result.List.Entries, entry)
	return entry
}

func (h *hunter) addControl(c *Configuration) *listTask {
	t := h.addTask(c, c.listSpec.Nodes)
	h.addEntry(t, nemesis.DecisiveEpisode{Name: controlName, Why: controlPurpose})
	return t
}

// addEpisodes adds a configuration's control run and episodes.
func (h *hunter) addEpisodes(c *Configuration, wholeList bool) error {
	t, spec := h.addControl(c), c.listSpec
	t.hasWholeList, spec.Nemesis = wholeList, []string{nemesis.SwarmDecisive}
	episodes, err := spec.DecisiveEpisodes()
	if err != nil {
		return err
	}
	isStandard := wholeList || h.isStandard(c)
	if isStandard {
		if err := h.result.addPromises(c); err != nil {
			return err
		}
	}
	length := shortListLength
	if isStandard {
		length = standardListLength
	}
	if slices.ContainsFunc(episodes, func(e nemesis.DecisiveEpisode) bool { return e.Name == nemesis.OfflineConsumer }) {
		length++
	}
	if !wholeList {
		episodes = slices.DeleteFunc(episodes, func(e nemesis.DecisiveEpisode) bool { return e.Omitted != "" })
		episodes = episodes[:min(len(episodes), length)]
	}
	// With two nodes, each acknowledgement may wait for all of them, and the guarantee then covers more.
	var inPair []nemesis.DecisiveEpisode
	if wholeList && !h.isSizeStated() && spec.Nodes > 2 {
		spec.Nodes = 2
		inPair, _ = spec.DecisiveEpisodes() // the configuration may need more nodes
	}
	var pair *listTask
	for i, e := range episodes {
		if needsPair := e.Omitted != "" && i < len(inPair) && inPair[i].Omitted == ""; !needsPair {
			if entry := h.addEntry(t, e); isStandard && i < length && !h.virtual {
				entry.stage = stageStandard
			}
			continue
		}
		if pair == nil {
			pair = h.addTask(c, spec.Nodes)
		}
		h.addEntry(pair, inPair[i])
	}
	return nil
}

// estimate returns the expected duration of one run with the entries.
func (h *hunter) estimate(entries ...*ListEntry) time.Duration {
	if h.virtual {
		return h.list.longest
	}
	overhead := cmp.Or(h.list.overhead, assumedOverhead)
	total := overhead
	for _, e := range entries {
		if pace := e.task.pace(); pace > 0 {
			total += pace
			continue
		}
		total += e.planned.Duration + time.Duration(restartShare*float64(e.planned.Restarts)*float64(overhead))
	}
	return total
}

// pace returns how long an episode of a task with crash steps has taken on average, or else 0.
func (t *listTask) pace() time.Duration { return t.spent / time.Duration(max(1, t.episodesRun)) }

// trimToBudget returns as many entries of a turn as can run to their end. A control must leave time for an
// episode. If the list does not fit into the budget, each task gets its share, so that no mode or workload is left out.
func (h *hunter) trimToBudget(turn nextTurn) []*ListEntry {
	entries, share := turn.entries, h.timeLeft()
	switch {
	case entries[0].isControl():
		pending := turn.task.pending()
		if !h.fitsInBudget(h.estimate() + h.estimate(pending[1:min(2, len(pending))]...)) {
			return nil
		}
	case turn.task.crash != nil:
		if !h.hasTimeForCrashes() {
			return nil
		}
	default:
		competes := func(e *ListEntry) bool { return !e.isCrash() && (e.stage <= entries[0].stage || !h.list.hasCrashes()) }
		share = time.Duration(float64(share) * min(1, float64(h.estimate(entries...))/float64(max(1, h.estimateRemaining(competes)))))
	}
	for len(entries) > 1 && h.estimate(entries...) > share {
		entries = entries[:len(entries)-1]
	}
	if !h.fitsInBudget(h.estimate(entries...)) {
		return nil
	}
	return entries
}

// estimateRemaining returns the expected duration of the pending entries that count.
func (h *hunter) estimateRemaining(counts func(*ListEntry) bool) (total time.Duration) {
	for _, t := range h.list.tasks {
		pending := slices.DeleteFunc(t.pending(), func(e *ListEntry) bool { return !counts(e) })
		if len(pending) > 0 && pending[0].isControl() {
			total, pending = total+h.estimate(), pending[1:]
		}
		perRun := max(1, len(pending))
		if t.crash != nil {
			perRun = crashesPerRun
		}
		for batch := range slices.Chunk(pending, perRun) {
			total += h.estimate(batch...)
		}
	}
	return total
}

// updateList updates the totals of the list. The caller holds the lock.
func (h *hunter) updateList() {
	l := &h.result.List
	if h.isListDone() || l.Skipped != "" {
		return
	}
	l.Finished = !slices.ContainsFunc(l.Entries, func(e *ListEntry) bool { return !e.isDone })
	elapsed := time.Since(h.start)
	l.WallMS, l.NeededBudgetMS = elapsed.Milliseconds(), 0
	if !l.Finished {
		const margin = 1.2 // for first reruns, for crashShare, and for stopping the hunt
		remaining := h.estimateRemaining(func(*ListEntry) bool { return true })
		l.NeededBudgetMS = int64(margin * float64(max(elapsed+remaining, h.Budget).Milliseconds()))
	}
}
