package judge

import (
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/retention"
	"github.com/assay-project/assay/histories"
)

// permits decides for every anomaly whether it is permitted.
//
// Lost messages are judged once. With event logs, the invariants know what each disk held, and list
// the losses that are allowed (checker.Result.Losses). Without them, the contract permits losses by
// group and time, as far as their mechanisms reach.
//
// A permitted loss also permits what follows from it: other messages take the lost
// offsets, and readers see two versions of the log. For all other classes the contract decides.
type permits struct {
	run      *recorded.Run
	promise  *contract.Promise
	contract *contract.Contract
	offsets  contract.Contract               // of the log that has the offsets of consumer groups
	txnLog   contract.Contract               // of the transaction state log
	doubts   *contract.Contract              // permits too; nil unless the question is what is in doubt
	load     func(a *checker.Anomaly) string // see Rules.Permits
	losses   []checker.Loss                  // nil: the contract decides about them
	follow   []checker.Class                 // may follow from a loss, by the word of a checker
	ends     map[int32]map[int64][]int64     // see places; filled when first asked for
	refused  map[int]bool                    // groups with a replica that its leader may refuse
	reach    *reach
	lives    *txnlife.Index
	allAcks  *allAcks // nil if transactional writes have the same guarantee as the others
	loss     *loss    // of the message in question; nil for other anomalies
}

func newPermits(run *recorded.Run, promise *contract.Promise, j *Judgement) *permits {
	p := &permits{run: run, promise: promise, contract: &j.Contract, ends: make(map[int32]map[int64][]int64)}
	p.reach, p.lives = newReach(run), txnlife.New(run)
	for i, c := range j.Checkers {
		if f, ok := c.(checker.Follower); ok {
			p.follow = append(p.follow, f.FollowsLoss()...)
		}
		if losses := j.Report.Results[i].Result.Losses; losses != nil {
			p.losses = losses
		}
	}
	if p.offsets = j.Contract; promise.Offsets.Log != nil {
		p.offsets = p.contractOf(promise.Offsets.Log)
	}
	if p.txnLog = p.offsets; promise.TxnLog != nil {
		p.txnLog = p.contractOf(promise.TxnLog)
	}
	if promise.Transactional != nil && len(run.Txns) > 0 {
		k := p.contractOf(promise.Transactional)
		p.allAcks = &allAcks{k, k.Doubts()}
	}
	p.refused = p.refusals(j.Report.Anomalies())
	return p
}

// contractOf returns the exemptions that another rule of the promise gives in this run.
func (p *permits) contractOf(rule contract.Rule) contract.Contract {
	k, _ := contract.Promise{Permitted: rule, Assumed: p.promise.Assumed}.After(contract.FactsOf(p.run.Events))
	return k
}

type exemption = contract.Exemption

// ruling is the word of the contract on one anomaly.
type ruling struct {
	permitted bool
	doubtful  bool // only a doubtful permit covers it
	why       exemption
	denied    string // why a permit for its class and time does not reach it
}

// rule decides about a.
func (p *permits) rule(a *checker.Anomaly) ruling {
	if p.transactional(a) && (p.load == nil || p.load(a) == "") {
		return p.ofTransaction(a)
	}
	if a.Class == checker.PollSkip && len(a.Values) > 1 && len(a.Offsets) == len(a.Values) {
		return p.eachRecord(a)
	}
	q := *p
	if s := p.send(a); a.Class == checker.LostWrite && s != nil && s.Type == histories.OK {
		q.loss = &loss{reach: p.reach, send: p.run.SendOf(s.Value), head: a.Kind == retention.Premature}
	} else if a.Class == checker.LostWrite {
		q.loss = &loss{reach: p.reach, send: noSend}
	}
	var r ruling
	if r.permitted, r.why = q.anomaly(a); r.permitted {
		return r
	}
	if doubts := p.contract.Doubts(); len(doubts.List()) > 0 {
		q.doubts = &doubts
		r.permitted, r.why = q.anomaly(a)
		r.doubtful = r.permitted
	}
	if a.Class == checker.PollSkip && p.byCommittedRead(a) {
		return better(r, p.skippedAsAborted(a))
	}
	if p.maybeCompacted(a) {
		r = better(r, p.skippedAsAborted(a))
	}
	if r = better(r, p.deduplicated(a)); !r.permitted && q.loss != nil {
		r.denied = q.loss.denied
	}
	if onlyDoubts(r.denied) {
		return ruling{permitted: true, doubtful: true, why: exemption{Reason: r.denied}}
	}
	return r
}

// eachRecord returns the strictest ruling on any record of a. A loss that explains one record says
// nothing about its neighbours.
func (p *permits) eachRecord(a *checker.Anomaly) ruling {
	all := make([]ruling, len(a.Values))
	for i := range all {
		one := *a
		one.Values, one.Offsets = a.Values[i:i+1], a.Offsets[i:i+1]
		// The witnesses name the sends of only the first few records.
		if s := p.send(&one); s != nil && s.Type == histories.OK {
			one.Witnesses = append(slices.Clip(a.Witnesses), s.Done)
		}
		all[i] = p.rule(&one)
	}
	return stricter(all...)
}

// covers reports whether a permit covers a case, and why.
func (p *permits) covers(class checker.Class, c contract.Case) (bool, exemption) {
	if ok, why := p.contract.ExemptsIf(class, c, p.loss.within); ok || p.doubts == nil {
		return ok, why
	}
	return p.doubts.ExemptsIf(class, c, p.loss.within)
}

// anomaly reports whether a is permitted, and why.
func (p *permits) anomaly(a *checker.Anomaly) (bool, exemption) {
	if p.load != nil {
		if why := p.load(a); why != "" {
			return true, exemption{Reason: why}
		}
	}
	c, first := p.caseOf(a)
	switch {
	case a.Class == checker.Stall:
		return p.stall(a, c)
	case slices.Contains([]checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit, checker.StuckGroup}, a.Class):
		return p.ofGroup(a, c, first)
	case p.impossible(a):
		return false, exemption{}
	case a.Class == checker.LostWrite, a.Class == checker.RolledBackRead:
		c.Acked = p.ackedAt(a)
		return p.lost(a, c)
	}
	if ok, why := p.coversDirectly(a, c); ok || !p.follows(a) {
		return ok, why
	}
	c.Began = first
	if slices.ContainsFunc(a.Values, p.inDoubt) && c.Seen < math.MaxInt64-checker.Fenced {
		c.Seen += checker.Fenced // it may have been stored only after its client had gone on
	}
	if c.Seen < math.MaxInt64-p.reach.lag {
		c.Seen += p.reach.lag // a client may see the effect of a fault before the fault is detected
	}
	if ok, why := p.lost(a, c); ok {
		return true, p.following(why)
	}
	return false, exemption{}
}

// inDoubt reports whether the sender of a message never learnt what became of it.
func (p *permits) inDoubt(value int64) bool {
	s := p.run.SendOf(value)
	return s >= 0 && p.run.Sends[s].Type == histories.Info
}

// following returns the exemption of an anomaly that follows from an exempted loss.
func (p *permits) following(loss exemption) exemption {
	prefix := "a consequence of an allowed loss: "
	if p.doubts != nil {
		prefix = "a consequence of a loss: "
	}
	loss.Reason = prefix + loss.Reason
	return loss
}

// caseOf returns what the contract has to know of a, and the time of the first op that a names. An
// anomaly without witnesses may have been seen at any time.
func (p *permits) caseOf(a *checker.Anomaly) (c contract.Case, first int64) {
	c, first = contract.Case{Group: p.group(a.Part), Seen: -1}, math.MaxInt64
	for _, w := range a.Witnesses {
		if op := p.run.Op(w); op != nil && (op.Process != histories.NemesisProcess || op.F == histories.Note) {
			c.Seen, first = max(c.Seen, op.Time), min(first, op.Time)
		}
	}
	if c.Began = c.Seen; c.Seen < 0 {
		c.Began, c.Seen, first = 0, math.MaxInt64, 0
	}
	for _, value := range a.Values {
		if p.written(a, value) == nil { // or else first has its time already
			first = min(first, p.run.SentAt(value))
		}
	}
	switch s := p.send(a); a.Class {
	case checker.LostWrite, checker.RolledBackRead:
		if c.Began = first; s != nil && s.Type == histories.OK {
			c.Ack = contract.AckOf(s.Acks)
		} else if len(a.Values) > 0 && a.Class == checker.LostWrite && p.written(a, a.Values[0]) != nil {
			c.Ack = contract.AckFull
		}
	case checker.Duplicate:
		if c.Began = first; s != nil && len(p.places(a.Part, s.Value)) > 1 {
			c.Ack = contract.AckFull // both copies stayed, so the loss of an early one is no reason
		}
	}
	return c, first
}

// written returns the invocation of an enqueue, put or cas of a value, if it is a witness of a.
func (p *permits) written(a *checker.Anomaly, value int64) *histories.Op {
	for _, w := range a.Witnesses {
		op := p.run.Op(w)
		if op != nil && op.Type == histories.Invoke && op.Value == value && isWrite(op) {
			return op
		}
	}
	return nil
}

// isWrite reports whether an op writes to a queue, a register or a compacted topic.
func isWrite(op *histories.Op) bool {
	return op.F == histories.Enqueue || op.F == histories.Put || op.F == histories.CAS || op.F == histories.Tombstone
}

// ackedAt returns when the write that a is about was acknowledged, or 0.
func (p *permits) ackedAt(a *checker.Anomaly) int64 {
	if s := p.send(a); s != nil && s.Type == histories.OK {
		return s.Return
	}
	for _, w := range a.Witnesses {
		if op := p.run.Op(w); op != nil && op.Type == histories.OK && isWrite(op) && slices.Contains(a.Values, op.Value) {
			return op.Time
		}
	}
	return 0
}

// group returns the replication group of a partition.
func (p *permits) group(part int32) int {
	if part < 0 {
		return contract.AnyGroup
	}
	return histories.GroupOf(part, p.promise.Groups)
}

// send returns the send of the first message that a names; nil for none.
func (p *permits) send(a *checker.Anomaly) *recorded.Send {
	if len(a.Values) == 0 || p.run.SendOf(a.Values[0]) < 0 {
		return nil
	}
	return &p.run.Sends[p.run.SendOf(a.Values[0])]
}

// lost reports whether a permitted loss explains a, and why that loss is permitted.
func (p *permits) lost(a *checker.Anomaly, c contract.Case) (bool, exemption) {
	if s := p.send(a); p.allAcks != nil && a.Class == checker.LostWrite && s != nil && s.Txn != 0 {
		return p.lostDespiteAllAcks(a, c)
	}
	if p.losses == nil {
		ok, why := p.covers(checker.LostWrite, c)
		if !ok && a.Class != checker.LostWrite && c.Ack == contract.AckNone {
			return p.covers(checker.RolledBackRead, c) // of messages that nobody promised to keep
		}
		return ok, why
	}
	for i := range p.losses {
		if l := &p.losses[i]; c.Seen >= max(l.From, l.At) && p.explains(l, a, c.Ack) {
			return true, exemptionOf(l)
		}
	}
	if p.doubts != nil {
		return p.doubts.Exempts(checker.LostWrite, c)
	}
	return false, exemption{}
}

// explains reports whether a is about the messages of a loss, or about their offsets.
func (p *permits) explains(l *checker.Loss, a *checker.Anomaly, ack contract.Ack) bool {
	elsewhere := l.Offsets || l.Transactions || a.Part >= 0 && (p.group(a.Part) != l.Group || l.Parts != nil && !slices.Contains(l.Parts, a.Part))
	if elsewhere || ack == contract.AckFull && !l.Full {
		return false
	}
	offsets, slack := a.Offsets, int64(1) // the end of a log is the offset after its last message
	switch s := p.send(a); {
	case s != nil && (a.Class == checker.LostWrite || a.Class == checker.RolledBackRead):
		if slack = 0; s.Call > l.Until || s.Type == histories.OK && s.Return < l.From {
			return false // it was not stored with them
		}
	case a.Class == checker.ReplicaDivergence && len(offsets) > 0:
		offsets = []int64{slices.Min(offsets)} // what comes after the first difference says nothing
	}
	return len(offsets) == 0 || slices.Min(offsets) <= l.Last+slack && slices.Max(offsets) >= l.First
}

// follows reports whether a loss can cause a.
func (p *permits) follows(a *checker.Anomaly) bool {
	part := p.run.Part(a.Part)
	known := part != nil && part.Truth.Known
	gone := func(value int64) bool { s := p.run.SendOf(value); return s >= 0 && !p.run.InTruth(s) }
	switch a.Class {
	case checker.Duplicate: // the retry does not find the first attempt
		return p.resends(a)
	case checker.UncommittedRead: // the committed end falls
		return true
	case checker.NonmonotonicSend: // the checker leaves lost messages out, if it can tell which they are
		return !known
	case checker.WeakAckLie: // a lost message has no copies
		return known && slices.ContainsFunc(a.Values, gone)
	case checker.SkippedMessage: // the group had processed a lost message at its offset
		if len(a.Values) > 1 && p.resends(a) { // a retry may have stored that one again
			return true
		}
		return slices.ContainsFunc(a.Values, gone)
	case checker.PollSkip:
		if p.hidesStored(a) {
			return false
		}
	case checker.PhantomOffset: // the offset was set back to the end of what is left
		return p.promise.Offsets.Beside
	case checker.InconsistentOffsets: // without retries, nothing but a loss frees an offset
		return !known || p.resends(a) || slices.ContainsFunc(a.Values, gone)
	}
	return slices.Contains(p.follow, a.Class)
}

// resends reports whether producers may send a message of a again. Transactional producers always
// do. A promise with the older type of permissions cannot say that they do not.
func (p *permits) resends(a *checker.Anomaly) bool {
	if slices.ContainsFunc(a.Values, p.inTransaction) {
		return true
	}
	return p.promise.Resends || p.promise.Permits != nil //nolint:staticcheck // such promises keep working
}

// impossible reports whether a is wrong whatever happened to the log.
func (p *permits) impossible(a *checker.Anomaly) bool {
	switch a.Class {
	case checker.Invariant: // but some systems panic on purpose, to stop when their data is damaged
		return !slices.ContainsFunc(p.run.Events.Notes, func(n histories.Noted) bool {
			return n.Note == histories.NotePanic && slices.Contains(a.Witnesses, n.Index)
		})
	case checker.UncommittedRead, checker.NonmonotonicPoll:
		return kindOf(a) == checker.WithinResponse
	case checker.ReplicaDivergence: // a loss leaves a replica with other messages or more, never with less
		return p.short(a) && !p.refused[p.group(a.Part)] && !p.promise.Holes
	}
	return false
}

// short reports whether a replica diverges because it lacks a message that the partition has in the
// end.
func (p *permits) short(a *checker.Anomaly) bool {
	if len(a.Values) != len(a.Offsets) || len(a.Values) == 0 {
		return false
	}
	first := slices.Min(a.Offsets)
	endsBefore := func(c recorded.Chain) bool { return c.End <= first }
	if len(p.run.Txns) > 0 && !slices.ContainsFunc(p.run.Part(a.Part).Scans, endsBefore) {
		return false // it may have a marker in that place
	}
	for i, o := range a.Offsets {
		if o == first && !slices.Contains(p.places(a.Part, a.Values[i]), o) {
			return false
		}
	}
	return true
}

// places returns the offsets at which a partition has a message in the end.
func (p *permits) places(id int32, value int64) []int64 {
	if part := p.run.Part(id); part != nil && p.ends[id] == nil {
		end := make(map[int64][]int64)
		for _, c := range part.Truth.Chains {
			p.run.Each(c, func(m histories.Message, _ *recorded.Read) {
				if !slices.Contains(end[m.Value], m.Offset) {
					end[m.Value] = append(end[m.Value], m.Offset)
				}
			})
		}
		p.ends[id] = end
	}
	return p.ends[id][value]
}

// refusals finds the groups in which a replica holds other messages than its leader, or may. The
// leader may refuse it for that, and then it gets nothing more in any partition.
func (p *permits) refusals(all []checker.Anomaly) map[int]bool {
	refused := make(map[int]bool)
	for i := range all {
		if a := &all[i]; a.Class == checker.ReplicaDivergence && !p.short(a) {
			refused[p.group(a.Part)] = true
		}
	}
	for _, part := range p.run.Parts {
		for _, n := range p.run.Members(part) {
			if c, ok := part.ScanOf(n); (!ok || !c.Complete) && !p.run.Flipped(n) {
				refused[p.group(part.ID)] = true
			}
		}
	}
	return refused
}
