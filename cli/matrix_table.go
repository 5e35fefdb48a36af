package cli

import (
	"cmp"
	"context"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/table"
	"github.com/assay-project/assay/experiment/series"
)

// tableRows is a set of test cases for `assay matrix --target`, one per row of the result table. A
// table.Sheet measures data loss and outages under each fault. With --contract, table.Predictions
// compares the measured loss with the prediction of `assay contract`.
type tableRows interface {
	Len() int
	Run(context.Context, table.Options) *table.Table
	Save(t *table.Table, dir string) error
}

// matrixForTargets runs `assay matrix --target`. It measures the selected rows on each system, or
// merges the saved results of several shards, and prints the table.
func (a *app) matrixForTargets(ctx context.Context, f *matrixFlags, shard series.Shard) (err error) {
	selection := table.Choice{Targets: f.targets, Env: f.env, Rows: f.rows, Shard: shard}
	var sheet *table.Sheet
	var rows tableRows
	printHeader := table.Head
	if f.contract {
		rows, err = table.ChoosePredictions(a.catalog, selection)
		printHeader = table.PredictionHead
	} else {
		sheet, err = table.Choose(a.catalog, selection)
		rows = sheet
	}
	if err != nil {
		return err
	}
	ignoreSIGPIPE()
	var writeErr error
	printRow := func(r *table.Row) {
		if f.json {
			return
		}
		if printHeader != nil {
			writeErr, printHeader = printHeader(a.stdout), nil
		}
		writeErr = cmp.Or(writeErr, r.Text(a.stdout))
	}
	var t *table.Table
	if len(f.merge) == 0 {
		t = a.runTable(ctx, f, rows, printRow)
		err = rows.Save(t, f.store)
	} else if t, err = sheet.Merge(f.merge); err == nil {
		for i := range t.Rows {
			printRow(&t.Rows[i])
		}
	}
	if err = cmp.Or(err, writeErr); err != nil {
		return err
	}
	summary := t.Matrix()
	return a.printDespite(f.writeJUnit(summary), func() error {
		return a.printResult(f.json, t, summary.Exit(), func() error { return t.Text(a.stdout) })
	})
}

func (a *app) runTable(ctx context.Context, f *matrixFlags, rows tableRows, printRow func(*table.Row)) *table.Table {
	ctx, stop := a.cancelOnSignal(ctx, "healing and stopping; unfinished rows will be unknown")
	defer stop()
	progress := a.newProgress(&runFlags{progress: f.progress}, rows.Len(), "rows")
	defer progress.stop()
	return rows.Run(ctx, table.Options{
		Seed: f.seed, Seeds: f.seeds, Jobs: f.jobs, Store: f.store, Hooks: a.hooks(),
		Recognize: a.newRecognizer(ctx, progress),
		Ended: func(r *table.Row) {
			progress.recordVerdict(judge.Summary{Verdict: string(r.Status)})
			progress.withLineCleared(func() { printRow(r) })
		},
	})
}
