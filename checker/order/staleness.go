package order

import (
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// measureStaleness finds the poll of p that lagged furthest behind the acknowledgements before it.
func (cs *checkState) measureStaleness(p *recorded.Part) {
	all := make([]*recorded.Send, 0, len(p.Sends))
	for _, s := range p.Sends {
		if send := &cs.run.Sends[s]; send.Type == histories.OK && send.Offset != histories.Unset &&
			cs.run.InFinalLog(s) && !cs.run.Moved(s) {
			all = append(all, send)
		}
	}
	firstAckedFrom := intervals.LowestFrom(all, func(s *recorded.Send) (int64, int64) { return s.Offset, s.Return })
	var stalest *recorded.Read
	for _, i := range p.Reads {
		r := &cs.run.Reads[i]
		if r.F != histories.Poll || r.HW == histories.Unset {
			continue
		}
		if missed := firstAckedFrom(r.HW); missed != nil && r.Call-missed.Return > cs.maxStaleness {
			cs.maxStaleness, stalest = r.Call-missed.Return, r
		}
	}
	if stalest == nil {
		return
	}
	cs.missed = 0
	for _, a := range all {
		if a.Offset >= stalest.HW && a.Return < stalest.Call {
			cs.missed++
		}
	}
}
