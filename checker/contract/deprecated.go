package contract

import (
	"cmp"
	"math"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// Permission is the legacy form of an exemption: a Permit with an embedded Span.
//
// Deprecated: use Permit.
type Permission struct {
	Span
	Class  checker.Class `json:"class"`
	UpTo   Ack           `json:"up_to,omitempty"`
	Rows   string        `json:"rows"` // where the guarantee is documented
	Reason string        `json:"reason"`
}

// toPermit converts p to a Permit. The end time p.Until is kept for stalls, for lost, rolled-back
// and duplicate messages, and if p.Ends is set. Any other permit lasts until the end of the run.
func (p *Permission) toPermit() Permit {
	out := Permits(p.Class, Exemption{Reason: p.Reason, Rows: p.Rows}.String(), []Span{p.Span})[0]
	out.UpTo, out.limitsSeen = p.UpTo, p.Ends
	switch p.Class {
	case checker.LostWrite, checker.RolledBackRead, checker.Duplicate, checker.Stall:
	default:
		if !p.Ends {
			out.Until = histories.Never
		}
	}
	return out
}

// Permissions returns all exemptions in their legacy form.
//
// Deprecated: use List.
func (k Contract) Permissions() []Permission {
	var all []Permission
	for _, p := range k.permits[:len(k.permits)-len(k.legacy)] {
		span := Span{Group: p.Group, From: p.From, Until: p.Until, Ends: true, Excuse: p.Excuse}
		all = append(all, Permission{Span: span, Class: p.Class, UpTo: p.UpTo, Rows: p.Rows, Reason: p.Reason})
	}
	return append(all, k.legacy...)
}

// Gone describes a message that was lost from an offset.
//
// Deprecated: set Began and Ack of a Case. Only Sent and Ack have an effect.
type Gone struct {
	Offset int64
	Sent   int64
	By     string
	Kept   int64
	Now    int64
	Newer  int64
	Ack    Ack
	Twice  bool
	Copied int64
}

// At returns a Gone at an offset.
//
// Deprecated: offsets have no effect.
func At(offset int64) *Gone {
	return &Gone{Offset: offset, Kept: math.MaxInt64, Now: math.MaxInt64, Newer: math.MaxInt64, Copied: math.MaxInt64}
}

// Lead is the start of a leader's term.
//
// Deprecated: it has no effect.
type Lead struct {
	Node string
	From int64
}

// StallSpans is like Stalls, but matches a word in the node's error message instead of a cause.
//
// Deprecated: use Stalls.
func (f *Facts) StallSpans(match func(*Damage) bool, word string, lasts bool, needed func(*Damage) bool) []Span {
	return f.Stalls(match, Excuse{Word: word, Lasts: lasts}, needed)
}

// matchesReasonText searches the node's error message. It supports legacy guarantees, which set
// Word, and older runs, which record no causes. The words "corrupt" and "disk" stand for the causes
// of the same names.
func (e *Excuse) matchesReasonText(down *Down) bool {
	return strings.Contains(down.Reason, cmp.Or(e.Word, string(e.Cause)))
}
