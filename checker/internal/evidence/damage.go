package evidence

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Damage describes where a partition's log lacks acknowledged messages. It does not depend on which
// replica leads or responds at the end of a run, because that is random.
type Damage struct {
	displaced recorded.Grid[bool]     // by offset
	forms     recorded.Grid[LossForm] // by value
}

// LossForm says where in the log a message was lost.
type LossForm uint8

// Forms of a loss. Consecutive losses have the form of the first, because they come from one event.
const (
	LaterOffsets LossForm = iota // after a survivor
	LogStart                     // before any survivor
	Displaced                    // an older message has its offset
)

// String returns a name that must not change, because the IDs of hunt groups hash it.
func (f LossForm) String() string { return [...]string{"later-offsets", "log-start", "displaced"}[f] }

// Damage returns the damage to the partition's log.
func (p *Partition) Damage() *Damage { return p.damage() }

// FormOf returns the form of a lost message's loss.
func (d *Damage) FormOf(value int64) LossForm { return d.forms.Get(value) }

// IsDisplaced reports whether one message was acknowledged at an offset, while a read or scan
// returned an older one that was not acknowledged there or at a lower offset.
func (d *Damage) IsDisplaced(offset int64) bool { return d.displaced.Get(offset) }

func (p *Partition) classifyDamage() *Damage {
	d := &Damage{displaced: displacedOffsets(p.run, p.part)}
	form := LogStart
	firstSurvivorAck := int64(histories.Never) // a history index; it ends the current range of losses
	for _, i := range p.part.Sends {
		s := &p.run.Sends[i]
		switch {
		case s.Type != histories.OK:
			continue
		case p.run.InFinalLog(i):
			firstSurvivorAck = min(firstSurvivorAck, s.Done)
			continue
		case d.IsDisplaced(s.Offset):
			form, firstSurvivorAck = Displaced, histories.Never
		case firstSurvivorAck < s.Invoke:
			form = LaterOffsets
		}
		*d.forms.At(s.Value) = form
	}
	return d
}

func displacedOffsets(run *recorded.Run, part *recorded.Part) (offsets recorded.Grid[bool]) {
	var acked recorded.Grid[*recorded.Send]
	for _, i := range part.Sends {
		if s := &run.Sends[i]; s.Type == histories.OK && acked.Get(s.Offset) == nil {
			*acked.At(s.Offset) = s
		}
	}
	inspect := func(r *recorded.Read) {
		for _, m := range r.Msgs {
			expected, i := acked.Get(m.Offset), run.SendOf(m.Value)
			if expected == nil || i < 0 {
				continue
			}
			if s := &run.Sends[i]; s.Invoke < expected.Invoke && (s.Type != histories.OK || s.Offset > m.Offset) {
				*offsets.At(m.Offset) = true
			}
		}
	}
	for i := range run.Reads {
		if run.Reads[i].Part == part.ID {
			inspect(&run.Reads[i])
		}
	}
	for i := range part.Interim {
		inspect(&part.Interim[i])
	}
	return offsets
}
