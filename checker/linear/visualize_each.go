package linear

import (
	"bytes"
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// VisualizeEach returns Porcupine's visualization of each anomaly, as a self-contained HTML page.
// The page is nil if the history has no such violation, or if ctx ended first. It needs no Config,
// so it also works for a stored verdict.
func VisualizeEach(ctx context.Context, h histories.Reader, anomalies []checker.Anomaly) [][]byte {
	if len(anomalies) == 0 {
		return nil
	}
	pages := make([][]byte, len(anomalies))
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return pages
	}
	for i := range anomalies {
		pages[i] = drawRegisterAnomaly(ctx, run, &anomalies[i])
	}
	for _, p := range run.Parts {
		// The model without polls is smaller, and has the violations of every configuration.
		for _, c := range []*Checker{New(Config{}), New(Config{ReadsUnderLoad: true})} {
			var m *model
			for i := range anomalies {
				if anomalies[i].Part != p.ID || pages[i] != nil || ctx.Err() != nil {
					continue
				}
				if m == nil {
					m = c.buildAndSweep(run, p, guaranteedOperations, nil)
				}
				pages[i] = m.drawAnomaly(&anomalies[i])
			}
		}
	}
	return pages
}

// drawAnomaly visualizes the violation that has the anomaly's messages and witnesses, or else one
// of its class that concerns its first message. It returns nil if there is neither.
func (m *model) drawAnomaly(a *checker.Anomaly) []byte {
	i := slices.IndexFunc(m.violations, func(v violation) bool {
		isForeign := func(op int64) bool { return !slices.Contains(v.ops, op) }
		return v.class == a.Class && slices.Equal(v.values, a.Values) && !slices.ContainsFunc(a.Witnesses, isForeign)
	})
	if i < 0 && len(a.Values) > 0 {
		i = slices.IndexFunc(m.violations, func(v violation) bool {
			return v.class == a.Class && slices.Contains(v.values, a.Values[0])
		})
	}
	var page bytes.Buffer
	if i < 0 || m.contextWindow(&m.violations[i]).draw(&page) != nil {
		return nil
	}
	return page.Bytes()
}
