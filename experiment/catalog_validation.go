package experiment

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
)

// validateEntries returns an error if a catalog entry has a missing or duplicate name, or lacks a
// required field. It also returns the set of faults, which it builds in order to validate them.
func (c Catalog) validateEntries() (*nemesis.Set, error) {
	targetsErr := validateList("target", c.Targets, func(t *target.Target) (string, error) {
		if t == nil {
			return "", errors.New("it is nil")
		}
		return t.Name, t.Check()
	})
	workloadsErr := validateList("workload", c.Workloads, func(w Workload) (string, error) {
		if w.New == nil || w.Judging == nil {
			return w.Name, errors.New("it needs both New and Judging")
		}
		return w.Name, nil
	})
	environmentsErr := validateList("environment", c.Environments, func(e Environment) (string, error) {
		if e.New == nil {
			return e.Name, errors.New("it needs New")
		}
		return e.Name, nil
	})
	faults, faultsErr := nemesis.NewSet(c.Faults...)
	return faults, cmp.Or(targetsErr, workloadsErr, environmentsErr, faultsErr)
}

// validateList validates the catalog entries of one kind, such as the targets.
func validateList[T any](kind string, entries []T, check func(T) (name string, err error)) error {
	seen := make(map[string]bool, len(entries))
	for i, entry := range entries {
		name, err := check(entry)
		switch {
		case name == "" && err == nil:
			return fmt.Errorf("%s %d of the catalog has no name", kind, i+1)
		case name == "":
			return fmt.Errorf("%s %d of the catalog: %w", kind, i+1, err)
		case err != nil:
			return fmt.Errorf("%s %q of the catalog: %w", kind, name, err)
		case seen[name]:
			return fmt.Errorf("the catalog has two entries for %s %q: remove or rename one", kind, name)
		}
		seen[name] = true
	}
	return nil
}
