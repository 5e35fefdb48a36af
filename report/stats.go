package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// maxLatency is the upper limit of the latency histograms. Longer latencies are clamped to it.
const maxLatency = time.Hour

// Quantiles holds latency percentiles, from invocation to completion, of the operations that
// completed as ok or as weak (acknowledged without the configured guarantee).
type Quantiles struct {
	P50 time.Duration `json:"p50_ns"`
	P90 time.Duration `json:"p90_ns"`
	P99 time.Duration `json:"p99_ns"`
	Max time.Duration `json:"max_ns"`
}

// FunctionStats holds the statistics of one function (operation type), such as send or poll. F is
// its name. The load phase is the main part of a run, in which clients work while faults are
// injected. It excludes the recovery and the final reads.
type FunctionStats struct {
	F       string             `json:"f"`
	Ops     histories.OpCounts `json:"ops"`
	Latency Quantiles          `json:"latency"` // zero if no operation succeeded
	// Gap is the longest time without a successful operation during the load phase. It is zero if
	// the function is infrequent or not part of the load.
	Gap Gap `json:"gap"`
	// Errors counts the operations that ended with an error, by its code.
	Errors map[histories.Code]int64 `json:"errors,omitempty"`
	// latencies is the full histogram in microseconds, kept so that Stats.Add can merge runs.
	latencies *hdrhistogram.Histogram
	// Seconds holds the latencies for each second of the load phase, and has the same length as
	// Stats.Seconds. It is nil if the function is infrequent or not part of the load. There is no
	// combined series, because the latencies of a send and a long poll are not comparable.
	Seconds []SecondLatency `json:"-"`
}

// SecondLatency holds the latency percentiles of one second. It is zero if no operation succeeded
// in that second.
type SecondLatency struct{ P50, P99 time.Duration }

// Gap is an outage: a period in which no operation completed as ok.
type Gap struct {
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
}

// Length returns how long the gap is.
func (g Gap) Length() time.Duration { return g.To - g.From }

// Second counts the operations that completed in one second of the load phase.
type Second struct{ Ops histories.OpCounts }

// Stats holds the performance and availability statistics computed from a history.
type Stats struct {
	Functions []FunctionStats
	// Seconds counts the operations of the load phase by the second in which they completed. It
	// omits operations that never completed.
	Seconds []Second
	// LoadFrom and LoadTo are the times of the first and last history entries of the load phase.
	// End is the time of the last entry in the history.
	LoadFrom, LoadTo, End time.Duration
	// Topics describes which partitions belong to each topic. It is empty if there is only one
	// topic.
	Topics string
	// Acked counts the messages acknowledged with the configured guarantee, and Weak those
	// acknowledged without it.
	Acked, Weak int64
	// Parts holds the longest outage of each partition that existed throughout the load phase,
	// sorted by partition.
	Parts []PartGap

	// written counts the messages of all writes by outcome.
	written histories.OpCounts
	// probes counts the polls that asked for an offset past the log end on purpose, and were rejected.
	// They are not in Functions or Seconds.
	probes int64
	// fastest and slowest are the minimum and maximum latencies in the load phase, for any outcome.
	fastest, slowest time.Duration
}

// PartGap is a partition's longest outage: the longest time without a successful send during the
// load phase, excluding idle periods.
type PartGap struct {
	Part int32
	Gap  Gap
}

// Measure computes the statistics of a run.
func Measure(h histories.Reader) Stats {
	run := recorded.Of(h)
	c := statsCollector{run: run, topics: make(topicIncarnations), functions: make(map[string]*functionAccumulator), parts: make(map[int32]*partitionOutageTracker), stats: Stats{
		LoadFrom: time.Duration(run.LoadFrom), LoadTo: time.Duration(run.LoadTo),
		End: time.Duration(run.End()), fastest: maxLatency,
	}}
	c.logEndOffsets = make(seenLogEnds)
	for inv, done := range run.Walk() {
		c.add(inv, done)
	}
	return c.finish()
}

// outageTracker finds the longest time without a successful operation.
type outageTracker struct {
	longest Gap
	lastOK  time.Duration
}

// endGap ends the current gap, and returns the longest one so far.
func (t *outageTracker) endGap(at time.Duration) Gap {
	t.longest, t.lastOK = longerGap(t.longest, Gap{From: t.lastOK, To: at}), at
	return t.longest
}

type functionAccumulator struct {
	FunctionStats
	inLoad           bool // at least one operation was part of the load phase
	outages          outageTracker
	currentLatencies []time.Duration // of the successful operations in the current second
}

// statsCollector computes Stats in one pass over a history.
type statsCollector struct {
	stats         Stats
	run           *recorded.Run
	functions     map[string]*functionAccumulator
	topics        topicIncarnations
	parts         map[int32]*partitionOutageTracker
	logEndOffsets seenLogEnds
	currentSecond int // index into stats.Seconds
}

func (c *statsCollector) add(inv, done *histories.Op) {
	if inv.F == histories.Create || inv.F == histories.Delete {
		c.topics.add(inv)
	}
	f := c.functions[inv.F]
	if f == nil {
		f = &functionAccumulator{
			FunctionStats: FunctionStats{F: inv.F, latencies: newLatencies()},
			outages:       outageTracker{lastOK: c.stats.LoadFrom},
		}
		c.functions[inv.F] = f
	}
	inLoad := c.run.OfLoad(inv)
	f.inLoad = f.inLoad || inLoad
	if inv.F == histories.Send {
		c.recordSend(inv, done, inLoad)
	}
	if done == nil {
		f.Ops.Info++
		return
	}
	if c.logEndOffsets.isOutOfRangeProbe(inv, done) {
		c.stats.probes++
		return
	}
	if done.Code == histories.CodeUnconfirmed { // its protocol has no better outcome
		done = new(*done)
		done.Type, done.Code, done.Err = histories.OK, "", ""
	}
	f.Ops.Count(done.Type)
	if code := done.ErrorCode(); code != "" {
		f.countError(code, 1)
	}
	elapsed := time.Duration(done.Time - inv.Time)
	succeeded := done.Type == histories.OK || done.Type == histories.Weak
	if succeeded {
		// RecordValue fails only for an out-of-range value, and this one is clamped.
		_ = f.latencies.RecordValue(min(max(elapsed.Microseconds(), 1), maxLatency.Microseconds()))
	}
	if !inLoad {
		return
	}
	at := time.Duration(done.Time)
	if done.Type == histories.OK {
		f.outages.endGap(at)
	}
	c.stats.fastest, c.stats.slowest = min(c.stats.fastest, elapsed), max(c.stats.slowest, elapsed)
	c.countCompletion(at, done.Type)
	if succeeded {
		f.currentLatencies = append(f.currentLatencies, elapsed)
	}
}

// seenLogEnds has the highest log end offset that clients have seen, by partition.
type seenLogEnds map[int32]int64

// isOutOfRangeProbe reports whether a poll was correctly rejected because its offset was beyond any
// that clients had seen. It also updates ends, so it must be called for every completion,
// in order.
func (ends seenLogEnds) isOutOfRangeProbe(inv, done *histories.Op) bool {
	if done.Type == histories.OK && (inv.F == histories.Send || inv.F == histories.Poll) {
		last := done.Offset
		if n := len(done.Msgs); n > 0 {
			last = done.Msgs[n-1].Offset
		}
		ends[inv.Part] = max(ends[inv.Part], last+1)
	}
	return inv.F == histories.Poll && done.ErrorCode() == histories.CodePastEnd && inv.From > ends[inv.Part]
}

// recordSend counts the messages of a send and updates its partition's outage tracker. done may be
// nil.
func (c *statsCollector) recordSend(inv, done *histories.Op, inLoad bool) {
	if inLoad && c.parts[inv.Part] == nil {
		c.parts[inv.Part] = &partitionOutageTracker{
			outageTracker: outageTracker{lastOK: c.stats.LoadFrom}, lastCompletion: c.stats.LoadFrom,
		}
	}
	if inLoad && done != nil {
		c.parts[inv.Part].add(time.Duration(inv.Time), time.Duration(done.Time), done.Type)
	} else if inLoad {
		c.parts[inv.Part].add(time.Duration(inv.Time), c.stats.LoadTo, histories.Info)
	}
	switch messages := int64(max(1, len(inv.Msgs))); {
	case done == nil:
	case done.Type == histories.Weak:
		c.stats.Weak += messages
	case done.Type == histories.OK:
		c.stats.Acked += messages
	}
}

// countCompletion adds a completion to the counts of its second. Completions must arrive in time
// order.
func (c *statsCollector) countCompletion(at time.Duration, t histories.Type) {
	s := int(at / time.Second)
	if s != c.currentSecond {
		c.finishSecond()
		c.currentSecond = s
	}
	for len(c.stats.Seconds) <= s {
		c.stats.Seconds = append(c.stats.Seconds, Second{})
	}
	c.stats.Seconds[s].Ops.Count(t)
}

func (c *statsCollector) finishSecond() {
	for _, f := range c.functions {
		n := len(f.currentLatencies)
		if n == 0 {
			continue
		}
		slices.Sort(f.currentLatencies)
		f.Seconds = append(f.Seconds, make([]SecondLatency, c.currentSecond+1-len(f.Seconds))...)
		f.Seconds[c.currentSecond] = SecondLatency{P50: f.currentLatencies[n/2], P99: f.currentLatencies[n*99/100]}
		f.currentLatencies = f.currentLatencies[:0]
	}
}

func (c *statsCollector) finish() Stats {
	c.finishSecond()
	c.stats.Topics = c.topics.describe(c.run.Topics)
	for name, f := range c.functions {
		f.Latency = quantiles(f.latencies)
		if f.inLoad && !isInfrequent(name) {
			f.Gap = f.outages.endGap(c.stats.LoadTo)
			f.Seconds = append(f.Seconds, make([]SecondLatency, len(c.stats.Seconds)-len(f.Seconds))...)
		} else {
			f.Seconds = nil
		}
		c.stats.Functions = append(c.stats.Functions, f.FunctionStats)
	}
	for id, p := range c.parts {
		if !c.topics.containsPartition(id) {
			c.stats.Parts = append(c.stats.Parts, PartGap{id, p.finish(c.stats.LoadTo)})
		}
	}
	c.stats.written = countWrites(c.run.Sends, c.stats.Functions)
	c.stats.sort()
	return c.stats
}

func (s *Stats) sort() {
	slices.SortFunc(s.Functions, func(a, b FunctionStats) int {
		return cmp.Or(cmp.Compare(functionRank(a.F), functionRank(b.F)), cmp.Compare(a.F, b.F))
	})
	slices.SortFunc(s.Parts, func(a, b PartGap) int { return cmp.Compare(a.Part, b.Part) })
}

// quantiles returns the percentiles of h, or zeros if it is empty.
func quantiles(h *hdrhistogram.Histogram) Quantiles {
	if h.TotalCount() == 0 {
		return Quantiles{}
	}
	percentile := func(q float64) time.Duration { return time.Duration(h.ValueAtQuantile(q)) * time.Microsecond }
	return Quantiles{P50: percentile(50), P90: percentile(90), P99: percentile(99), Max: percentile(100)}
}

func newLatencies() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, maxLatency.Microseconds(), 3)
}

// isInfrequent reports whether a function is invoked so rarely that a long gap does not indicate an
// outage.
func isInfrequent(f string) bool {
	return slices.Contains([]string{
		histories.List, histories.Create, histories.Delete, histories.Trim, histories.Join, histories.Leave,
		histories.InitTxn, histories.AbortTxn, histories.Retry,
	}, f)
}

// functionRank gives the display order of functions: sends and polls first, and final reads and
// scans last.
func functionRank(f string) int {
	return map[string]int{histories.Send: -2, histories.Poll: -1, histories.Final: 1, histories.Scan: 2}[f]
}

func longerGap(a, b Gap) Gap {
	if b.Length() > a.Length() {
		return b
	}
	return a
}
