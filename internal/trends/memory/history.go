// Package memory remembers failures from one nightly run to the next, for `assay hunt --past` and
// for assay's own nightly run. It decides which failures are the same problem, stores the problems
// in a file, and reports them as new, ongoing or no longer seen.
//
// It runs no experiment and decides no verdict. The file may come from a shared cache, so a caller
// must take the target, its program and the environment from its own arguments.
package memory

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"
)

// Limits on the size of a history.
const (
	maxNights    = 60
	maxProblems  = 200 // those of the latest night are always kept
	maxSymptoms  = 20  // for each list of a problem
	maxPlanBytes = 64 << 10
)

// History is the content of past.json. The zero value is an empty history.
type History struct {
	Format   format     `json:"past_format"`
	Problems []*Problem `json:"problems"`
	Nights   []Night    `json:"nights"` // the oldest first
	// Lists has the list of episodes of each system.
	Lists map[string][]ListItem `json:"lists,omitempty"`
}

// Night is one nightly run or hunt, with all its shards. StartTime identifies it.
type Night struct {
	StartTime time.Time      `json:"begun"`
	Commit    string         `json:"commit"`
	Exit      int            `json:"exit"`
	Minutes   int            `json:"minutes"`       // summed over all shards
	Counts    map[string]int `json:"counts"`        // of results, by outcome
	URL       string         `json:"url,omitempty"` // of the CI run
	Dir       string         `json:"dir,omitempty"` // absolute path of the output directory

	// History.Add sets the following fields.
	Tested   map[string]Revision `json:"tested,omitempty"`   // by system
	Parts    []string            `json:"parts,omitempty"`    // the IDs of its observations
	Searches map[string]Search   `json:"searches,omitempty"` // by system
	// Unfinished has the IDs of the observations that are in progress, or whose command was killed.
	Unfinished []string `json:"unfinished,omitempty"`
}

// Revision identifies the tested code. Either field may be unknown.
type Revision struct {
	Commit  string `json:"commit,omitempty"`
	Version string `json:"version,omitempty"`
}

// Mark is a night and the revision that it tested.
type Mark struct {
	Night time.Time `json:"night"`
	Revision
}

// Problem is a failure over all nights. It has the ID, title and symptom of its first sighting.
type Problem struct {
	ID      string  `json:"id"`
	Title   string  `json:"title"`
	Symptom Symptom `json:"symptom"`
	// Aliases are the other symptoms under which it was seen.
	Aliases []Symptom `json:"aliases,omitempty"`
	// Related are the symptoms that followed its violated rule in the same incident; see MergeRelated.
	Related []Symptom `json:"related,omitempty"`
	First   Mark      `json:"first"`
	Seen    []Seen    `json:"seen"` // the oldest first; never empty
	// Migrated means that it comes from format 1, which stored no symptoms.
	Migrated bool `json:"migrated,omitempty"`

	Plan       *Plan     `json:"plan,omitempty"`
	PlanFailed time.Time `json:"plan_failed,omitzero"` // the last night on which Plan showed the failure
	Command    []string  `json:"command,omitempty"`    // assay arguments, for a problem without a plan
	Trial      Trial     `json:"trial,omitzero"`

	LastRerun   time.Time `json:"last_rerun,omitzero"`
	CleanReruns int       `json:"clean_reruns,omitempty"` // since it was last seen
	LastClean   time.Time `json:"last_clean,omitzero"`
	Skipped     string    `json:"skipped,omitempty"` // why the last rerun had no result
	Fixed       Mark      `json:"fixed,omitzero"`
	Returned    time.Time `json:"returned,omitzero"` // the night on which it recurred after a fix
}

// Seen sums up a problem's sightings in one night.
type Seen struct {
	Mark
	Count    int      `json:"count"`
	Accepted bool     `json:"accepted,omitempty"` // all of them were
	Groups   []string `json:"groups,omitempty"`
	Report   string   `json:"report,omitempty"` // relative to Dir
	Dir      string   `json:"dir,omitempty"`    // shards have different output directories
	// Unfinished has the share of Count of each observation in Night.Unfinished. Clones share it.
	Unfinished map[string]int `json:"unfinished,omitempty"`
}

// Last returns the latest night on which the problem was seen.
func (p *Problem) Last() *Seen { return &p.Seen[len(p.Seen)-1] }

// IsFixed reports whether reruns have shown a fix, and the problem was not seen since.
func (p *Problem) IsFixed() bool { return !p.Fixed.Night.IsZero() }

func (p *Problem) seenOn(night time.Time) *Seen {
	if i := slices.IndexFunc(p.Seen, func(s Seen) bool { return s.Night.Equal(night) }); i >= 0 {
		return &p.Seen[i]
	}
	return nil
}

func (h *History) find(matches func(*Problem) bool) *Problem {
	if i := slices.IndexFunc(h.Problems, matches); i >= 0 {
		return h.Problems[i]
	}
	return nil
}

func (h *History) withID(id string) *Problem {
	return h.find(func(p *Problem) bool { return p.ID == id })
}

// nightAt returns the night with a start time, or the zero Night.
func (h *History) nightAt(start time.Time) Night {
	if i := slices.IndexFunc(h.Nights, func(n Night) bool { return n.StartTime.Equal(start) }); i >= 0 {
		return h.Nights[i]
	}
	return Night{}
}

// Clone returns a copy on which Add leaves h unchanged.
func (h *History) Clone() *History { return h.Filter(func(*Problem) bool { return true }) }

// Filter is like Clone, but copies only some problems.
func (h *History) Filter(keep func(*Problem) bool) *History {
	out := &History{Nights: slices.Clone(h.Nights), Lists: h.Lists}
	for _, p := range h.Problems {
		if keep(p) {
			duplicate := *p
			duplicate.Seen = slices.Clone(p.Seen)
			out.Problems = append(out.Problems, &duplicate)
		}
	}
	return out
}

// Part returns a copy with the problems that a shard reruns. owns receives a hash of each ID.
func (h *History) Part(owns func(int) bool) *History {
	return h.Filter(func(p *Problem) bool { return owns(int(hash(p.ID) >> 1)) })
}

func hash(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s)) // it never fails
	return h.Sum32()
}

// Due returns the problems in the order in which to rerun them: fixed and accepted ones last, and
// otherwise the least recently rerun first.
func (h *History) Due() []*Problem {
	canWait := func(p *Problem) bool { return p.IsFixed() || p.Last().Accepted }
	return slices.SortedStableFunc(slices.Values(h.Problems), func(a, b *Problem) int {
		return cmp.Or(trueFirst(!canWait(a), !canWait(b)), a.LastRerun.Compare(b.LastRerun))
	})
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// prune drops the oldest nights and the excess problems, fixed ones first.
func (h *History) prune(tonight time.Time) {
	h.Nights = h.Nights[max(0, len(h.Nights)-maxNights):]
	for _, p := range h.Problems {
		p.Seen = p.Seen[max(0, len(p.Seen)-maxNights):]
	}
	byAge := slices.SortedStableFunc(slices.Values(h.Problems), func(a, b *Problem) int {
		return cmp.Or(trueFirst(a.IsFixed(), b.IsFixed()), a.Last().Night.Compare(b.Last().Night))
	})
	excess := byAge[:max(0, len(byAge)-maxProblems)]
	h.Problems = slices.DeleteFunc(h.Problems, func(p *Problem) bool {
		return slices.Contains(excess, p) && p.seenOn(tonight) == nil
	})
}
