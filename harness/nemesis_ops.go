package harness

import (
	"context"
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
	s.Workload = l.r.test.Workload
	s.NewActor = func() *Actor {
		l.overtime.lastActivity.Store(int64(time.Since(l.start)))
		return &Actor{group: actors}
	}
	return actors
}
