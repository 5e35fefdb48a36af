// This file finds commits by fenced producers. A producer is fenced once a successor has
// initialized the same transactional ID with InitProducerId.

package txn

import (
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// initsByID returns the successful initializations of each transactional ID, in order of completion.
func initsByID(run *recorded.Run) map[string][]*recorded.Init {
	all := make(map[string][]*recorded.Init)
	for i := range run.Inits {
		if in := &run.Inits[i]; in.Type == histories.OK {
			all[in.By.ID] = append(all[in.By.ID], in)
		}
	}
	return all
}

// completedBy returns how many of the initializations had completed at the given history index.
func completedBy(inits []*recorded.Init, index int64) int {
	return sort.Search(len(inits), func(i int) bool { return inits[i].Done > index })
}

// initAfter returns the first initialization of an ID that was invoked after an op, or nil.
func (k *checkState) initAfter(id string, index int64) *recorded.Init {
	completedLater := k.inits[id][completedBy(k.inits[id], index):]
	return search.First(completedLater, func(in *recorded.Init) bool { return in.Invoke > index })
}

// checkFencing reports commits by fenced producers. It uses real-time order instead of epochs,
// which a faulty coordinator may reuse. A commit that overlaps the successor's initialization may
// have come first.
func (k *checkState) checkFencing() {
	type producer struct{ id, name string }
	initsByProducer := make(map[producer][]*recorded.Init)
	for id, inits := range k.inits {
		for _, in := range inits {
			p := producer{id, in.By.Name}
			initsByProducer[p] = append(initsByProducer[p], in)
		}
	}
	for _, t := range k.txns {
		if !t.committed() || len(t.Sends)+len(t.Offsets) == 0 { // clients end an empty transaction locally
			continue
		}
		inits := initsByProducer[producer{t.By.ID, t.By.Name}]
		n := completedBy(inits, t.Commit.Invoke)
		if n == 0 {
			continue
		}
		successor := k.initAfter(t.By.ID, inits[n-1].Done)
		if successor == nil || successor.Done > t.Commit.Invoke {
			continue
		}
		a := t.anomaly(checker.FencedCommit, noPart, inits[n-1].Done, successor.Invoke, successor.Done)
		if t.observed() {
			a.Witnesses = append(a.Witnesses, t.seen.read)
		}
		k.set.Addf(a, "producer %s committed %s with a request at %s, although its successor %s had fenced it at %s",
			t.By.Name, t, histories.Seconds(t.Commit.Call), successor.By.Name, histories.Seconds(successor.Return))
	}
}
