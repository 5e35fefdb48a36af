package log

import "github.com/assay-project/assay/histories"

// optVary is the option with which a target asks for a more varied load.
const optVary = "vary"

const (
	outlierPeriod  = 32  // sends, of which one has many values and one a large value
	extraListShare = 0.1 // of polls become offset lookups
)

// variety is what optVary adds to the load. The zero value adds nothing and draws no random numbers.
type variety struct {
	lookups bool
	// outliers adds sends beyond the default batch and size ranges. Other ranges are obeyed exactly.
	outliers bool
}

func (p parser) variety() variety {
	on, defaults := p.options[optVary] == "true", parser{}
	return variety{
		lookups:  on,
		outliers: on && p.text(OptBatch) == defaults.text(OptBatch) && p.text(OptSize) == defaults.text(OptSize),
	}
}

// outlier occasionally replaces the number and size of a send's values. Outliers have their own
// byte budget, so they do not shrink the other sends.
func (g *generator) outlier(count int, size int64) (int, int64) {
	if !g.cfg.variety.outliers || g.outlierBytes >= budget {
		return count, size
	}
	g.sends++ // counted, not drawn, so that a short run has both kinds
	switch g.sends % outlierPeriod {
	case outlierPeriod / 2:
		count = Range{12, 50}.draw(g.rng)
	case 0:
		count, size = 1, int64(Range{16 << 10, 64 << 10}.draw(g.rng)) // above Kafka's default batch.size
	default:
		return count, size
	}
	g.outlierBytes += int64(count) * size
	return count, size
}

// pollOrList returns a poll or, occasionally, a lookup. Half of these ask for the end offset, as
// lag monitors do.
func (g *generator) pollOrList(process int, part int32) histories.Op {
	if !g.cfg.variety.lookups || g.cfg.lacks(histories.List) || g.rng.Float64() >= extraListShare {
		return g.poll(process, part)
	}
	op := g.list(part)
	if g.rng.IntN(2) == 0 {
		op.Stamp = histories.Latest
	}
	return op
}
