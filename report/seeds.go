package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/assay-project/assay/checker/judge"
)

// maxSeedLines bounds how many seeds that are not valid are listed.
const maxSeedLines = 40

// SeedsText writes the summary of several seeds, for a terminal. Seeds that are valid are only
// counted. Its last line is the command that runs them again.
func SeedsText(w io.Writer, s *judge.Summary, term Terminal) error {
	p := newPrinter(term)
	byVerdict := map[string]int64{}
	for i := range s.Seeds {
		byVerdict[s.Seeds[i].Verdict]++
	}
	p.paragraph(0, notPromised(s))
	p.verdict(s)
	var tally []string
	for _, v := range []string{"valid", "permitted", "unknown", "invalid", "error"} {
		if n := byVerdict[v]; n > 0 {
			tally = append(tally, group(n)+" "+v)
		}
	}
	p.line("%s: %s", count(int64(len(s.Seeds)), "seed"), strings.Join(tally, ", "))
	p.unknown(s)
	p.anomalies(&Document{Summary: *s, Removed: true})
	p.line("")
	p.line("%s", Tally(s))
	p.paragraph(0, dropped(&s.Ops))
	p.notValid(s)
	p.times(s)
	p.again(s)
	return p.flush(w)
}

// notValid lists the seeds that a person may want to look at.
func (p *printer) notValid(s *judge.Summary) {
	rows, more := [][]string{{"Seed", "verdict", "anomalies", "run"}}, 0
	for i := range s.Seeds {
		seed := &s.Seeds[i]
		if seed.Verdict == "valid" {
			continue
		}
		if len(rows) > maxSeedLines {
			more++
			continue
		}
		var names []string
		for _, c := range seed.Anomalies {
			names = append(names, string(c))
		}
		rows = append(rows, []string{fmt.Sprint(seed.Seed), seed.Verdict, cmp.Or(strings.Join(names, ","), "-"), seed.Run})
	}
	p.indented(rows, len(rows[0]))
	if more > 0 {
		p.line("  and %d more", more)
	}
}
