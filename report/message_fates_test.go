package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
)

func TestEveryViewShowsLostWeakAcknowledgements(t *testing.T) {
	for _, verdict := range []string{"valid", "permitted"} {
		for _, lost := range []int64{0, 57} {
			d := permittedDocument()
			d.Summary.Verdict = verdict
			d.Summary.Messages.Weak = checker.Fates{Sent: 87, Survived: 80 - lost, Missing: lost, Undetermined: 7}
			var seeds, page, junit strings.Builder
			require.NoError(t, SeedsText(&seeds, &d.Summary, Terminal{}))
			require.NoError(t, HTML(&page, d, smallHistory(), Figures{}))
			require.NoError(t, SummaryJUnit(&junit, &d.Summary, ""))
			require.Regexp(t, `outcome +sent +survived +missing +undetermined\n +weak +87 +\d+ +\d+ +7\n`, renderDetails(t, d, smallHistory()))
			for _, out := range []string{renderSummary(t, d, smallHistory(), Terminal{}), seeds.String()} {
				require.Contains(t, out, "87 weakly acknowledged"+Clause(lost > 0, " (57 lost)")+"\n")
				lines := strings.Split(strings.TrimSpace(out), "\n")
				require.Equal(t, lost > 0, strings.Contains(lines[len(lines)-1], "57 of 87 weak"), out)
			}
			require.Contains(t, page.String(), ">weak</td><td>87</td>")
			for _, out := range []string{page.String(), junit.String()} {
				require.Equal(t, lost > 0, strings.Contains(out, "57 of 87 weakly acknowledged messages lost"))
			}
		}
	}
}
