package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

// If producers use different acks settings, the report shows the outcomes for each setting.
func TestAcksTable(t *testing.T) {
	d := permittedDocument()
	d.Summary.AckLevels = []judge.AckLevel{
		{Acks: "all", Sent: 1200, Acknowledged: 1100, Refused: 60, Gone: 1, P50US: 850, P99US: 300_000},
		{Acks: "alone", Sent: 7, Acknowledged: 7, Lost: 7, P50US: 300, P99US: 900},
		{Acks: "0", Sent: 1454, Gone: 6},
	}
	var text, page strings.Builder
	st := Measure(smallHistory())
	require.NoError(t, DetailsText(&text, d, &st, Terminal{}))
	require.Contains(t, text.String(), `
By acks          sent   acked   lost   rejected   unacked lost      p50      p99
  acks=all      1,200   1,100      0         60              1   850 us   300 ms
  all, 1 copy       7       7      7          0              0   300 us   900 us
  acks=0        1,454       0      0          0              6        -        -
`)
	require.NoError(t, HTML(&page, d, smallHistory(), Figures{}))
	require.Contains(t, page.String(), "<tr><th>acks=0</th><td>1,454</td>")
}
