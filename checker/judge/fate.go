package judge

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Fate says whether a message is in the end state of its partition. Checkers and contract use the
// same end state.
type Fate struct {
	// Known: the end state is known, and the message was sent early enough to be in it.
	Known bool
	// Held: the message is in the end state.
	Held bool
	// ByClient means that the final contents come from a client's read, not from a scan of the leader.
	ByClient bool
	// Leader of the partition, as noted last; empty: none was.
	Leader string
}

// FateOf reads the fate of a message from a history.
func FateOf(h histories.Reader, part int32, value int64) Fate {
	v := recorded.Of(h)
	p := v.Part(part)
	if p == nil {
		return Fate{}
	}
	f := Fate{ByClient: p.Truth.Known && p.Truth.Client, Leader: p.Leader}
	for _, c := range p.Truth.Chains {
		v.Each(c, func(m histories.Message, _ *recorded.Read) { f.Held = f.Held || m.Value == value })
	}
	f.Known = f.Held || p.Truth.Known && !v.SentAfter(value, p)
	return f
}
