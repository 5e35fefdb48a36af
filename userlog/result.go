package userlog

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
)

// Kind is what can be found about a message.
type Kind string

// Kinds, worst first.
const (
	Lost       Kind = "lost"         // acknowledged and not read, though a later message was
	Unexpected Kind = "unexpected"   // read, and never sent
	Duplicate  Kind = "duplicate"    // read more often than it was sent
	Reordered  Kind = "reordered"    // read out of the order of its producer, or of its offset
	NotReadYet Kind = "not_read_yet" // acknowledged, and no later message of its partition was read
	InDoubt    Kind = "in_doubt"     // neither acknowledged nor read
	Recovered  Kind = "recovered"    // not acknowledged, and read all the same
)

// Kinds returns all kinds, worst first.
func Kinds() []Kind { return slices.Clone(kinds[:]) }

var kinds = [...]Kind{Lost, Unexpected, Duplicate, Reordered, NotReadYet, InDoubt, Recovered}

func kindNames() (names []string) {
	for _, k := range kinds[:slices.Index(kinds[:], InDoubt)] {
		names = append(names, string(k))
	}
	return names
}

// Anomaly reports whether the kind is something that must not happen.
func (k Kind) Anomaly() bool { return slices.Index(kinds[:], k) < slices.Index(kinds[:], NotReadYet) }

// Cause is what the files show about the reason of a finding. The empty one says nothing.
type Cause string

// Causes.
const (
	ByConsumer Cause = "redelivered"       // a duplicate with the same offset
	ByProducer Cause = "stored_twice"      // a duplicate with another offset
	Skipped    Cause = "read_by_others"    // a loss of one group: another group has read it
	Earlier    Cause = "before_first_read" // a loss before the first message that was read
	TooSoon    Cause = "too_soon"          // reordered: it was read before several earlier messages
)

var causes = [...]Cause{"", ByConsumer, ByProducer, Skipped, Earlier, TooSoon}

// Bounds of a result.
const (
	MaxIDs    = 100_000 // of a List
	MaxRanges = 1000    // of each kind
	bins      = 120     // of a Timeline
)

// Result is the answer of Check, and the object of `assay check --sent --read --json`.
type Result struct {
	Verdict    string   `json:"verdict"`
	Exit       int      `json:"exit"`
	Understood string   `json:"understood"` // how the files were read, in one line
	Notes      []string `json:"notes"`

	Sent         int64 `json:"sent"`         // messages; all attempts count as one
	Acknowledged int64 `json:"acknowledged"` // of those
	Read         int64 `json:"read"`         // lines

	// A message counts once in a list, however many groups it concerns.
	Lost        List `json:"lost"`
	Duplicate   List `json:"duplicate"`
	Reordered   List `json:"reordered"`
	Unexpected  List `json:"unexpected"`
	InDoubt     List `json:"in_doubt"`
	NotReadYet  List `json:"not_read_yet"`
	Recovered   List `json:"recovered"`
	Redelivered List `json:"redelivered"`  // the duplicates with the cause ByConsumer
	StoredTwice List `json:"stored_twice"` // those with ByProducer

	Groups   []Group  `json:"groups"` // empty if the files name none
	Ranges   []Range  `json:"ranges"` // by kind, then by time
	Events   []Event  `json:"events"`
	Timeline Timeline `json:"-"`
}

// List is the messages of one kind.
type List struct {
	Count     int64    `json:"count"`
	IDs       []string `json:"ids"`                 // in the order of the files
	Truncated bool     `json:"truncated,omitempty"` // there are more than MaxIDs
	Ranges    int64    `json:"-"`                   // how many there are, also beyond MaxRanges
}

// Group is what was found for one consumer group.
type Group struct {
	Name   string         `json:"name"`
	Read   int64          `json:"read"` // lines
	Counts map[Kind]int64 `json:"counts"`
}

// Range is messages of one kind that follow each other in a partition.
type Range struct {
	Kind      Kind   `json:"kind"`
	Cause     Cause  `json:"cause,omitempty"`
	Group     string `json:"group,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition string `json:"partition,omitempty"`
	Key       string `json:"key,omitempty"` // if all have the same
	Count     int64  `json:"count"`
	First     string `json:"first"` // id
	Last      string `json:"last"`
	// Offsets are those of the first and the last message; empty: the file has none.
	Offsets []int64 `json:"offsets,omitempty"`
	// From and To are the earliest and the latest time at which they were sent, or with WhenRead at
	// which they were read. Zero: the files have no times.
	From     time.Time `json:"from,omitzero"`
	To       time.Time `json:"to,omitzero"`
	WhenRead bool      `json:"when_read,omitempty"`
	File     string    `json:"file"` // and Line: where the first one stands
	Line     int64     `json:"line"`
	Near     *Event    `json:"near,omitempty"` // the closest event within 30 s
}

// Event is an incident that the user noted.
type Event struct {
	Time time.Time `json:"time"`
	What string    `json:"what"`
}

// Timeline counts messages in equal parts of the time. Without times it divides the lines that were
// sent, and From is zero.
type Timeline struct {
	From, To time.Time
	Lines    int64
	Sent     []int64
	Found    map[Kind][]int64
}

func newResult() *Result {
	r := &Result{Notes: []string{}, Groups: []Group{}, Ranges: []Range{}, Events: []Event{}}
	r.Redelivered.IDs, r.StoredTwice.IDs = []string{}, []string{}
	r.Timeline = Timeline{Sent: make([]int64, bins), Found: make(map[Kind][]int64)}
	for _, k := range kinds {
		r.List(k).IDs, r.Timeline.Found[k] = []string{}, make([]int64, bins)
	}
	return r
}

// List returns the messages of a kind.
func (r *Result) List(k Kind) *List {
	return [...]*List{&r.Lost, &r.Unexpected, &r.Duplicate, &r.Reordered, &r.NotReadYet, &r.InDoubt, &r.Recovered}[slices.Index(kinds[:], k)]
}

// exit returns the exit code that a finding gives by itself.
func (c *check) exit(k Kind, cause Cause) int {
	allowed := slices.Contains(c.Allow, string(k)) || slices.Contains(c.Allow, string(cause))
	switch {
	case k.Anomaly() && allowed:
		return judge.ExitPermitted
	case k.Anomaly():
		return judge.ExitInvalid
	case k == NotReadYet && !allowed:
		return judge.ExitUnknown // they may be lost
	}
	return judge.ExitValid
}

// conclude gives the verdict.
func (c *check) conclude() {
	r := c.result
	if r.Read == 0 {
		r.Exit = judge.WorseExit(r.Exit, judge.ExitUnknown)
	}
	r.Verdict = judge.VerdictName(r.Exit)
	for _, g := range c.groups {
		if g.Name != "" || len(c.groups) > 1 {
			r.Groups = append(r.Groups, g.Group)
		}
	}
}
