package judge

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Rung has the results of the load's messages for one level of acknowledgement.
type Rung struct {
	Acks         string `json:"acks"` // histories.AcksAll, ...
	Sent         int64  `json:"sent"`
	Acknowledged int64  `json:"acknowledged"` // as was asked for
	Refused      int64  `json:"refused"`
	Lost         int64  `json:"lost"` // acknowledged, and not there in the end
	Gone         int64  `json:"gone"` // neither acknowledged nor rejected, and missing from the final log
	P50US        int64  `json:"p50_us"`
	P99US        int64  `json:"p99_us"` // from the invocation to the acknowledgement
}

// ladder returns a Rung for each level of acknowledgement, strongest first. It is nil unless
// producers asked for different levels, or leaders gave less than was asked for.
func ladder(v *recorded.Run) []Rung {
	if !slices.ContainsFunc(v.Sends, func(s recorded.Send) bool { return s.Acks != "" && s.Invoke <= v.LoadOver }) {
		return nil
	}
	all := []Rung{{Acks: histories.AcksAll}, {Acks: histories.AcksAlone}, {Acks: histories.AcksLeader}, {Acks: histories.AcksNone}}
	took := make([][]int64, len(all))
	for i := range v.Sends {
		s := &v.Sends[i]
		if s.Invoke > v.LoadOver {
			continue
		}
		at := max(0, slices.IndexFunc(all, func(r Rung) bool { return r.Acks == s.Acks }))
		r := &all[at]
		r.Sent++
		gone := v.Lost(int32(i))
		switch {
		case s.Type == histories.Fail:
			r.Refused++
		case s.Type == histories.OK:
			r.Acknowledged++
			took[at] = append(took[at], s.Return-s.Call)
			if gone {
				r.Lost++
			}
		case gone:
			r.Gone++
		}
	}
	for i := range all {
		if n := len(took[i]); n > 0 {
			slices.Sort(took[i])
			all[i].P50US, all[i].P99US = took[i][n/2]/int64(time.Microsecond), took[i][n*99/100]/int64(time.Microsecond)
		}
	}
	return slices.DeleteFunc(all, func(r Rung) bool { return r.Sent == 0 })
}
