package delivery

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// patience is for how long, ns, a final read that never completes must have been asked for where
// the history does not show that the harness had given it up.
const patience = int64(20e9)

// unserved reports the acknowledged messages of partitions that never let a client read to their
// end, though the cluster was well: as unseen, unless the truth says that they are lost.
func (j *judge) unserved() {
	for _, p := range j.v.Parts {
		if p.Asked.Last == 0 || p.Truth.Known && p.Truth.Client {
			continue // nobody asked, or somebody got to the end
		}
		returned := make(map[int32]bool)
		var last *recorded.Read
		for _, i := range p.Reads {
			if r := &j.v.Reads[i]; r.F == histories.Final && !r.ReadCommitted {
				last = r
				for _, m := range r.Msgs {
					returned[j.v.SendOf(m.Value)] = true
				}
			}
		}
		if !j.refusesReaders(p, last) {
			continue
		}
		for _, s := range p.Sends {
			send := &j.v.Sends[s]
			if send.Type == histories.OK && send.Done < p.Asked.First && !returned[s] && !j.v.Lost(s) {
				j.neverServed(p, send, last)
			}
		}
	}
}

// refusesReaders reports whether the final reads of p, of which last was answered last, did not get
// to its end, though there was time and the cluster was well again. A node whose log has a flipped
// bit refuses to serve it, and one whose disk has failed may be needed for what is committed.
func (j *judge) refusesReaders(p *recorded.Part, last *recorded.Read) bool {
	if !j.v.Recovered() || j.v.Events.Interrupted() {
		return false
	}
	// The harness asks until an answer reaches the end. If it went on to the scans instead, it had
	// given up; but a read that was never answered may just have been tried once.
	givenUp := last != nil && last.Done == p.Asked.Last && j.v.Scanned != recorded.Never && j.v.Scanned > last.Done
	return (givenUp || p.Asked.To-p.Asked.From >= patience) && !j.v.Damaged(p, histories.HarmBits, histories.HarmWrites)
}

// neverServed reports one of them. last is the last final read that was answered, nil for none.
func (j *judge) neverServed(p *recorded.Part, send *recorded.Send, last *recorded.Read) {
	a := finding.About(checker.Unseen, send, p.Asked.First, p.Asked.Last)
	got := "no final read succeeded"
	if last != nil {
		got = fmt.Sprintf("the final read got no further than offset %d, although the reported high watermark was %d", last.Next(), last.HW)
	}
	a.Explanation = fmt.Sprintf("%s. The cluster had recovered, but from %s to %s %s",
		acknowledged(send), histories.Seconds(p.Asked.From), histories.Seconds(p.Asked.To), got)
	j.set.Add(a)
}
