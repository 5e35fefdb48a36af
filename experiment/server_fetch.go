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

// Ready checks that the environment is available, and fetches the target's executable. The
// experiment then has the version that was found.
func (p *Prepared) Ready(ctx context.Context, hooks Hooks) error {
	if err := p.env.checkAvailable(ctx); err != nil {
		return err
	}
	return p.fetch(ctx, hooks)
}

// fetch locates or downloads the server executable of each version that the experiment uses. It
// precedes every run, so it also checks that the secrets are known.
func (p *Prepared) fetch(ctx context.Context, hooks Hooks) error {
	if err := p.requireSecrets(); err != nil {
		return err
	}
	if err := p.fetchInitial(ctx, hooks); err != nil {
		return err
	}
	return p.fetchUpgrade(ctx, hooks)
}

// fetchInitial locates or downloads the initial version's executable, if that is still necessary.
// It then pins the experiment to the version that it found.
func (p *Prepared) fetchInitial(ctx context.Context, hooks Hooks) (err error) {
	if !p.needsServer() || p.config.Program != "" {
		return nil
	}
	defer harness.Guard("a catalog entry", &err)
	wanted := target.Wanted{Version: p.Options[target.OptVersion], Program: p.Program, Clock: p.shiftsClocks()}
	location, err := p.target.Server.Fetch(ctx, wanted, cmp.Or(hooks.Stderr, io.Discard))
	if err != nil {
		return err
	}
	spec := p.requested
	spec.Options = withOption(spec.Options, target.OptVersion, location.Version)
	if location.Version != p.options[target.OptVersion] { // the options and the guarantee may depend on the version
		resolved, err := spec.Prepare()
		if err != nil {
			return fmt.Errorf("%s has version %s: %w", location.From, location.Version, err)
		}
		*p = *resolved
	}
	p.requested.Options, p.config.Program, p.server = spec.Options, location.Path, location
	return nil
}

// withCacheHint returns the error of a run. If a fetched server failed before the first operation,
// it names the cache entry: a damaged one would fail every later run too.
func (p *Prepared) withCacheHint(out Outcome) error {
	if out.Err == nil || !p.server.Cached || out.Interrupted || out.Ops != (histories.OpCounts{}) {
		return out.Err
	}
	return fmt.Errorf("%w (if the cached server is damaged, delete %s to fetch it again)", out.Err, p.server.From)
}
