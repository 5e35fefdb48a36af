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

	"github.com/assay-project/assay/experiment"
)

var update = flag.Bool("update", false, "write the tables of docs/table.md and docs/table.zh.md anew")

const again = "make table measures the rows, and writes the pages anew"

// stored returns all rows, and what came of them when they were measured last.
func stored(t *testing.T) (*Sheet, *Table) {
	t.Helper()
	s, err := Choose(experiment.Standard(), Choice{Targets: []string{"kafka", "rocketmq", "reference"}, Env: "sim"})
	require.NoError(t, err)
	last, err := s.Merge([]string{"../../ci/results"})
	require.NoError(t, err, again)
	return s, last
}

func TestPagesShowTheStoredResult(t *testing.T) {
	const begin, end = "<!-- table: begin -->\n", "<!-- table: end -->"
	s, last := stored(t)
	for language, file := range []string{"../../docs/table.md", "../../docs/table.zh.md"} {
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		head, rest, ok := strings.Cut(string(b), begin)
		require.True(t, ok)
		got, foot, ok := strings.Cut(rest, end)
		require.True(t, ok)
		p := page{language: language, rows: s.rows, results: last.Rows}
		if want := p.all(); *update {
			require.NoError(t, os.WriteFile(file, []byte(head+begin+want+end+foot), 0o644))
		} else {
			require.Equal(t, want, got, again)
		}
	}
}

// page writes the generated part of a page.
type page struct {
	language int // an index of text
	rows     []row
	results  []Row
	notes    []*limit // in the order of their numbers
}

func (p *page) say(english, chinese string, args ...any) string {
	return fmt.Sprintf(text{english, chinese}[p.language], args...)
}

func (p *page) all() string {
	out := p.method()
	for i := range p.rows {
		r, got := &p.rows[i], &p.results[i]
		if i == 0 || r.pair != p.rows[i-1].pair {
			out += "\n## " + r.pair.What[p.language] + "\n\n" + p.say(
				"| acknowledgement | fault | %s | reference broker, mode `%s` | agree |\n", "| 确认级别 | 故障 | %s | 参考 Broker，`%s` 模式 | 是否一致 |\n",
				r.pair.What[p.language], r.pair.Reference.Mode) + "|---|---|---|---|---|\n"
		}
		if r.fault.ID == "load" && got.Status == Agree { // costs has it
			continue
		}
		level := ""
		if i == 0 || r.level != p.rows[i-1].level {
			level = p.level(r)
		}
		out += fmt.Sprintf("| %s | %s | %s | %s | %s |\n", level, r.fault.What[p.language], p.cell(&got.Cells[0]), p.cell(&got.Cells[1]), p.status(r, got))
	}
	out += p.costs()
	if len(p.notes) > 0 {
		out += p.say("\n## Where the reference broker differs\n\n", "\n## 参考 Broker 的不同之处\n\n")
	}
	for i, l := range p.notes {
		out += fmt.Sprintf("%d. %s\n", i+1, l.Why[p.language])
	}
	return out
}

// method says when, with which versions and on how busy a machine the real systems ran.
func (p *page) method() string {
	var dates, versions []string
	var loads []float64
	for i := range p.results {
		if c := &p.results[i].Cells[0]; c.Service != NotMeasured {
			dates, versions, loads = append(dates, c.Date), append(versions, c.Target+" "+c.Version), append(loads, c.Load)
		}
	}
	if len(dates) == 0 {
		return p.say("No real system has been measured.\n", "尚未测量真实系统。\n")
	}
	list := func(all []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), ", ")
	}
	out := p.say("Measured on %s, with %s. The machine's load average was %.1f to %.1f for each core.\n",
		"测量日期：%s。版本：%s。机器每个核心的平均负载为 %.1f 到 %.1f。\n", list(dates), list(versions), slices.Min(loads), slices.Max(loads))
	if slices.Max(loads) > 2 {
		out += p.say("**It was overloaded in some runs, so real failovers took longer than they need to.**\n",
			"**部分运行期间机器过载，所以真实系统的切换时间偏长。**\n")
	}
	return out
}

// level names a level by the options of the real system.
func (p *page) level(r *row) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(r.level.Real)) {
		all = append(all, "`"+key+"="+r.level.Real[key]+"`")
	}
	return cmp.Or(strings.Join(all, " "), p.say("a majority", "多数派"))
}

func (p *page) cell(c *Cell) string {
	out := p.say("none lost; ", "不丢；")
	if c.Lost > 0 {
		out = p.say("**%d of %d lost**; ", "**丢 %d 条（共 %d 条）**；", c.Lost, c.Acked)
	}
	switch c.Service {
	case NotMeasured:
		return p.say("not measured", "未测量")
	case ServesOn:
		out += p.say("serves on", "继续服务")
	case FailsOver:
		out += p.say("fails over in %.1f s", "%.1f 秒后切换", float64(c.FailoverMS)/1e3)
	case Stops:
		out += p.say("stops until the heal", "停写至故障解除")
	case StaysDown:
		out += p.say("stays down after the heal", "故障解除后仍停写")
	}
	if c.broken() {
		out += p.say("; **breaks its promise**", "；**违背承诺**")
	}
	return out
}

func (p *page) status(r *row, got *Row) string {
	words := map[Status]text{Agree: {"yes", "是"}, Limit: {"no", "否"}, Differ: {"**no, unexplained**", "**否，原因不明**"}}
	out := cmp.Or(words[got.Status][p.language], "-")
	limits, _ := r.differences(got.Cells)
	for _, l := range limits {
		if !slices.Contains(p.notes, l) {
			p.notes = append(p.notes, l)
		}
		out += p.say("; note %d", "；见注 %d", slices.Index(p.notes, l)+1)
	}
	return out
}

// costs has the throughput of each level, also as a share of that of its system's first level, and
// the latency with a slow follower.
func (p *page) costs() string {
	out := p.say("\n## What a level costs\n\n| system | acknowledgement | sends a second | a send with a slow follower | reference broker | with a slow follower |\n",
		"\n## 各级别的代价\n\n| 系统 | 确认级别 | 每秒发送 | 从节点变慢时的延迟 | 参考 Broker | 从节点变慢时 |\n") + "|---|---|---|---|---|---|\n"
	of := func(r *row, level *level, fault string, side int) *Cell {
		id := r.pair.ID + "-" + level.ID + "-" + fault
		return &p.results[slices.IndexFunc(p.results, func(got Row) bool { return got.ID == id })].Cells[side]
	}
	load := 0.0
	for i, n := 0, len(p.rows[0].file.Faults); i < len(p.rows); i += n {
		r := &p.rows[i]
		out += "| " + r.pair.What[p.language] + " | " + p.level(r)
		for side := range 2 {
			full, rate := of(r, r.level, "load", side), "-"
			if first := of(r, &r.pair.Levels[0], "load", side).PerSecond; first > 0 && full.PerSecond > 0 {
				rate = fmt.Sprintf("%d (%d %%)", full.PerSecond, 100*full.PerSecond/first)
			}
			slow := of(r, r.level, "slow", side)
			out, load = out+" | "+rate+" | "+millis(slow.FaultUS), max(load, full.Load, slow.Load)
		}
		out += " |\n"
	}
	return out + p.say("\nThe load average after the runs of this table was at most %.1f for each core, their own included.\n",
		"\n本表各次运行结束时，每个核心的平均负载最高为 %.1f（含其自身）。\n", load)
}
