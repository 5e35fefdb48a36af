package harness

import (
	"context"
	"slices"
	"sync"
	"time"
)

// firstNemesisActorProcess is the first process number of Stage.NewActor.
const firstNemesisActorProcess = (firstExtraProcess + firstActorProcess) / 2

// IsNemesisProcess reports whether a process is a client of Stage.NewActor. Such a client chooses its
// nodes, as no application does.
func IsNemesisProcess(process int) bool {
	return firstNemesisActorProcess <= process && process < firstActorProcess
}

// allowClientOps lets a nemesis perform client ops of its own. A harness error in one of them calls
// stop, and is stored in the returned group.
func (l *loadDriver) allowClientOps(s *Stage, stop context.CancelFunc) *actorGroup {
	actors := &actorGroup{r: l.r, stop: stop, nextProcess: firstNemesisActorProcess}
	s.Workload, s.AddFinalRead = l.r.test.Workload, l.r.addedReads.add
	s.NewActor = func() *Actor {
		l.overtime.lastActivity.Store(int64(time.Since(l.start)))
		return &Actor{group: actors}
	}
	return actors
}

// addedReads holds the final reads of Stage.AddFinalRead.
type addedReads struct {
	mu    sync.Mutex // guards reads; held only to access it
	reads []FinalRead
}

func (a *addedReads) add(read FinalRead) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reads = append(a.reads, read)
}

// after returns a workload's stages of final reads, followed by a stage with the added reads, if any.
func (a *addedReads) after(stages [][]FinalRead) [][]FinalRead {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.reads) == 0 {
		return stages
	}
	return append(slices.Clip(stages), a.reads)
}
