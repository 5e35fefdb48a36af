package judge

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// UntestedPhrases returns a phrase for each suggested change, with the promises that it would test. format
// describes a change, as SpecChange.Flags does. The unreached states of a queue follow.
func (s *Summary) UntestedPhrases(format func(SpecChange) string) (phrases []string) {
	var changes []SpecChange
	promises := make(map[SpecChange][]string)
	for _, u := range s.Untested {
		if u.Waived {
			continue
		}
		if !slices.Contains(changes, u.Change) {
			changes = append(changes, u.Change)
		}
		promises[u.Change] = append(promises[u.Change], u.Promise.Description())
	}
	for _, change := range changes {
		phrase := text.And(promises[change])
		if try := format(change); try != "" {
			phrase += " (try " + try + ")"
		}
		phrases = append(phrases, phrase)
	}
	return append(phrases, s.unreachedStates()...)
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

// Description names the promise as a summary does.
func (p Promise) Description() string {
	phrases := map[Promise]string{
		PromiseGroupCommit: "group commit",
		PromiseFailedSync:  "a failed fsync",
		PromiseWrite:       "writing before the acknowledgement",
		PromiseCrash:       "crash recovery",
		PromiseShutdown:    "a clean shutdown",
		PromiseRestart:     "restarting after a power loss",
		PromiseCommits:     "durable commits",
		PromiseFreshReads:  "reads from a deposed leader",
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
