package cli

import (
	"cmp"
	"context"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/experiment/table"
)

// table is `assay matrix --target`.
func (a *app) table(ctx context.Context, f *matrixFlags, shard series.Shard) error {
	sheet, err := table.Choose(a.catalog, table.Choice{Targets: f.targets, Env: f.env, Rows: f.rows, Shard: shard})
	if err != nil {
		return err
	}
	goOnUnread()
	var unread error
	head := table.Head
	show := func(r *table.Row) {
		if f.json {
			return
		}
		if head != nil {
			unread, head = head(a.stdout), nil
		}
		unread = cmp.Or(unread, r.Text(a.stdout))
	}
	var t *table.Table
	if len(f.merge) == 0 {
		t = a.runTable(ctx, f, sheet, show)
		err = sheet.Save(t, f.store)
	} else if t, err = sheet.Merge(f.merge); err == nil {
		for i := range t.Rows {
			show(&t.Rows[i])
		}
	}
	if err = cmp.Or(err, unread); err != nil {
		return err
	}
	sum := t.Matrix()
	if err := f.writeJUnit(sum); err != nil {
		return err
	}
	return a.answer(f.json, t, sum.Exit(), func() error { return t.Text(a.stdout) })
}

func (a *app) runTable(ctx context.Context, f *matrixFlags, sheet *table.Sheet, show func(*table.Row)) *table.Table {
	ctx, stop := a.interruptible(ctx, "healing and stopping; unfinished rows will be unknown")
	defer stop()
	progress := a.newProgress(&runFlags{progress: f.progress}, sheet.Len(), "rows")
	defer progress.stop()
	return sheet.Run(ctx, table.Options{
		Seed: f.seed, Seeds: f.seeds, Jobs: f.jobs, Store: f.store, Hooks: a.hooks(),
		Ended: func(r *table.Row) {
			progress.finished(judge.Summary{Verdict: string(r.Status)})
			progress.beside(func() { show(r) })
		},
	})
}
