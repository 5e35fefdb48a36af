package contract

import (
	"math"
	"slices"

	"github.com/assay-project/assay/histories"
)

// Down is a node that did not come back.
type Down struct {
	Node   string
	Cause  histories.Cause
	Reason string // in the node's own words
	Lags   bool   // the node responds but does not catch up
}

// Excuse ties a permitted stall to a damaged node. The zero Excuse ties it to none.
type Excuse struct {
	Node  string          // the damaged node, which may stay down
	Cause histories.Cause // the allowed cause of its being down; empty for any
	// Word must be in the reason that the node gives.
	//
	// Deprecated: use Cause.
	Word string
	// Lasts: its disk stays damaged, so it may be up and unable to follow, for any cause.
	Lasts bool
	// Needed: the group cannot acknowledge without it, so the group may be silent too.
	Needed bool
}

// excuses reports whether e permits a stall. If a node is away, it must be e's node, for e's cause.
// If none is, the group must need e's node.
func (e *Excuse) excuses(down *Down) bool {
	if down == nil {
		return e.Node == "" || e.Needed
	}
	return e.Node == down.Node && (e.explains(down) || down.Lags && e.Lasts)
}

// explains reports whether a node is down for the cause that e permits.
func (e *Excuse) explains(down *Down) bool {
	if e.Cause == "" || down.Cause == "" {
		return e.explainsByWord(down)
	}
	return e.Cause == down.Cause
}

// Stalls returns a span for the outage that each damage of a kind allows. The span's Excuse is a
// copy of like with the damaged node filled in. If acknowledgements need that node, the group may
// be unavailable until another node is promoted. The span ends when the node is back after the
// heal. With like.Lasts it ends with the run or, for corruption, when the disk is replaced.
func (f *Facts) Stalls(is func(*Damage) bool, like Excuse, needed func(*Damage) bool) []Span {
	return f.damages(is, func(d *Damage) Span {
		span := Span{Until: math.MaxInt64, Excuse: like}
		if !like.Lasts || d.Harm == histories.HarmBits {
			span.Until = f.quiet(d.Bad())
		}
		span.Excuse.Node, span.Excuse.Needed = d.Node, needed(d)
		return span
	})
}

// LedLater reports whether a damaged node was promoted in its group after the fault.
func (f *Facts) LedLater(d *Damage) bool {
	return slices.ContainsFunc(f.Promotions, func(p Promotion) bool {
		return p.Leader == d.Node && p.Done >= d.From && (p.Group == d.Group || d.Group == AnyGroup)
	})
}
