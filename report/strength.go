package report

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/text"
)

// strengthText describes the strength of the verdict: how many of the acknowledged messages were
// protected, meaning that their loss would have violated a guarantee. A pass proves little if the
// configuration was allowed to lose most of them. It returns "" if no write was acknowledged.
func strengthText(s *judge.Summary) string {
	n := s.Strength
	if n.Acknowledged == 0 {
		return ""
	}
	total := "the " + text.Count(n.Acknowledged, "acknowledged "+writeNoun(s))
	line := fmt.Sprintf("a loss of %s of %s would have been a violation", text.Thousands(n.Protected), total)
	switch n.Protected {
	case 0:
		line = "no loss of " + total + " would have been a violation"
	case n.Acknowledged:
		line = "a loss of " + text.Plural(n.Acknowledged, "", "any of ") + total + " would have been a violation"
	}
	if unprotected := n.Acknowledged - n.Protected - n.Removed - n.Unread; unprotected > 0 && unprotected < n.Acknowledged {
		line += "; " + text.CountOf(unprotected, "was", "were") + " not protected in this run"
	}
	if n.Removed > 0 {
		line += "; " + text.CountOf(n.Removed, "was", "were") + " removed by retention"
	}
	if n.Unread > 0 {
		line += "; " + text.CountOf(n.Unread, "was", "were") + " never read back"
	}
	if n.ExposedTransactions > 0 {
		line += "; a loss could excuse a wrong outcome of " + text.Count(n.ExposedTransactions, "transaction")
	}
	return "strength: " + line
}

// provenLossHeadline returns the headline for an unknown verdict with lost messages, or "" if none
// were lost.
func provenLossHeadline(s *judge.Summary) string {
	var lost int64
	caveat := "other checks are inconclusive"
	for i := range s.Anomalies {
		if a := &s.Anomalies[i]; a.Class == checker.LostWrite {
			lost += a.Count
			if a.Doubtful {
				caveat = "unclear if that is allowed"
			}
		}
	}
	if lost == 0 {
		return ""
	}
	return text.Count(lost, writeNoun(s)) + text.Plural(lost, " was", " were") + " lost; " + caveat
}

// writeNoun names what the clients of a run wrote.
func writeNoun(s *judge.Summary) string {
	if s.Workload == "register" {
		return "write"
	}
	return "message"
}
