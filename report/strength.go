package report

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/text"
)

// strengthText says how much the verdict proves. It is empty if no write was acknowledged.
func strengthText(s *judge.Summary) string {
	n := s.Strength
	if n.Acknowledged == 0 {
		return ""
	}
	all := text.Count(n.Acknowledged, "acknowledged message")
	line := fmt.Sprintf("the guarantee covered %s of %s", text.Thousands(n.Protected), all)
	switch n.Protected {
	case 0:
		line = "the guarantee covered 0 of " + all
	case n.Acknowledged:
		line = "the guarantee covered " + text.Plural(n.Acknowledged, "the ", "all ") + all
	}
	if n.Removed > 0 {
		line += "; " + text.CountOf(n.Removed, "was", "were") + " removed by retention"
	}
	if n.Unread > 0 {
		line += "; " + text.CountOf(n.Unread, "was", "were") + " never read back"
	}
	return "strength: " + line
}

// provenLoss is the headline of an unknown verdict with lost messages. It is empty without any.
func provenLoss(s *judge.Summary) string {
	var lost int64
	open := "other checks are inconclusive"
	for i := range s.Anomalies {
		if a := &s.Anomalies[i]; a.Class == checker.LostWrite {
			lost += a.Count
			if a.Doubtful {
				open = "unclear if that is allowed"
			}
		}
	}
	if lost == 0 {
		return ""
	}
	return text.CountOf(lost, "message was", "messages were") + " lost; " + open
}
