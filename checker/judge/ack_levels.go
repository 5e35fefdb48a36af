package judge

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// AckLevel holds the send statistics for one acknowledgement level (acks setting). It is one row of
// Summary.AckLevels.
type AckLevel struct {
	Acks         string `json:"acks"` // histories.AcksAll, ...
	Sent         int64  `json:"sent"`
	Acknowledged int64  `json:"acknowledged"` // at the requested level
	// Refused counts the sends that definitely failed.
	Refused int64 `json:"refused"`
	Lost    int64 `json:"lost"` // acknowledged, but missing from the final log
	Gone    int64 `json:"gone"` // neither acknowledged nor rejected, and missing from the final log
	// P50US and P99US are percentiles of the acknowledgement latency, in microseconds.
	P50US int64 `json:"p50_us"`
	P99US int64 `json:"p99_us"`
}

// statsByAckLevel returns the statistics of each acknowledgement level, strongest first. It returns
// nil unless producers requested different levels, or leaders acknowledged at a weaker level than
// requested.
func statsByAckLevel(run *recorded.Run) []AckLevel {
	if !slices.ContainsFunc(run.Sends, func(s recorded.Send) bool { return s.Acks != "" && s.Invoke <= run.WorkloadOver() }) {
		return nil
	}
	levels := []AckLevel{{Acks: histories.AcksAll}, {Acks: histories.AcksAlone}, {Acks: histories.AcksLeader}, {Acks: histories.AcksNone}}
	latencies := make([][]int64, len(levels))
	for i := range run.Sends {
		s := &run.Sends[i]
		if s.Invoke > run.WorkloadOver() {
			continue
		}
		level := max(0, slices.IndexFunc(levels, func(r AckLevel) bool { return r.Acks == s.Acks }))
		r := &levels[level]
		r.Sent++
		lost := run.Lost(int32(i))
		switch {
		case s.Type == histories.Fail:
			r.Refused++
		case s.Type == histories.OK:
			r.Acknowledged++
			if s.Invoke <= run.LoadOver { // the closing crash delays the disks
				latencies[level] = append(latencies[level], s.Return-s.Call)
			}
			if lost {
				r.Lost++
			}
		case lost:
			r.Gone++
		}
	}
	for i := range levels {
		if n := len(latencies[i]); n > 0 {
			slices.Sort(latencies[i])
			levels[i].P50US, levels[i].P99US = latencies[i][n/2]/int64(time.Microsecond), latencies[i][n*99/100]/int64(time.Microsecond)
		}
	}
	return slices.DeleteFunc(levels, func(r AckLevel) bool { return r.Sent == 0 })
}
