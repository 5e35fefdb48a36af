package table

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/systems"
)

var update = flag.Bool("update", false, "regenerate the tables in docs/table.md and docs/table.zh.md")

const regenerateHint = "make table measures the rows and regenerates the pages"

// loadStoredTable returns all rows and their latest stored results.
func loadStoredTable(t *testing.T) (*Sheet, *Table) {
	t.Helper()
	s, err := Choose(systems.Catalog(), Choice{Targets: []string{"kafka", "rocketmq", "reference"}, Env: "sim"})
	require.NoError(t, err)
	stored, err := s.Merge([]string{"../../../ci/results"})
	require.NoError(t, err, regenerateHint)
	return s, stored
}

func TestPagesShowTheStoredResult(t *testing.T) {
	const begin, end = "<!-- table: begin -->\n", "<!-- table: end -->"
	s, stored := loadStoredTable(t)
	for language, file := range []string{"../../../docs/table.md", "../../../docs/table.zh.md"} {
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		head, rest, ok := strings.Cut(string(b), begin)
		require.True(t, ok)
		got, foot, ok := strings.Cut(rest, end)
		require.True(t, ok)
		p := pageRenderer{language: language, rows: s.rows, results: stored.Rows}
		want := p.render()
		if *update {
			require.NoError(t, os.WriteFile(file, []byte(head+begin+want+end+foot), 0o644))
		} else {
			require.Equal(t, want, got, regenerateHint)
		}
	}
}

// pageRenderer renders the generated section of a manual page.
type pageRenderer struct {
	language int // an index into bilingualText
	rows     []rowSpec
	results  []Row
	notes    []*knownDifference // footnotes, in order
}

func (p *pageRenderer) localize(english, chinese string, args ...any) string {
	return fmt.Sprintf(bilingualText{english, chinese}[p.language], args...)
}

func (p *pageRenderer) render() string {
	out := p.renderProvenance()
	for i := range p.rows {
		if i == 0 || p.rows[i].pair != p.rows[i-1].pair {
			out += p.renderPair(p.rows[i].pair)
		}
	}
	out += p.renderCopies() + p.renderLinearizability()
	if len(p.notes) > 0 {
		out += p.localize("\n## Where the reference broker differs\n\n", "\n## 参考 Broker 的不同之处\n\n")
	}
	for i, l := range p.notes {
		out += fmt.Sprintf("%d. %s\n", i+1, l.Why[p.language])
	}
	return out
}

// renderPair renders the table of one system, with a row for each acknowledgement level and a
// column for each fault.
func (p *pageRenderer) renderPair(pair *systemPair) string {
	var levels, faults []string
	cells := make(map[[2]string]string)
	for i := range p.rows {
		r, got := &p.rows[i], &p.results[i]
		isOmitted := (r.fault.ID == "load" || r.fault.Copies) && got.Status == Agree // the pages omit timings, and list copies separately
		if r.pair != pair || isOmitted {
			continue
		}
		level, fault := p.renderAckLevel(r), r.fault.What[p.language]
		if !slices.Contains(levels, level) {
			levels = append(levels, level)
		}
		if !slices.Contains(faults, fault) {
			faults = append(faults, fault)
		}
		cells[[2]string{level, fault}] = p.renderCells(&got.Cells[0], &got.Cells[1]) + p.renderStatus(r, got)
	}
	out := "\n## " + pair.What[p.language] + "\n\n" +
		p.localize("The reference broker runs in `%s` mode.\n\n| Acknowledgement level | ", "参考 Broker 使用 `%s` 模式。\n\n| 确认级别 | ", pair.Reference.Mode) +
		strings.Join(faults, " | ") + " |\n|---|" + strings.Repeat("---|", len(faults)) + "\n"
	for _, level := range levels {
		out += "| " + level
		for _, fault := range faults {
			out += " | " + cmp.Or(cells[[2]string{level, fault}], "-")
		}
		out += " |\n"
	}
	return out
}

// renderCopies shows the fewest copies that a message had when it was acknowledged.
func (p *pageRenderer) renderCopies() string {
	out := p.localize("\n## Copies at the acknowledgement\n\n| System | Acknowledgement level | Real system | Reference broker |\n",
		"\n## 确认时的副本数\n\n| 系统 | 确认级别 | 真实系统 | 参考 Broker |\n") + "|---|---|---|---|\n"
	label := func(a checker.Acknowledgements) string {
		if a.MinSynced == nil {
			return p.localize("not measured", "未测量")
		}
		written := p.localize("writes not measured", "写入未测量")
		if a.MinWritten != nil {
			written = p.localize("%d written", "已写入 %d 份", *a.MinWritten)
		}
		return written + p.localize(", %d synced (%d of %d messages)", "，已刷盘 %d 份（测得 %d 条，共 %d 条）", *a.MinSynced, a.Measured, a.Total)
	}
	for i := range p.rows {
		if r, cells := &p.rows[i], p.results[i].Cells; r.fault.Copies {
			out += fmt.Sprintf("| %s | %s | %s | %s |\n",
				r.pair.What[p.language], p.renderAckLevel(r), label(cells[0].Acknowledgements), label(cells[1].Acknowledgements))
		}
	}
	return out
}

// renderLinearizability shows which configurations were linearizable while their leader was isolated.
func (p *pageRenderer) renderLinearizability() string {
	out := p.localize("\n## Linearizability under an isolated leader\n\n| System | Acknowledgement level | Real system | Reference broker |\n",
		"\n## 主节点被隔离时的线性一致性\n\n| 系统 | 确认级别 | 真实系统 | 参考 Broker |\n") + "|---|---|---|---|\n"
	labels := map[string]bilingualText{checker.Linearizable: {"yes", "是"}, checker.NotLinearizable: {"**no**", "**否**"}}
	label := func(c *Cell) string {
		return cmp.Or(labels[c.Linearizable][p.language], p.localize("not checked", "未检查"))
	}
	for i := range p.rows {
		if r, cells := &p.rows[i], p.results[i].Cells; r.fault.ID == "split" {
			out += fmt.Sprintf("| %s | %s | %s | %s |\n", r.pair.What[p.language], p.renderAckLevel(r), label(&cells[0]), label(&cells[1]))
		}
	}
	return out
}

// renderProvenance lists the dates of the measurements and the versions of the real systems.
func (p *pageRenderer) renderProvenance() string {
	var dates, versions []string
	for i := range p.results {
		if c := &p.results[i].Cells[0]; c.Service != NotMeasured {
			dates, versions = append(dates, c.Date), append(versions, c.Target+" "+c.Version)
		}
	}
	if len(dates) == 0 {
		return p.localize("No real system has been measured.\n", "尚未测量真实系统。\n")
	}
	list := func(all []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), ", ")
	}
	return p.localize("Measured on %s with %s.\n", "测量日期：%s。版本：%s。\n", list(dates), list(versions))
}

// renderAckLevel describes an acknowledgement level by the real system's options.
func (p *pageRenderer) renderAckLevel(r *rowSpec) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(r.level.Real)) {
		all = append(all, "`"+key+"="+r.level.Real[key]+"`")
	}
	return cmp.Or(strings.Join(all, " "), p.localize("majority", "多数派"))
}

// renderCells describes the real system's result. The reference broker's follows in parentheses,
// where it differs.
func (p *pageRenderer) renderCells(system, reference *Cell) string {
	both := func(render func(*Cell) string) string {
		if render(system) == render(reference) {
			return render(system)
		}
		return p.localize("%s (%s)", "%s（%s）", render(system), strings.ReplaceAll(render(reference), "**", ""))
	}
	return both(p.renderLoss) + p.localize("; ", "；") + both(p.renderAvailability)
}

func (p *pageRenderer) renderLoss(c *Cell) string {
	switch {
	case c.Service == NotMeasured:
		return p.localize("not measured", "未测量")
	case c.Lost > 0:
		return p.localize("**%d of %d lost**", "**丢 %d 条，共 %d 条**", c.Lost, c.Acked)
	}
	return p.localize("none lost", "不丢")
}

func (p *pageRenderer) renderAvailability(c *Cell) string {
	var out string
	switch c.Service {
	case NotMeasured:
		return p.localize("not measured", "未测量")
	case ServesOn:
		out = p.localize("stays available", "继续服务")
	case FailsOver:
		out = p.localize("fails over", "自动切换")
	case Stops:
		out = p.localize("unavailable until healed", "停写至故障解除")
	case StaysDown:
		out = p.localize("unavailable even after healing", "故障解除后仍停写")
	}
	if c.violatesGuarantees() {
		out += p.localize("; **violates its guarantees**", "；**违背承诺**")
	}
	return out
}

// renderStatus marks a disagreement, and refers to the notes on known differences.
func (p *pageRenderer) renderStatus(r *rowSpec, got *Row) string {
	labels := map[Status]bilingualText{Limit: {"; they disagree", "；不一致"}, Differ: {"; **they disagree, unexplained**", "；**不一致，原因不明**"}}
	out := labels[got.Status][p.language]
	known, _ := r.classifyDifferences(got.Cells)
	for _, l := range known {
		if !slices.Contains(p.notes, l) {
			p.notes = append(p.notes, l)
		}
		out += p.localize("; note %d", "；见注 %d", slices.Index(p.notes, l)+1)
	}
	return out
}
