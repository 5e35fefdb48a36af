package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// kind says what a seed, a row or a command came to.
type kind string

// The kinds, the worst one last. Whatever is none of them counts as failed.
const (
	clean     kind = "clean"     // as it has to be
	skipped   kind = "skipped"   // assay cannot run it here, or not yet, and says why
	permitted kind = "permitted" // anomalies that the configuration never promised to prevent
	unknown   kind = "unknown"   // nothing can be concluded
	broken    kind = "broken"    // a contract was broken
	failed    kind = "failed"    // the harness failed: nothing is said about the broker
)

func (k kind) rank() int {
	if i := slices.Index([]kind{clean, skipped, permitted, unknown, broken}, k); i >= 0 {
		return i
	}
	return 5
}

// exit is the exit code of a night of which this is the worst.
func (k kind) exit() int {
	switch k {
	case clean, skipped, permitted:
		return 0
	case unknown:
		return 2
	case broken:
		return 3
	}
	return 1
}

// or returns the worse one of two kinds.
func (k kind) or(other kind) kind {
	if other.rank() > k.rank() {
		return other
	}
	return k
}

func (k kind) red() bool { return k.rank() >= broken.rank() }

// outcome is what became of one seed, row or mutant; or of a command that said nothing usable.
type outcome struct {
	ID      string   `json:"id"`   // unique in the night
	Name    string   `json:"name"` // for people: "seed 17", "VMS-04"
	Mode    string   `json:"mode,omitempty"`
	Kind    kind     `json:"kind"`
	Why     string   `json:"why,omitempty"`
	Classes []string `json:"classes,omitempty"` // of anomalies
	Runs    []string `json:"runs,omitempty"`    // directories that are kept, from that of the night
	Left    string   `json:"left,omitempty"`    // that of everything that its command left, if it named no run
	Again   []string `json:"again,omitempty"`   // arguments of assay that try it again

	Covered *had `json:"covered,omitempty"` // by a seed of the swarm
}

// command is what shows an outcome again.
func (o *outcome) command() string {
	if len(o.Again) == 0 {
		return ""
	}
	return "assay " + strings.Join(o.Again, " ")
}

// looks returns what an outcome has in common with others that may well have the same cause: the
// class that comes first, or the reason.
func (o *outcome) looks() string {
	return strings.Join([]string{string(o.Kind), o.Mode, append(slices.Clone(o.Classes), o.Why)[0]}, ": ")
}

func (o *outcome) like(p *outcome) bool { return o.looks() == p.looks() }

// result is what became of an item.
type result struct {
	Item     item      `json:"item"`
	Seconds  float64   `json:"seconds"`
	Log      string    `json:"log,omitempty"` // the end of what a command wrote that failed
	Outcomes []outcome `json:"outcomes"`
}

// results are those of a night, by the ids of their items.
type results map[string]result

// ids returns the items' ids in their order.
func (r results) ids() []string { return slices.Sorted(maps.Keys(r)) }

// took returns how long the items of a stage took; "": all items.
func (r results) took(stage string) time.Duration {
	var sum float64
	for _, id := range r.ids() { // in one order, for the same sum each time
		if one := r[id]; stage == "" || one.Item.Stage == stage {
			sum += one.Seconds
		}
	}
	return time.Duration(sum * float64(time.Second))
}

// mean returns how long an item of a stage takes.
func (r results) mean(s *stage) time.Duration {
	n := 0
	for _, one := range r {
		if one.Item.Stage == s.name {
			n++
		}
	}
	if n == 0 {
		return s.guess
	}
	return r.took(s.name) / time.Duration(n)
}

// red returns what a night has to tell, the worst first. A second try of something is no news.
func (r results) red() []outcome {
	return r.that(func(o *outcome) bool { return o.Kind.red() })
}

// that returns the outcomes for which want says so, the worst first.
func (r results) that(want func(*outcome) bool) []outcome {
	var all []outcome
	for _, id := range r.ids() {
		for _, o := range r[id].Outcomes {
			if r[id].Item.Stage != stageAgain && want(&o) {
				all = append(all, o)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b outcome) int {
		return cmp.Or(cmp.Compare(b.Kind.rank(), a.Kind.rank()), strings.Compare(a.ID, b.ID))
	})
	return all
}
