package report

import (
	"regexp"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
)

// This file upgrades verdicts that older versions stored. Nothing else in the package knows their
// formats.

// exemptionPattern matches the text of a contract.Exemption: "reason (VMS-04, VMS-05) [scope]".
var exemptionPattern = regexp.MustCompile(`(?s)^(.*?)(?: \((V[A-Z]{2}-\d+(?:, V[A-Z]{2}-\d+)*)\))?(?: \[(.*)\])?$`)

// Upgrade derives the fields that a stored verdict lacks. Call it once after decoding one. Before
// format 4, an exemption was only text.
func (d *Document) Upgrade() {
	UpgradeSummary(&d.Summary)
	for i := range d.Findings {
		if f := &d.Findings[i]; f.Exemption == (contract.Exemption{}) {
			parts := exemptionPattern.FindStringSubmatch(f.Why)
			f.Exemption = contract.Exemption{Reason: parts[1], Rows: parts[2], Scope: parts[3]}
		}
	}
}

// UpgradeSummary is like Document.Upgrade, for a summary alone. If that has causes but no
// incidents, each cause stands for one incident.
func UpgradeSummary(s *judge.Summary) {
	if len(s.Incidents) > 0 {
		return
	}
	for i, c := range s.Causes {
		s.Incidents = append(s.Incidents, judge.Incident{
			Number: i + 1, Class: c.Class, FromMS: c.FromMS, ToMS: c.ToMS,
			Nodes: c.Nodes, Txns: c.Txns, Faults: c.Faults, Cause: c,
		})
	}
}
