package report

import (
	"cmp"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// acksRows returns a table of message outcomes by the producer's acks setting (s.AckLevels), with a
// header row. It returns nil if all producers used the same setting. leaderOnlyLabel labels the
// acks=all writes that the leader acknowledged without any follower.
func acksRows(s *judge.Summary, leaderOnlyLabel string) [][]string {
	if len(s.AckLevels) == 0 {
		return nil
	}
	rows := [][]string{{"By acks", "sent", "acked", "lost", "rejected", "unacked lost", "p50", "p99"}}
	names := map[string]string{histories.AcksAlone: leaderOnlyLabel}
	for i := range s.AckLevels {
		r := &s.AckLevels[i]
		row := []string{cmp.Or(names[r.Acks], "acks="+r.Acks), text.Thousands(r.Sent), text.Thousands(r.Acknowledged),
			text.Thousands(r.Lost), text.Thousands(r.Refused), text.Thousands(r.Gone), "-", "-"}
		if r.Acknowledged > 0 {
			row[6], row[7] = formatLatency(time.Duration(r.P50US)*time.Microsecond), formatLatency(time.Duration(r.P99US)*time.Microsecond)
		}
		rows = append(rows, row)
	}
	return rows
}
