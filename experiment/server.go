package experiment

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// ready checks that the environment can be used, and fetches the program of the target.
func (p *prepared) ready(ctx context.Context, hooks Hooks) error {
	if err := p.env.reachable(ctx); err != nil {
		return err
	}
	return p.fetch(ctx, hooks)
}

// fetch makes the programs of all the experiment's versions ready.
func (p *prepared) fetch(ctx context.Context, hooks Hooks) error {
	if err := p.fetchInitial(ctx, hooks); err != nil {
		return err
	}
	return p.fetchUpgrade(ctx, hooks)
}

// fetchInitial makes the program of the target ready, unless that is done. From then on the
// experiment names the version that was found.
func (p *prepared) fetchInitial(ctx context.Context, hooks Hooks) (err error) {
	if !p.needsServer() || p.config.Program != "" {
		return nil
	}
	defer harness.Guard("a catalog entry", &err)
	wanted := target.Wanted{Version: p.Options[target.OptVersion], Program: p.Program, Clock: p.shiftsClocks()}
	at, err := p.target.Server.Fetch(ctx, wanted, cmp.Or(hooks.Stderr, io.Discard))
	if err != nil {
		return err
	}
	spec := p.asked
	spec.Options = with(spec.Options, target.OptVersion, at.Version)
	if at.Version != p.options[target.OptVersion] { // its options and its promise may be others
		found, err := p.catalog.prepare(spec)
		if err != nil {
			return fmt.Errorf("%s has version %s: %w", at.From, at.Version, err)
		}
		found.here, found.abandon, found.replayOf, found.draws = p.here, p.abandon, p.replayOf, p.draws
		*p = *found
	}
	p.asked.Options, p.config.Program, p.server = spec.Options, at.Path, at
	return nil
}

// withCacheHint returns the error of a run. If a fetched server failed before the first operation,
// it names the cache entry: a damaged one would fail every later run too.
func (p *prepared) withCacheHint(out outcome) error {
	if out.err == nil || !p.server.Cached || out.Interrupted || out.Ops != (histories.OpCounts{}) {
		return out.err
	}
	return fmt.Errorf("%w (if the cached server is damaged, delete %s to fetch it again)", out.err, p.server.From)
}
