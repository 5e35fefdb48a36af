package assess

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Audit reports what the topics of the live cluster at s.Remote can lose: the named topics, or all.
// It only reads. Of the other fields of s, it uses Target and Options.
func Audit(ctx context.Context, c experiment.Catalog, s experiment.Spec, topics []string) (_ *target.Audit, err error) {
	defer harness.Guard("a catalog entry", &err)
	t, err := c.Target(s.Target)
	if err != nil {
		return nil, err
	}
	unsupported := fmt.Errorf("target %s cannot audit a live cluster: give its configuration files or options instead", t.Name)
	if t.Attach == nil {
		return nil, unsupported
	}
	remote, err := s.Remote.Resolve()
	if err != nil {
		return nil, err
	}
	if len(remote.Bootstrap) == 0 {
		return nil, errors.New("--bootstrap is empty (want host:port)")
	}
	remote.Existing, remote.Dial = true, (&net.Dialer{}).DialContext
	attached, err := t.Attach(ctx, target.Config{Mode: t.Modes[0].Name, Options: s.Options}, remote)
	if err != nil {
		return nil, err
	}
	defer attached.Close()
	if attached.Audit == nil {
		return nil, unsupported
	}
	return attached.Audit(ctx, topics)
}
