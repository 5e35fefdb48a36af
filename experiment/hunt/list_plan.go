// Decides which configurations get which decisive episodes, and estimates how long they take.

package hunt

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/experiment"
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
)

// listTask is the part of the list for one configuration and cluster size. Its control runs first. One cluster
// then serves all its episodes, unless the cluster fails or the budget is too small.
type listTask struct {
	config  *Configuration
	nodes   int
	entries []*ListEntry
	runs    int  // with faults, so far
	isBusy  bool // a run or its rerun is in progress
	// hasWholeList marks the first task of a mode. The crash episodes follow its control.
	hasWholeList bool
	crash        *crashTask // nil unless its episodes crash at disk steps
}

// listProgress is the state of the list that is not a part of the result.
type listProgress struct {
	tasks []*listTask
	// overhead is the duration of the last control run. It shows how long a cluster takes to start, to be
	// read back and to stop.
	overhead time.Duration
	longest  time.Duration // of all runs
}

func (t *listTask) pending() []*ListEntry {
	return slices.DeleteFunc(slices.Clone(t.entries), func(e *ListEntry) bool { return e.isDone })
}

// turn orders the tasks: all controls come first, and then the tasks that have had the fewest runs.
func (t *listTask) turn() int {
	if pending := t.pending(); len(pending) > 0 && pending[0].isControl() {
		return -1
	}
	return t.runs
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
		if err := h.addEpisodes(modes[turn%uint64(len(modes))], false); err != nil {
			return err
		}
	}
	return nil
}

func (h *hunter) hasTask(matches func(*Configuration) bool) bool {
	return slices.ContainsFunc(h.list.tasks, func(t *listTask) bool { return matches(t.config) })
}

func (h *hunter) addTask(c *Configuration, nodes int) *listTask {
	t := &listTask{config: c, nodes: nodes}
	h.list.tasks = append(h.list.tasks, t)
	return t
}

func (h *hunter) addEntry(t *listTask, e nemesis.DecisiveEpisode) {
	entry := &ListEntry{
		Mode: t.config.Mode, Workload: t.config.Workload, Nodes: t.nodes, Episode: e.Name, Purpose: e.Why, Status: statusNotRun, planned: e,
	}
	if disk := h.Spec.Options["disk"]; disk == "posix" {
		entry.Disk = disk
	}
	if e.Omitted != "" {
		entry.finish(statusNotApplicable, e.Omitted)
	}
	t.entries, h.result.List.Entries = append(t.entries, entry), append(h.result.List.Entries, entry)
}

func (h *hunter) addControl(c *Configuration) *listTask {
	t := h.addTask(c, c.listSpec.Nodes)
	h.addEntry(t, nemesis.DecisiveEpisode{Name: controlName, Why: "No fault is injected."})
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
	isStandard := slices.ContainsFunc(h.catalog.Workloads, func(w experiment.Workload) bool { return w.Name == c.Workload && w.Standard })
	if wholeList || isStandard {
		if err := h.result.addPromises(c); err != nil {
			return err
		}
	}
	if !wholeList {
		length := shortListLength
		if isStandard {
			length = standardListLength
		}
		if slices.ContainsFunc(episodes, func(e nemesis.DecisiveEpisode) bool { return e.Name == nemesis.OfflineConsumer }) {
			length++
		}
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
			h.addEntry(t, e)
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
		total += e.planned.Duration + time.Duration(restartShare*float64(e.planned.Restarts)*float64(overhead))
	}
	return total
}

// nextEntries returns the entries for a task's next run: its control, or as many episodes as can run to their
// end. A control must leave time for an episode. If the list does not fit into the budget, each task gets its
// share, so that no mode or workload is left out.
func (h *hunter) nextEntries(t *listTask) []*ListEntry {
	pending := t.pending()
	if len(pending) > 0 && pending[0].isControl() {
		if h.fitsInBudget(h.estimate() + h.estimate(pending[1:min(2, len(pending))]...)) {
			return pending[:1]
		}
		return nil
	}
	if len(pending) > 0 && pending[0].planned.IsFinal && pending[0].attempts > 0 {
		pending = pending[:1] // an exemption that it caused may have left the other episodes without a verdict
	}
	if t.crash != nil {
		if !h.hasTimeForCrashes() || !h.fitsInBudget(h.estimate(pending...)) {
			return nil
		}
		return pending
	}
	share := time.Duration(float64(h.timeLeft()) * float64(h.estimate(pending...)) / float64(max(1, h.estimateRemaining(false))))
	for len(pending) > 1 && h.estimate(pending...) > share {
		pending = pending[:len(pending)-1]
	}
	if !h.fitsInBudget(h.estimate(pending...)) {
		return nil
	}
	return pending
}

// estimateRemaining returns the expected duration of the pending entries.
func (h *hunter) estimateRemaining(withCrashes bool) (total time.Duration) {
	for _, t := range h.list.tasks {
		if t.crash != nil && !withCrashes {
			continue
		}
		pending := t.pending()
		if len(pending) > 0 && pending[0].isControl() {
			total, pending = total+h.estimate(), pending[1:]
		}
		if len(pending) > 0 {
			total += h.estimate(pending...)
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
		margin := 1.2 // for first reruns, and for stopping the hunt
		if hasPendingCrashes := h.estimateRemaining(true) > h.estimateRemaining(false); hasPendingCrashes {
			margin = 1 / crashShare
		}
		l.NeededBudgetMS = int64(margin * float64(max(elapsed+h.estimateRemaining(true), h.Budget).Milliseconds()))
	}
}
