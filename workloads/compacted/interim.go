package compacted

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
)

// interimDivergences runs the replica checker on the interim scans: reads of single replicas made
// while clients were still writing. It treats the topic as a log from which compaction may remove
// any record except a key's last put.
func interimDivergences(ctx context.Context, run *recorded.Run, parts map[int32]*partition) []checker.Anomaly {
	if !slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool { return len(p.Interim) > 0 }) {
		return nil
	}
	var log histories.History
	for op := range run.WalkOps() {
		switch {
		case op.IsInterimScan():
			log = append(log, *op)
		case op.F == histories.Put, op.F == histories.Tombstone:
			log = append(log, *op)
			log[len(log)-1].F = histories.Send
		}
	}
	removable := make(map[int64]bool)
	for _, p := range parts {
		for value, w := range p.byValue {
			mayFollow := func(other *write) bool {
				return other != w && (!other.completedAs(histories.OK) || other.done.Index > w.Index)
			}
			removable[value] = w.F == histories.Tombstone || slices.ContainsFunc(p.byKey[w.Key], mayFollow)
		}
	}
	return replicas.New(replicas.Config{Compacted: func(value int64) bool { return removable[value] }}).Check(ctx, log).Anomalies
}
