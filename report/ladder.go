package report

import (
	"cmp"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// leaderOnly labels acks=all writes that the leader acknowledged without any follower.
const leaderOnly = "acks=all, leader only"

// ladderRows is a table of what became of messages by the acknowledgement that their producers
// asked for, with a head; nil where all asked for the same.
func ladderRows(s *judge.Summary) [][]string {
	if len(s.Ladder) == 0 {
		return nil
	}
	rows := [][]string{{"Messages", "sent", "acked", "lost", "rejected", "unacked lost", "p50", "p99"}}
	names := map[string]string{histories.AcksAlone: leaderOnly}
	for i := range s.Ladder {
		r := &s.Ladder[i]
		row := []string{cmp.Or(names[r.Acks], "acks="+r.Acks), text.Thousands(r.Sent), text.Thousands(r.Acknowledged), text.Thousands(r.Lost), text.Thousands(r.Refused), text.Thousands(r.Gone), "-", "-"}
		if r.Acknowledged > 0 {
			row[6], row[7] = latency(time.Duration(r.P50US)*time.Microsecond), latency(time.Duration(r.P99US)*time.Microsecond)
		}
		rows = append(rows, row)
	}
	return rows
}

// shortLadder is ladderRows for the columns of a terminal.
func shortLadder(s *judge.Summary) [][]string {
	rows := ladderRows(s)
	for _, row := range rows {
		if row[0] == leaderOnly {
			row[0] = "all, 1 copy"
		}
	}
	return rows
}
