package judge

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// UntestedLines returns a line for each suggested change, with the promises that it would test. format
// describes a change, as SpecChange.Flags does. A last line has the unreached states of a queue.
func (s *Summary) UntestedLines(format func(SpecChange) string) (lines []string) {
	var changes []SpecChange
	promises := make(map[SpecChange][]string)
	for _, u := range s.Untested {
		if u.Waived {
			continue
		}
		if !slices.Contains(changes, u.Change) {
			changes = append(changes, u.Change)
		}
		promises[u.Change] = append(promises[u.Change], describePromise(u.Promise))
	}
	for _, change := range changes {
		line := "not tested: " + text.And(promises[change])
		if try := format(change); try != "" {
			line += " (try " + try + ")"
		}
		lines = append(lines, line)
	}
	if states := s.unreachedStates(); len(states) > 0 {
		lines = append(lines, "not reached: "+strings.Join(states, "; "))
	}
	return lines
}

// unreachedStates returns the states of a queue that a passing run did not reach.
func (s *Summary) unreachedStates() []string {
	if s.Exit != ExitValid && s.Exit != ExitPermitted {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.QueueStates)), func(state string) bool { return s.QueueStates[state] })
}

// UntestedNames lists the names of the untested promises, which --waive takes, including the waived ones.
func (s *Summary) UntestedNames() string {
	var names []string
	for _, u := range s.Untested {
		names = append(names, string(u.Promise))
	}
	return strings.Join(names, ", ")
}

func describePromise(p Promise) string {
	phrases := map[Promise]string{
		PromiseGroupCommit: "group commit",
		PromiseFailedSync:  "surviving a failed sync",
		PromiseWrite:       "writing before the acknowledgement",
		PromiseCrash:       "surviving a crash",
		PromiseShutdown:    "surviving a clean shutdown",
		PromiseRestart:     "restarting after a power loss",
		PromiseCommits:     "durable commits",
		PromiseFreshReads:  "fresh reads",
		PromiseSnapshots:   "recovery from a snapshot",
	}
	return cmp.Or(phrases[p], string(p))
}

// Flags returns the change as flags of `assay run`.
func (c SpecChange) Flags() string {
	var flags []string
	if c.Env != "" {
		flags = append(flags, "--env "+c.Env)
	}
	if c.Disk != "" {
		flags = append(flags, "--set disk="+c.Disk)
	}
	if c.Nemesis != "" {
		flags = append(flags, "--nemesis "+c.Nemesis)
	}
	return strings.Join(flags, " ")
}
