package userlog

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
)

// Kind classifies a finding about a message.
type Kind string

// Kinds, worst first.
const (
	Lost       Kind = "lost"         // acknowledged and not read, though a later message was
	Unexpected Kind = "unexpected"   // read, and never sent
	Duplicate  Kind = "duplicate"    // read more often than it was sent
	Reordered  Kind = "reordered"    // read out of send order or offset order
	NotReadYet Kind = "not_read_yet" // acknowledged, and no later message of its partition was read
	InDoubt    Kind = "in_doubt"     // indeterminate: neither acknowledged nor read
	Recovered  Kind = "recovered"    // not acknowledged, but read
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

// Anomaly reports whether the kind violates a delivery guarantee.
func (k Kind) Anomaly() bool { return slices.Index(kinds[:], k) < slices.Index(kinds[:], NotReadYet) }

// Cause is the reason for a finding, as far as the logs show it. It is empty if unknown.
type Cause string

// Causes.
const (
	ByConsumer Cause = "redelivered"       // a duplicate with the same offset
	ByProducer Cause = "stored_twice"      // a duplicate with another offset
	Skipped    Cause = "read_by_others"    // lost for one group, but read by another
	Earlier    Cause = "before_first_read" // a loss before the first message that was read
	TooSoon    Cause = "too_soon"          // reordered: it was read before several earlier messages
)

var causes = [...]Cause{"", ByConsumer, ByProducer, Skipped, Earlier, TooSoon}

// Size limits of a result.
const (
	MaxIDs       = 100_000 // per List
	MaxRanges    = 1000    // per kind
	timelineBins = 120
)

// Result is the result of Check, and the output of `assay check --sent --read --json`.
type Result struct {
	judge.Outcome
	Understood string   `json:"understood"` // a one-line summary of how the files were interpreted
	Notes      []string `json:"notes"`      // advice, and assumptions; never a skipped check

	Sent         int64 `json:"sent"`         // messages; all attempts count as one
	Acknowledged int64 `json:"acknowledged"` // sent messages that were acknowledged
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
	StoredTwice List `json:"stored_twice"` // the duplicates with the cause ByProducer

	Groups   []Group  `json:"groups"` // empty if the files name none
	Ranges   []Range  `json:"ranges"` // by kind, then by time
	Events   []Event  `json:"events"`
	Timeline Timeline `json:"-"`

	lostRows uint64 // the sum of hashOfRow over the lost messages
}

// List holds the messages of one kind.
type List struct {
	Count     int64    `json:"count"`
	IDs       []string `json:"ids"`                 // in the order of the files
	Truncated bool     `json:"truncated,omitempty"` // there are more than MaxIDs
	Ranges    int64    `json:"-"`                   // the number of ranges, including those beyond MaxRanges
}

// Group holds the counts of one consumer group.
type Group struct {
	Name   string         `json:"name"`
	Read   int64          `json:"read"` // lines
	Counts map[Kind]int64 `json:"counts"`
}

// Range is a run of consecutive messages in a partition with the same kind of finding.
type Range struct {
	Kind      Kind   `json:"kind"`
	Cause     Cause  `json:"cause,omitempty"`
	Group     string `json:"group,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition string `json:"partition,omitempty"`
	Key       string `json:"key,omitempty"` // set if all messages have the same key
	Count     int64  `json:"count"`
	First     string `json:"first"` // the id of the first message
	Last      string `json:"last"`
	// Offsets are those of the first and the last message; empty: the file has none.
	Offsets []int64 `json:"offsets,omitempty"`
	// From and To are the earliest and the latest send time, or read time if WhenRead is set. They
	// are zero if the files have no timestamps.
	From     time.Time `json:"from,omitzero"`
	To       time.Time `json:"to,omitzero"`
	WhenRead bool      `json:"when_read,omitempty"`
	File     string    `json:"file"` // File and Line locate the first message
	Line     int64     `json:"line"`
	Near     *Event    `json:"near,omitempty"` // the closest event within 30 s
}

// Event is an incident that the user noted.
type Event struct {
	Time time.Time `json:"time"`
	What string    `json:"what"`
}

// Timeline is a histogram of messages over equal time intervals. If the logs have no timestamps,
// the bins are ranges of sent lines, and From is zero.
type Timeline struct {
	From, To time.Time
	Lines    int64
	Sent     []int64
	Found    map[Kind][]int64
}

func newResult() *Result {
	r := &Result{Outcome: judge.NewOutcome(), Notes: []string{}, Groups: []Group{}, Ranges: []Range{}, Events: []Event{}}
	r.Redelivered.IDs, r.StoredTwice.IDs = []string{}, []string{}
	r.Timeline = Timeline{Sent: make([]int64, timelineBins), Found: make(map[Kind][]int64)}
	for _, k := range kinds {
		r.List(k).IDs, r.Timeline.Found[k] = []string{}, make([]int64, timelineBins)
	}
	return r
}

// List returns the messages of a kind.
func (r *Result) List(k Kind) *List {
	return [...]*List{&r.Lost, &r.Unexpected, &r.Duplicate, &r.Reordered, &r.NotReadYet, &r.InDoubt, &r.Recovered}[slices.Index(kinds[:], k)]
}

// exitCode returns the exit code that a single anomaly would cause, and 0 for any other finding.
func (c *checkPass) exitCode(k Kind, cause Cause) int {
	allowed := c.allows(k) || slices.Contains(c.Allow, string(cause))
	switch {
	case k.Anomaly() && allowed:
		return judge.ExitPermitted
	case k.Anomaly():
		return judge.ExitInvalid
	}
	return judge.ExitValid
}

// addGroupCounts completes the result with its per-group counts.
func (c *checkPass) addGroupCounts() {
	r := c.result
	for _, g := range c.groups {
		if g.Name != "" || len(c.groups) > 1 {
			r.Groups = append(r.Groups, g.Group)
		}
	}
}
