// Package delivery checks whether every message is stored exactly once and where it belongs. It
// finds lost-write, unseen, duplicate, phantom, aborted-read and inconsistent-offsets. It also
// counts what became of every message, acknowledged or not. It does not check order or timing.
//
// The definitions are in cli/explain.yaml. They follow jepsen.tests.kafka, with one difference:
// polls that skipped a message do not decide whether it is lost or unseen. That is decided after
// the faults, when a client reads each whole partition (the final read) and the harness reads each
// replica directly (a scan).
package delivery

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Checker checks delivery. Its running time is linear in the number of messages sent and read.
//
// Result.Figures has the number of anomalies of each class, and:
//
//   - ok_sends, weak_sends, info_sends, fail_sends: the number of messages with each outcome
//   - weak_lost, info_lost: weak and indeterminate sends that are missing from the final log, which
//     violates no guarantee
type Checker struct{}

var (
	_ checker.Checker  = (*Checker)(nil)
	_ checker.Follower = (*Checker)(nil)
)

// New returns the checker.
func New() *Checker { return &Checker{} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "delivery" }

// FollowsLoss returns the classes that can be side effects of a loss: another message gets the
// offset of a lost one.
func (*Checker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.InconsistentOffsets}
}

// Check implements checker.Checker. The verdict is Unknown if no message was acknowledged, or if a
// partition with acknowledged messages has neither a complete final read nor a complete scan of its
// leader.
func (*Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	cs := &checkState{run: run, findings: finding.NewMessageSet(run), holders: make(map[int32][]string)}
	cs.countSends()
	for step := range finding.UntilCanceled(ctx, &cs.findings,
		[]func(){cs.indexReads, cs.checkPhantoms, cs.checkOffsets, cs.checkDuplicates, cs.checkLost, cs.checkUnserved, cs.countFates}) {
		step()
	}
	res := cs.findings.Result()
	res.Messages = cs.messages
	return res
}

// checkState is the state of one call of Check.
type checkState struct {
	run      *recorded.Run
	findings finding.Set
	messages checker.Messages

	// firstSeen has the first observation of each send. duplicates has all positions of the sends
	// that were read at more than one. Both are keyed by index into Run.Sends.
	firstSeen  []observation
	duplicates map[int32][]observation
	// phantoms has the values that were read from a partition before any send of them to it.
	phantoms map[phantomKey]observation
	// rejected has the rejected sends that are in a follower's log, by send index.
	rejected map[int32]observation
	// holders has, by send index, the replicas that hold a message that the final log lacks.
	holders map[int32][]string
	faults  *faultLists // nil unless a message was lost
}

// observation is a position at which a message was read. The zero value means that it was not read.
type observation struct {
	offset int64
	read   int32 // index into Run.Reads, + 1
	part   int32
}

func (s observation) samePosition(o observation) bool {
	return s.offset == o.offset && s.part == o.part
}

// phantomKey identifies a value that was read from a partition that it had not been sent to.
type phantomKey struct {
	part  int32
	value int64
}

// countSends counts the sends by their outcome.
func (cs *checkState) countSends() {
	cs.findings.SetMetric("ok_sends", float64(cs.run.Count(histories.OK)))
	cs.findings.SetMetric("weak_sends", float64(cs.run.Count(histories.Weak)))
	cs.findings.SetMetric("info_sends", float64(cs.run.Count(histories.Info)))
	cs.findings.SetMetric("fail_sends", float64(cs.run.Count(histories.Fail)))
}

// indexReads records where each message was read. Scans of all replicas count for phantoms and
// aborted reads, because no replica may hold those. A message's position is taken only from
// clients' reads, and from the scan of the leader. If the leader's log is corrupt, the longest
// readable replica stands in for it.
func (cs *checkState) indexReads() {
	cs.firstSeen, cs.duplicates = make([]observation, len(cs.run.Sends)), make(map[int32][]observation)
	cs.phantoms, cs.rejected = make(map[phantomKey]observation), make(map[int32]observation)
	standIns := make(map[int32]string)
	for _, p := range cs.run.Parts {
		standIns[p.ID] = cs.run.StandIn(p)
	}
	for i := range cs.run.Reads {
		r := &cs.run.Reads[i]
		committed := r.F != histories.Scan || r.Node == cs.run.Part(r.Part).Leader || r.Node == standIns[r.Part]
		for _, m := range r.Msgs {
			at := observation{offset: m.Offset, read: int32(i) + 1, part: r.Part}
			s := cs.run.SendOf(m.Value)
			// Fast path: most messages have already been seen at this position.
			if s >= 0 && (committed && cs.firstSeen[s].read > 0 && cs.firstSeen[s].samePosition(at) || cs.run.Late(s, r.Part)) {
				continue
			}
			if s < 0 || cs.run.Sends[s].Part != r.Part || cs.run.Sends[s].Invoke > r.Done {
				k := phantomKey{r.Part, m.Value}
				if _, ok := cs.phantoms[k]; !ok {
					cs.phantoms[k] = at
				}
			}
			if s >= 0 && cs.run.Before(cs.run.Sends[s].Part, r.Part) {
				continue // it reappeared in the recreated topic: a phantom, not a duplicate
			}
			if s >= 0 && committed {
				cs.observe(s, at)
			} else if s >= 0 && cs.run.Sends[s].Type == histories.Fail && cs.rejected[s].read == 0 {
				cs.rejected[s] = at
			}
		}
	}
}

// observe records that the send with index s was read at a position.
func (cs *checkState) observe(s int32, at observation) {
	switch first := cs.firstSeen[s]; {
	case first.read == 0:
		cs.firstSeen[s] = at
	case first.samePosition(at):
	case cs.duplicates[s] == nil:
		cs.duplicates[s] = []observation{first, at}
	case !slices.ContainsFunc(cs.duplicates[s], at.samePosition):
		cs.duplicates[s] = append(cs.duplicates[s], at)
	}
}

// readOf returns the read that made an observation.
func (cs *checkState) readOf(s observation) *recorded.Read { return &cs.run.Reads[s.read-1] }
