// Decides whether containers run on assay's disk.

package experiment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/harness/target"
)

// diskNone is the value of the disk option that leaves the data of containers on plain volumes.
const diskNone = "none"

// containerDiskOptions returns diskOptions, and lets a run decline the disk.
func containerDiskOptions() []harness.Option {
	options := diskOptions()
	options[0].Values = append(options[0].Values, diskNone)
	options[0].Doc += "; with none, containers get no such disk"
	return options
}

// hasOptionalDisk reports whether the environment's nodes can run with or without assay's disk.
func (p *Prepared) hasOptionalDisk() bool {
	return p.env.OnDemand && hasOption(p.env.Options, p.config.Mode, optDisk)
}

// chooseDisk applies disk=none, or else enables an optional disk if the guarantee needs it.
func (p *Prepared) chooseDisk() error {
	switch {
	case !p.hasOptionalDisk():
	case p.Options[optDisk] == diskNone:
		if age, isSet := p.Options[optWriteback]; isSet {
			return fmt.Errorf("option %s=%s needs assay's disk, which %s=%s declines", optWriteback, age, optDisk, diskNone)
		}
		delete(p.options, optWriteback)
		clear(p.envOptions) // it is not nil, so no fault enables them
	case p.promisesSync():
		p.useEnvOptions()
	}
	return nil
}

// promisesSync reports whether only a sync can keep the guarantee.
func (p *Prepared) promisesSync() bool {
	g := &p.guarantee
	if g.NoAcks {
		return false
	}
	groups := max(1, g.Groups)
	members := mapSlice(target.NodeNames(max(1, p.Nodes/groups)), func(n harness.NodeID) string { return string(n) })
	_, acked := g.WhenAcked(members)
	return acked.Synced > 0 || slices.ContainsFunc(g.Risks(len(members)*groups), func(r contract.Risk) bool {
		return r.Scenario == contract.AllLosePower && r.Size == contract.SizeNone
	})
}

func isDiskLimit(l harness.Limit) bool { return l.Option == optDisk }

// withDiskLimit turns the error of containers that cannot have the disk into a limitsError, unless
// that limit was known.
func (r *Recording) withDiskLimit(err error) error {
	noDisk, ok := errors.AsType[*docker.DiskError](err)
	if !ok || slices.ContainsFunc(r.Limits, isDiskLimit) {
		return err
	}
	limit := harness.Limit{Reason: judge.OneLine(noDisk), Option: optDisk, Values: []string{diskExt4, diskPOSIX}, Fallback: diskNone}
	return &limitsError{limit.Reason, append(slices.Clip(r.Limits), limit)}
}
