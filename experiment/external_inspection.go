// Inspects an existing cluster, which a canary does only after its run has begun.

package experiment

import (
	"context"
	"errors"
	"maps"
	"net"
	"sync/atomic"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// IsResumable reports whether the run is a canary on a cluster that outlives it.
func (r *Remote) IsResumable() bool { return r.Canary && r.Compose == "" }

// inspect reads the cluster's nodes, partitions and settings into cfg.Found. A canary must be able
// to start while its cluster is down, so its spec is first prepared with a placeholder, and
// again by Recording.Attach.
func (p *Prepared) inspect(ctx context.Context, cfg *external.Config) (err error) {
	switch {
	case !p.Remote.IsResumable():
		cfg.Found, err = external.Inspect(ctx, *cfg)
	case p.Remote.inspected != nil:
		*cfg = *p.Remote.inspected
	default:
		err = inspectOffline(ctx, *cfg)
		cfg.Found = target.Found{
			Nodes:      target.NodeNames(p.Nodes),
			Partitions: max(1, cfg.Remote.Partitions),
			Options:    cfg.Config.Options,
		}
	}
	return err
}

// inspectOffline returns the errors that an inspection finds before it connects.
func inspectOffline(ctx context.Context, cfg external.Config) error {
	var dialed atomic.Bool
	cfg.Remote.Dial = func(context.Context, string, string) (net.Conn, error) {
		dialed.Store(true)
		return nil, target.ErrUnavailable
	}
	_, err := external.Inspect(ctx, cfg)
	if dialed.Load() || target.IsUnavailable(err) || errors.Is(err, target.ErrNoTopic) {
		return nil
	}
	return err
}

// Attach prepares the run again for a cluster that a canary has inspected, and rewrites its
// manifest. It returns the new workload.
func (r *Recording) Attach(cluster *external.Config) (harness.Workload, error) {
	spec := r.requested
	spec.Remote.inspected = cluster
	p, err := spec.Prepare()
	if err != nil {
		return nil, err
	}
	r.Prepared = *p
	r.Manifest.Nodes, r.Manifest.Options = r.Nodes, maps.Clone(r.options)
	return r.workload, r.Dir.WriteJSON(histories.ManifestFile, r.Manifest)
}
