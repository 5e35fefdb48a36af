package report

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Comparison is one experiment with several configurations.
type Comparison struct {
	Seed     uint64 `json:"seed"` // the first one
	Env      string `json:"env"`
	Workload string `json:"workload"`
	Nemesis  string `json:"nemesis"` // the faults that all configurations met
	// LeftOut are faults that --nemesis all left out, because not every configuration supports
	// them.
	LeftOut []string `json:"left_out"`
	// Exit is the worst of the columns, where a permitted verdict counts as valid.
	Exit        int      `json:"exit"`
	Interrupted bool     `json:"interrupted"`
	Error       string   `json:"error,omitempty"`   // why there is no comparison
	Reproduce   string   `json:"reproduce"`         // the command that makes it again
	Inexact     string   `json:"inexact,omitempty"` // see judge.Summary
	WallMS      int64    `json:"wall_ms"`
	Columns     []Column `json:"columns"`
	// Program is the name of the program in the commands that are printed; "": assay.
	Program string `json:"-"`
}

// Column has the results of one configuration. With several seeds, counts are added, gaps are the
// longest ones, and latencies are those of all operations together.
type Column struct {
	Name string `json:"name"` // the mode, or the letter of --set-a where all have one mode
	judge.Summary
	Target string `json:"target"`
	// Why is the contract's reason to permit the first anomaly of the weightiest class; "" unless
	// the verdict is permitted.
	Why       string             `json:"why,omitempty"`
	exemption contract.Exemption // Why, as data

	// What follows counts messages.
	Acked     int64 `json:"acked"` // as the configuration promises
	Weak      int64 `json:"weak"`  // on fewer copies than that, and the system said so
	WeakLost  int64 `json:"weak_lost"`
	Lost      int64 `json:"lost"`      // of Acked
	Duplicate int64 `json:"duplicate"` // stored more than once

	LongestGapMS int64            `json:"longest_gap_ms"` // without an ok send
	Gaps         []PartitionGap   `json:"gaps"`           // the same of each partition
	P50MS        float64          `json:"p50_ms"`         // of sends
	P99MS        float64          `json:"p99_ms"`
	Functions    []FunctionColumn `json:"per_function"`
}

// PartitionGap is the longest time without an ok send to a partition that was there all the time.
type PartitionGap struct {
	Part int32 `json:"part"`
	MS   int64 `json:"ms"`
}

// FunctionColumn are the operations of one function.
type FunctionColumn struct {
	F            string             `json:"f"`
	Ops          histories.OpCounts `json:"ops"`
	P50MS        float64            `json:"p50_ms"` // 0 when nothing was answered
	P99MS        float64            `json:"p99_ms"`
	LongestGapMS int64              `json:"longest_gap_ms"` // without an ok; 0 for functions that are rare or not of the load
}

// NewColumn returns the column of a configuration from the summary of its runs and their figures.
func NewColumn(name string, s judge.Summary, st *Stats) Column {
	c := Column{
		Name: name, Summary: s, Acked: st.Acked, Weak: st.Weak, Gaps: []PartitionGap{}, Functions: []FunctionColumn{},
	}
	if s.Exit == judge.ExitPermitted {
		first := ordered(s.Anomalies)[0]
		c.Why, c.exemption = first.Why, first.Exemption
	}
	c.Lost, c.Duplicate = c.counted(checker.LostWrite), c.counted(checker.Duplicate)
	for _, p := range st.Parts {
		c.Gaps = append(c.Gaps, PartitionGap{p.Part, p.Gap.Length().Milliseconds()})
	}
	for i := range st.Functions {
		f := &st.Functions[i]
		one := FunctionColumn{F: f.F, Ops: f.Ops, P50MS: inMS(f.Latency.P50), P99MS: inMS(f.Latency.P99), LongestGapMS: f.Gap.Length().Milliseconds()}
		c.Functions = append(c.Functions, one)
		if f.F == histories.Send {
			c.LongestGapMS, c.P50MS, c.P99MS = one.LongestGapMS, one.P50MS, one.P99MS
		}
	}
	return c
}

func inMS(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func fromMS(n float64) time.Duration { return time.Duration(n * float64(time.Millisecond)) }

// ran reports whether there is anything to show of the column.
func (c *Column) ran() bool { return len(c.Functions) > 0 }

// function returns the figures of a function; zero ones where there are none.
func (c *Column) function(f string) FunctionColumn {
	if i := slices.IndexFunc(c.Functions, func(g FunctionColumn) bool { return g.F == f }); i >= 0 {
		return c.Functions[i]
	}
	return FunctionColumn{}
}

// gap is that of one partition; negative where the column has no such partition.
func (c *Column) gap(part int32) int64 {
	if i := slices.IndexFunc(c.Gaps, func(g PartitionGap) bool { return g.Part == part }); i >= 0 {
		return c.Gaps[i].MS
	}
	return -1
}

// counted are the anomalies of a class.
func (c *Column) counted(class checker.Class) (n int64) {
	for i := range c.Anomalies {
		if c.Anomalies[i].Class == class {
			n += c.Anomalies[i].Count
		}
	}
	return n
}

// own are the options that not every column has, or has with another value, as key=value.
func (c *Comparison) own(col *Column) []string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(col.Set)) {
		if slices.ContainsFunc(c.Columns, func(o Column) bool { v, ok := o.Set[k]; return !ok || v != col.Set[k] }) {
			all = append(all, k+"="+col.Set[k])
		}
	}
	return all
}

// loaded are the functions that the load has all the time, in the order of the columns.
func (c *Comparison) loaded() []string {
	var all []string
	for i := range c.Columns {
		for _, f := range c.Columns[i].Functions {
			if f.LongestGapMS > 0 && !slices.Contains(all, f.F) {
				all = append(all, f.F)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b string) int { return cmp.Compare(functionRank(a), functionRank(b)) })
	return all
}

// others are the classes that have no row of their own, and that do not only follow from a loss.
func (c *Comparison) others() []checker.Class {
	var all []checker.Class
	for i := range c.Columns {
		for _, a := range c.Columns[i].Anomalies {
			own := a.Class == checker.LostWrite || a.Class == checker.Duplicate
			if !own && (a.Follows == "" || !a.Permitted) && !slices.Contains(all, a.Class) {
				all = append(all, a.Class)
			}
		}
	}
	slices.SortFunc(all, func(a, b checker.Class) int { return a.Weight() - b.Weight() })
	return all
}
