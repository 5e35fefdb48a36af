package experiment

import (
	"encoding/json"
	"fmt"

	"github.com/assay-project/assay/harness"
)

// Portable removes machine-specific data from a manifest: the command line and directory names. dir
// is the run's new directory, which the reproduce command refers to if the run had its own plan.
func (c Catalog) Portable(m *harness.Manifest, dir string) error {
	m.Command, m.Recording.ReplayOf = []string{}, ""
	if m.Format < 3 || m.Recording.Spec == nil {
		return nil // an older command names no relevant directories, and must not be regenerated
	}
	var spec Spec
	if err := json.Unmarshal(m.Recording.Spec, &spec); err != nil {
		return fmt.Errorf("invalid experiment in the manifest: %w", err)
	}
	defaults := c.Default()
	spec.Keep, spec.Store, spec.Program = defaults.Keep, defaults.Store, ""
	if spec.Plan.Plan != nil {
		spec.Plan.File = dir
	}
	if !m.Scripted {
		m.Reproduce = spec.command(c)
	}
	var err error
	m.Recording.Spec, err = json.Marshal(spec)
	return err
}
