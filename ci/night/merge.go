// This file combines the output directories of shards into one nightly run.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment/series"
)

var errNoShard = errors.New("no shard")

// merge replaces the results in s with those of the shards. It records missing or incomplete shards
// in the merged plan.
func (s store) merge(ctx context.Context, dirs []string) error {
	merged, err := mergePlans(dirs)
	if errors.Is(err, errNoShard) {
		return cmp.Or(s.checkMergeTarget(), err)
	}
	if err := cmp.Or(err, s.checkMergeTarget()); err != nil {
		return err
	}
	for _, name := range mergedDirs() {
		if err := os.RemoveAll(s.path(name)); err != nil {
			return err
		}
	}
	// The plan marks the directory as a merged run, which stays unfinished until it has all results.
	if err := series.WriteJSON(s.path("plan.json"), merged); err != nil {
		return err
	}
	for i, dir := range dirs {
		if err := s.importShard(ctx, dir); err != nil {
			r := unreadableResult(fmt.Sprint("directory-", i+1), err)
			if err := s.writeResult(&r); err != nil {
				return err
			}
		}
	}
	merged.Finished = len(merged.ShardProblems) == 0
	return series.WriteJSON(s.path("plan.json"), merged)
}

func mergedDirs() []string { return []string{"results", "runs", "left", "hunts", binariesDir} }

// checkMergeTarget fails if a merge would remove anything that no merge created.
func (s store) checkMergeTarget() error {
	old, _, err := s.load()
	if err == nil && old.Shard != 0 {
		return fmt.Errorf("%s already contains a nightly run: give another --out", s)
	}
	isMerge := err == nil && old.Shards > 0
	for _, name := range mergedDirs() {
		if _, err := os.Lstat(s.path(name)); err == nil && !isMerge {
			return fmt.Errorf("%s is not from an earlier merge: give another --out", s.path(name))
		}
	}
	return nil
}

func mergePlans(dirs []string) (merged *plan, err error) {
	isPresent := make(map[int]bool)
	for _, dir := range dirs {
		p := new(plan)
		if series.ReadJSON(store(dir).path("plan.json"), p) != nil {
			continue // reported as a missing shard below
		}
		if merged == nil {
			merged = new(*p)
			merged.Shard, merged.Finished, merged.Unavailable = 0, false, make(map[string]string)
		}
		switch {
		case p.Shard == 0 || isPresent[p.Shard]:
			return nil, fmt.Errorf("%s is not a distinct shard: give each shard's directory once", dir)
		case p.Seed != merged.Seed || p.Shards != merged.Shards || p.Budget != merged.Budget || p.Seeds != merged.Seeds:
			return nil, fmt.Errorf("%s and %s are from different runs: shards need the same --seed, --budget and shard count", dir, dirs[0])
		case !slices.Equal(p.Systems, merged.Systems):
			return nil, fmt.Errorf("%s and %s are from different runs: shards need the same --systems", dir, dirs[0])
		case p.Schedule != merged.Schedule:
			return nil, fmt.Errorf("%s and %s divide their work differently: merge shards of one version of ci/nightly", dir, dirs[0])
		case p.Commit != merged.Commit:
			return nil, fmt.Errorf("%s tested commit %s, and %s tested %s: merge shards of one commit",
				dir, p.Commit, dirs[0], merged.Commit)
		}
		isPresent[p.Shard] = true
		merged.addShard(p)
	}
	if merged == nil {
		return nil, fmt.Errorf("%w in %s: give directories that ci/nightly --shard wrote", errNoShard, strings.Join(dirs, ", "))
	}
	for i := range merged.Shards {
		if !isPresent[i+1] {
			merged.addShardProblem(i+1, "has no results")
		}
	}
	return merged, nil
}

func (p *plan) addShard(shard *plan) {
	if shard.StartTime.Before(p.StartTime) { // it identifies the night, whatever the order of the shards
		p.StartTime = shard.StartTime
	}
	if !p.mergeHistory(shard) {
		p.addShardProblem(shard.Shard, "had a different failure history (give all shards the same --past)")
	}
	if !shard.Finished {
		p.addShardProblem(shard.Shard, "was interrupted (continue it with --resume)")
	}
	for stage, reason := range shard.Unavailable {
		if p.Unavailable[stage] != dockerHangs {
			p.Unavailable[stage] = reason
		}
	}
}

func (p *plan) addShardProblem(shard int, what string) {
	p.ShardProblems = append(p.ShardProblems, fmt.Sprintf("shard %d/%d %s", shard, p.Shards, what))
}

// importShard copies a shard's results, runs and binary. It continues after an error.
func (s store) importShard(ctx context.Context, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	from := store(dir)
	p, done, err := from.load()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		p, done = new(plan), from.loadResults()
	case !p.Finished:
		if it, ok := p.nextItem(done); ok {
			if r := from.recoverKilled(ctx, &it); r != nil {
				done[it.ID] = *r
			}
		}
	}
	for _, id := range done.ids() {
		r := done[id]
		err = errors.Join(err, s.importRuns(from, &r), s.writeResult(&r))
	}
	return errors.Join(err, s.copyDir(from, "hunts"), s.importBinary(from, p.Shard, done))
}

// importRuns copies a result's runs up to the quota, and removes the others from the result.
func (s store) importRuns(from store, r *result) (err error) {
	runQuota, leftoverQuota := s.remainingQuota("")
	for i := range r.Outcomes {
		o := &r.Outcomes[i]
		if leftoverQuota <= 0 {
			o.LeftoverDir = ""
		}
		dirs := sliceIfNonEmpty(o.LeftoverDir)
		if isCopiedWhole := r.Item.Stage == stageSystems || r.Item.Stage == stageMutants; !isCopiedWhole {
			o.Runs = o.Runs[:min(len(o.Runs), o.usableQuota(runQuota))]
			runQuota -= len(o.Runs)
			dirs = append(dirs, o.Runs...)
		}
		for _, dir := range dirs {
			err = errors.Join(err, s.copyDir(from, dir))
		}
	}
	if r.Item.Stage == stageMutants {
		err = errors.Join(err, s.copyDir(from, r.Item.dir()))
	}
	return err
}

func (s store) copyDir(from store, name string) error {
	err := os.CopyFS(s.path(name), os.DirFS(from.path(name)))
	if errors.Is(err, fs.ErrNotExist) { // CI artifacts omit empty directories
		return nil
	}
	return err
}
