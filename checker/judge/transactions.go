package judge

// This file describes transactions for reports.

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// maxWitnessTxns limits the transactions shown for one anomaly. Only dependency cycles have more.
const maxWitnessTxns = 4

// TxnSummary counts a run's transactions by the outcome that their producers saw.
type TxnSummary struct {
	Committed     int64 `json:"committed"`
	Aborted       int64 `json:"aborted"`
	Indeterminate int64 `json:"indeterminate"`
	// Protocols lists the versions of the transaction protocol that producers used: 1 or 2.
	Protocols []int64 `json:"protocols,omitempty"`
	// ByDesign lists the dependency cycles that Kafka always allows. They do not affect the
	// verdict.
	ByDesign []AnomalySummary `json:"by_design,omitempty"`
}

// TxnWitness describes one transaction of an anomaly.
type TxnWitness struct {
	Number   int64                `json:"number"`
	Producer histories.Transactor `json:"producer,omitzero"`
	// Outcome is committed, aborted, rejected (the commit failed), abandoned or indeterminate.
	Outcome string      `json:"outcome"`
	BeganMS int64       `json:"began_ms"`
	EndedMS int64       `json:"ended_ms,omitempty"` // the commit's acknowledgement, or else the last request to end it
	Records []TxnRecord `json:"records,omitempty"`
	Inputs  []TxnOffset `json:"inputs,omitempty"`  // the records that it processed
	Offsets []TxnOffset `json:"offsets,omitempty"` // the consumer offsets that it sent
}

// TxnOffset is a position in a partition.
type TxnOffset struct {
	Part   int32 `json:"partition"`
	Offset int64 `json:"offset"` // negative if it is unknown
}

// TxnRecord is a record that a transaction sent.
type TxnRecord struct {
	Value int64 `json:"message"`
	TxnOffset
	// State is the record's final state: visible, aborted, blocked (not below the last stable
	// offset), missing, rejected (the send failed) or unknown.
	State string `json:"state"`
	// Readers are the read_committed consumers that received it, in order of their first read.
	Readers     []string `json:"readers,omitempty"`
	FirstReadMS int64    `json:"first_read_ms,omitempty"`
}

// TxnsOf describes the transactions of one anomaly of the Report. The Judgement must come from Judge.
func (j *Judgement) TxnsOf(a *checker.Anomaly) (all []TxnWitness) {
	for _, number := range a.Txns[:min(len(a.Txns), maxWitnessTxns)] {
		if w := j.witnesses[number]; w != nil {
			all = append(all, *w)
		}
	}
	return all
}

// describeTxns counts the transactions, and builds the witnesses of those that anomalies name.
func (j *Judgement) describeTxns(run *recorded.Run) {
	if len(run.Txns) == 0 {
		return
	}
	var named []int64
	for a := range j.Report.All() {
		named = append(named, a.Txns...)
	}
	var byDesign []checker.Examples
	for i := range j.Report.Results {
		byDesign = append(byDesign, j.Report.Results[i].Result.ByDesign...)
	}
	for i := range byDesign {
		named = append(named, byDesign[i].First.Txns...)
	}
	j.txns, j.witnesses = countTxns(run), witnessesOf(run, named)
	for i := range byDesign {
		a := &byDesign[i].First
		j.txns.ByDesign = append(j.txns.ByDesign, AnomalySummary{
			Class: a.Class, Count: byDesign[i].Count, Permitted: true, Witnesses: a.Witnesses,
			Explanation: a.Explanation, Transactions: j.TxnsOf(a),
		})
	}
}

func countTxns(run *recorded.Run) *TxnSummary {
	s := new(TxnSummary)
	for i := range run.Txns {
		t := &run.Txns[i]
		switch t.Outcome {
		case histories.OK:
			s.Committed++
		case histories.Fail:
			s.Aborted++
		default:
			s.Indeterminate++
		}
		if v := t.By.Protocol; v != 0 && !slices.Contains(s.Protocols, v) {
			s.Protocols = append(s.Protocols, v)
		}
	}
	slices.Sort(s.Protocols)
	return s
}

// witnessesOf describes some transactions, in one pass over the reads.
func witnessesOf(run *recorded.Run, numbers []int64) map[int64]*TxnWitness {
	all := make(map[int64]*TxnWitness)
	var records recorded.Grid[*TxnRecord] // by value
	for _, number := range numbers {
		if t := run.Txn(number); t != nil && all[number] == nil {
			w := witnessOf(run, t)
			all[number] = w
			for n := range w.Records {
				*records.At(w.Records[n].Value) = &w.Records[n]
			}
		}
	}
	for i := range run.Reads {
		read, reader := &run.Reads[i], ""
		for _, m := range read.Msgs {
			if r := records.Get(m.Value); r != nil {
				if reader == "" {
					reader = readerOf(run, read)
				}
				r.addRead(read, reader, m.Offset)
			}
		}
	}
	return all
}

func witnessOf(run *recorded.Run, t *recorded.Txn) *TxnWitness {
	states := [...]string{
		recorded.Undetermined: "unknown", recorded.Gone: "missing", recorded.Hidden: "aborted",
		recorded.Unstable: "blocked", recorded.Visible: "visible",
	}
	w := &TxnWitness{Number: t.Number, Producer: t.By, Outcome: outcomeOf(t), BeganMS: nearestMS(t.First.Call)}
	w.EndedMS = nearestMS(t.End.Call)
	if t.Outcome == histories.OK {
		w.EndedMS = nearestMS(t.End.Return)
	}
	for _, i := range t.Sends {
		s := &run.Sends[i]
		r := TxnRecord{Value: s.Value, TxnOffset: TxnOffset{s.Part, s.Offset}, State: states[run.Visibility(i)]}
		if s.Type == histories.Fail && !run.InFinalLog(i) {
			r.State = "rejected"
		}
		w.Records = append(w.Records, r)
	}
	for _, in := range t.Inputs {
		for _, m := range in.Msgs {
			w.Inputs = append(w.Inputs, TxnOffset{in.Part, m.Offset})
		}
	}
	for i := range t.Offsets {
		if o := &t.Offsets[i]; o.Type != histories.Fail {
			w.Offsets = append(w.Offsets, TxnOffset{o.Part, o.Offset})
		}
	}
	return w
}

// nearestMS converts ns to the nearest millisecond, to match the times in the explanations of
// anomalies.
func nearestMS(ns int64) int64 { return time.Duration(ns).Round(time.Millisecond).Milliseconds() }

func outcomeOf(t *recorded.Txn) string {
	switch {
	case t.Outcome == histories.OK:
		return "committed"
	case t.Outcome == histories.Info:
		return "indeterminate"
	case t.End.F == histories.AbortTxn:
		return "aborted"
	case t.End.Is():
		return "rejected"
	}
	return "abandoned"
}

func readerOf(run *recorded.Run, read *recorded.Read) string {
	if read.F == histories.Final {
		return "final read"
	}
	if op := run.Op(read.Invoke); op != nil && op.Member != nil {
		return op.Member.Name
	}
	return fmt.Sprintf("p%d", read.Proc)
}

func (r *TxnRecord) addRead(read *recorded.Read, reader string, offset int64) {
	if r.Offset == histories.Unset {
		r.Offset = offset
	}
	if !read.ReadCommitted {
		return
	}
	if len(r.Readers) == 0 {
		r.FirstReadMS = nearestMS(read.Return)
	}
	if !slices.Contains(r.Readers, reader) {
		r.Readers = append(r.Readers, reader)
	}
}
