package report

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
)

func TestUpgradeParsesTheTextOfAnExemption(t *testing.T) {
	for _, want := range []contract.Exemption{
		{},
		{Reason: "a later leader lacked it"},
		{Reason: "it was not flushed (flush=async)", Rows: "VMS-17, VRF-20"},
		{Reason: "no disk has it", Scope: "power n1,n2 at 2.231s"},
		{Reason: "the coordinator has changed", Rows: "VMS-17", Scope: "all groups, 3.146s to 7.4s"},
	} {
		d := Document{Findings: []Finding{{Why: want.String()}}}
		d.Upgrade()
		require.Equal(t, want, d.Findings[0].Exemption)
	}
}

func TestUpgradeLeavesACurrentVerdictUnchanged(t *testing.T) {
	current := func() *Document {
		d := permittedDocument()
		d.Findings[0].Exemption.Name = "reference/async"
		d.Summary.Causes = []judge.Cause{{Name: "never-copied"}, {Name: "never-flushed"}}
		d.Summary.Incidents = []judge.Incident{{Number: 1, Ruling: judge.Allowed}}
		return d
	}
	d := current()
	d.Upgrade()
	require.Equal(t, current(), d)
}
