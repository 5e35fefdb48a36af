// Package delivery checks whether every message is stored exactly once and where it belongs. It
// finds lost-write, unseen, duplicate, phantom, aborted-read and inconsistent-offsets, and counts
// weak acknowledgements. It does not check order or timing.
//
// The definitions are in docs/anomalies.md. They follow jepsen.tests.kafka, with one difference:
// whether a message is lost or unseen is decided by the final reads and scans after the faults, and
// not by polls that skipped it.
package delivery

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Checker checks delivery. Its time is linear in the number of messages sent and read.
//
// Figures: the number of anomalies of each class; ok_sends, weak_sends, info_sends and fail_sends,
// in messages; weak_lost and info_lost: how many of them are not in the final log. Those break no
// promise.
type Checker struct{}

var (
	_ checker.Checker  = (*Checker)(nil)
	_ checker.Follower = (*Checker)(nil)
)

// New returns the checker.
func New() *Checker { return &Checker{} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "delivery" }

// FollowsLoss implements checker.Follower: another message gets the offset of a lost one.
func (*Checker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.InconsistentOffsets}
}

// Check implements checker.Checker. The verdict is Unknown if no message was acknowledged, or if a
// partition with acknowledged messages has neither a complete final read nor a complete scan of its
// leader.
func (*Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	v, err := recorded.Sound(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	j := &judge{v: v, set: finding.OfMessages(v), holders: make(map[int32][]string)}
	j.account()
	for step := range finding.InTime(ctx, &j.set, []func(){j.reads, j.phantoms, j.offsets, j.duplicates, j.lost, j.unserved}) {
		step()
	}
	return j.set.Result()
}

// judge is one check.
type judge struct {
	v   *recorded.Run
	set finding.Set

	// seen is by index of Send; moved are the sends seen at more than one place, with all their
	// places.
	seen  []sighting
	moved map[int32][]sighting
	// strays are values read that no send of the partition had written by then.
	strays map[stray]sighting
	// refused are, by index of Send, refused messages in the log of a follower.
	refused map[int32]sighting
	// holders are, by index of Send, the replicas that hold what the truth lacks.
	holders map[int32][]string
}

// sighting is one place where a message was read. The zero sighting is none.
type sighting struct {
	offset int64
	read   int32 // index into Run.Reads, + 1
	part   int32
}

func (s sighting) same(o sighting) bool { return s.offset == o.offset && s.part == o.part }

// stray is a value read from a partition that it was not sent to.
type stray struct {
	part  int32
	value int64
}

// account counts the sends by their outcome.
func (j *judge) account() {
	j.set.Figure("ok_sends", float64(j.v.Count(histories.OK)))
	j.set.Figure("weak_sends", float64(j.v.Count(histories.Weak)))
	j.set.Figure("info_sends", float64(j.v.Count(histories.Info)))
	j.set.Figure("fail_sends", float64(j.v.Count(histories.Fail)))
}

// reads notes where every message was read. Scans of replicas count for phantoms and aborted reads,
// which no replica may hold; where a message is, only committed reads say, and the scan of the
// leader or of the node that stands in for it.
func (j *judge) reads() {
	j.seen, j.moved = make([]sighting, len(j.v.Sends)), make(map[int32][]sighting)
	j.strays, j.refused = make(map[stray]sighting), make(map[int32]sighting)
	standIns := make(map[int32]string)
	for _, p := range j.v.Parts {
		standIns[p.ID] = j.v.StandIn(p)
	}
	for i := range j.v.Reads {
		r := &j.v.Reads[i]
		committed := r.F != histories.Scan || r.Node == j.v.Part(r.Part).Leader || r.Node == standIns[r.Part]
		for _, m := range r.Msgs {
			at := sighting{offset: m.Offset, read: int32(i) + 1, part: r.Part}
			s := j.v.SendOf(m.Value)
			// Most messages were seen at their place before, and that needs no look at their sends.
			if s >= 0 && (committed && j.seen[s].read > 0 && j.seen[s].same(at) || j.v.Late(s, r.Part)) {
				continue
			}
			if s < 0 || j.v.Sends[s].Part != r.Part || j.v.Sends[s].Invoke > r.Done {
				k := stray{r.Part, m.Value}
				if _, ok := j.strays[k]; !ok {
					j.strays[k] = at
				}
			}
			if s >= 0 && j.v.Before(j.v.Sends[s].Part, r.Part) {
				continue // came back in a later life of its topic: no second copy, but one too many
			}
			if s >= 0 && committed {
				j.sight(s, at)
			} else if s >= 0 && j.v.Sends[s].Type == histories.Fail && j.refused[s].read == 0 {
				j.refused[s] = at
			}
		}
	}
}

// sight notes that the s-th send was read.
func (j *judge) sight(s int32, at sighting) {
	switch first := j.seen[s]; {
	case first.read == 0:
		j.seen[s] = at
	case first.same(at):
	case j.moved[s] == nil:
		j.moved[s] = []sighting{first, at}
	case !slices.ContainsFunc(j.moved[s], at.same):
		j.moved[s] = append(j.moved[s], at)
	}
}

// readOf returns the read of a sighting.
func (j *judge) readOf(s sighting) *recorded.Read { return &j.v.Reads[s.read-1] }
