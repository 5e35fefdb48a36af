package contract

import (
	"math"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

// Down is a node that did not come back, with the reason that it gave.
type Down struct {
	Node   string
	Reason string
	Lags   bool // it answers, and does not catch up
}

// Excuse is what ties a permitted stall to a damaged node. The zero Excuse ties it to none.
type Excuse struct {
	Node string // that was damaged; it may stay away
	Word string // in the reason that it gives then
	// Lasts: its disk stays damaged, so that it may be up and unable to follow, whatever its reason.
	Lasts bool
	// Needed: the group cannot acknowledge without it, so that it may be silent as well.
	Needed bool
}

// excuses reports whether a stall is of the kind that e permits: that its own node is away for its
// own reason or, if no node is away, that the group is silent without it.
func (e *Excuse) excuses(down *Down) bool {
	if down == nil {
		return e.Node == "" || e.Needed
	}
	return e.Node == down.Node && (strings.Contains(down.Reason, e.Word) || down.Lags && e.Lasts)
}

// StallSpans returns the spans of the stalls that damages of a kind permit, each tied to its node:
// word is in the reason that the node gives. A node that the group needs to acknowledge may silence
// it, until somebody else was promoted. lasts: it may do so to the end of the run, or with flipped
// bits until it has another disk. Otherwise the node is back once the strike was healed.
func (f *Facts) StallSpans(is func(*Damage) bool, word string, lasts bool, needed func(*Damage) bool) []Span {
	return f.damages(is, func(d *Damage) Span {
		until := int64(math.MaxInt64)
		if !lasts || d.Harm == histories.HarmBits {
			until = f.quiet(d.Bad())
		}
		return Span{Until: until, Excuse: Excuse{Node: d.Node, Word: word, Lasts: lasts, Needed: needed(d)}}
	})
}

// LedLater reports whether a damaged node was promoted in its group after the strike.
func (f *Facts) LedLater(d *Damage) bool {
	return slices.ContainsFunc(f.Promotions, func(p Promotion) bool {
		return p.Leader == d.Node && p.Done >= d.From && (p.Group == d.Group || d.Group == AnyGroup)
	})
}
