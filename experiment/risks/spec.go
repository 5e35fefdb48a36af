package risks

import (
	"maps"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// Spec holds the settings of an experiment that configuration files and remedies may change.
type Spec struct {
	Target      string // with an optional @version
	Mode        string
	Nodes       int
	NodesPinned bool // Nodes was stated, and is not a default
	Options     map[string]string
}

// With returns a copy of the spec with the node count and options that change sets.
func (s Spec) With(change target.Config) Spec {
	s.Options = maps.Collect(maps.All(s.Options))
	maps.Copy(s.Options, change.Options)
	if change.Nodes > 0 {
		s.Nodes = change.Nodes
		s.NodesPinned = true
	}
	return s
}

// Apply returns a copy of the spec with a remedy's change made. It never removes nodes.
func (s Spec) Apply(c target.Change) Spec {
	if c.Set[target.OptVersion] != "" {
		s.Target, _, _ = strings.Cut(s.Target, "@")
	}
	return s.With(target.Config{Nodes: max(s.Nodes, c.Nodes), Options: c.Set})
}

// Resolver resolves a Spec. It returns an error if the configuration is invalid.
type Resolver func(Spec) (*Resolved, error)

// Resolved is the effective configuration of a Spec.
type Resolved struct {
	Target    *target.Target
	Config    target.Config
	Nodes     int
	Stated    map[string]string // the options that were given
	Options   map[string]string // effective options of target, workload and environment
	Guarantee contract.Promise
}

// Risks returns the loss that the configuration allows in each failure scenario.
func (p *Resolved) Risks() []contract.Risk { return p.RiskSet(nil) }
