package experiment

import (
	"encoding/json"
	"fmt"

	"github.com/assay-project/assay/harness"
)

// Portable removes from a manifest what is true only on the machine of the run: the command line
// and the names of directories. at is the directory in which the run will be. The command that
// repeats the experiment names it if the run had its own plan.
func (c Catalog) Portable(m *harness.Manifest, at string) error {
	m.Command, m.Recording.ReplayOf = []string{}, ""
	if m.Format < 3 || m.Recording.Spec == nil {
		return nil // an older command names no directories that matter, and is not to be made anew
	}
	var spec Spec
	if err := json.Unmarshal(m.Recording.Spec, &spec); err != nil {
		return fmt.Errorf("invalid experiment in the manifest: %w", err)
	}
	d := c.Default()
	spec.Keep, spec.Store, spec.Program = d.Keep, d.Store, ""
	if spec.Plan.Plan != nil {
		spec.Plan.File = at
	}
	m.Reproduce = spec.command(c)
	var err error
	m.Recording.Spec, err = json.Marshal(spec)
	return err
}
