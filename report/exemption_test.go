package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
)

func TestReportsNameTheExemption(t *testing.T) {
	d := permittedDocument()
	d.Findings[0].Exemption = contract.Exemption{Name: "x/failover", Source: "KIP-1", Reason: "the leader changed", Rows: "VMS-02"}
	d.Findings = append(d.Findings, d.Findings[0], d.Findings[0])
	d.Findings[2].Exemption.Name = "x/other"
	require.Contains(t, renderSummary(t, d, smallHistory(), Terminal{}), "Exemption   x/failover: the leader changed\n")

	var shown, page strings.Builder
	require.NoError(t, NewRecording(d, recorded.Of(smallHistory()), nil).WriteAnomaly(&shown, 1, Terminal{}))
	require.Contains(t, shown.String(), "exemption: x/failover: the leader changed\nsource: KIP-1\n")
	require.NoError(t, HTML(&page, d, smallHistory(), Figures{}))
	for _, name := range []string{"x/failover", "x/other"} {
		require.Equal(t, 1, strings.Count(page.String(), "Exemption: "+name+": the leader changed. Source: KIP-1"))
	}
}
