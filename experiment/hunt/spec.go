// Uses or rejects the fields of Options.Spec that a hunt would otherwise choose itself.

package hunt

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/nemesis"
)

func (o *Options) applySpec(c experiment.Catalog) error {
	s := &o.Spec
	listsFaults := len(s.Nemesis) > 0 && !slices.Equal(s.Nemesis, []string{nemesis.Swarm})
	switch {
	case listsFaults, s.Plan != experiment.PlanFile{}:
		return errors.New("a hunt chooses its own faults, so omit the spec's Nemesis and Plan")
	case s.Gate.MaxUnavailable != 0:
		return errors.New("a hunt chooses how long its faults last, so omit the spec's Gate.MaxUnavailable")
	}
	workload := s.Workload
	isPinned := slices.Contains(s.Pinned, "workload") && len(o.Workloads) == 0 // --workload pins it, but fills only the list
	if s.Complete && workload == c.Default().Workload && !isPinned {
		workload = ""
	}
	return cmp.Or(s.Gate.Validate(), limitTo(&o.Modes, "mode", s.Mode), limitTo(&o.Workloads, "workload", workload))
}

// limitTo makes a stated mode or workload the only one to search, unless a list already includes it.
func limitTo(searched *[]string, kind, stated string) error {
	switch {
	case stated == "":
	case len(*searched) == 0:
		*searched = []string{stated}
	case !slices.Contains(*searched, stated) && !slices.Contains(*searched, "all"):
		return fmt.Errorf("the spec has %s %s, but the hunt searches only %q: omit one of them", kind, stated, *searched)
	}
	return nil
}
