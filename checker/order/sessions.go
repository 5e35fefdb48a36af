package order

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// logEnd is a response that shows the least length of a partition's log.
type logEnd struct {
	invoke, done, time int64
	end                int64
	poll               *recorded.Read // nil for an acknowledgement
}

// checkSessions reports each poll that ends before what its own session had read or written.
func (cs *checkState) checkSessions(p *recorded.Part, sessions map[int64]int64) {
	var responses []logEnd
	for _, i := range p.Sends {
		if s := &cs.run.Sends[i]; s.Type == histories.OK && s.Offset != histories.Unset {
			responses = append(responses, logEnd{s.Invoke, s.Done, s.Return, s.Offset + 1, nil})
		}
	}
	for _, i := range p.Reads {
		if r := &cs.run.Reads[i]; r.F == histories.Poll && r.HW != histories.Unset {
			responses = append(responses, logEnd{r.Invoke, r.Done, r.Return, r.HW, r})
		}
	}
	slices.SortStableFunc(responses, func(a, b logEnd) int { return cmp.Compare(a.done, b.done) })
	latest := make(map[int64]logEnd) // by session
	for _, next := range responses {
		session := sessions[next.invoke]
		seen, r := latest[session], next.poll
		latest[session] = next
		if r == nil || next.end >= seen.end || seen.done > next.invoke {
			continue
		}
		cs.findings.Add(checker.Anomaly{
			Class: checker.StaleRead, Part: p.ID, Offsets: []int64{seen.end - 1},
			Witnesses: []int64{seen.invoke, seen.done, r.Invoke, r.Done},
			Explanation: fmt.Sprintf("a poll by process %d at %s found partition %d of %s ending at %d, though the same session had seen offset %d at %s",
				r.Proc, histories.Seconds(r.Return), p.ID, recorded.OrSystem(r.Node), r.HW, seen.end-1, histories.Seconds(seen.time)),
		})
	}
}
