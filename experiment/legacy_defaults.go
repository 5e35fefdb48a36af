// Upgrades the runs that were recorded with other defaults.

package experiment

import (
	"encoding/json"
	"fmt"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/workloads/queue"
)

// stateVendorPreset makes the experiment and the reproduce command of a run without a preset state
// the defaults that it had. The defaults of dledger mode have not changed.
func stateVendorPreset(m *harness.Manifest) error {
	_, hasPreset := m.Options[reference.OptPreset]
	if hasPreset || m.Target != reference.Name || m.Mode == reference.DLedger {
		return nil
	}
	m.Options = withOption(m.Options, reference.OptPreset, reference.PresetVendor)
	var spec *Spec
	if m.Recording.Spec != nil {
		if err := json.Unmarshal(m.Recording.Spec, &spec); err != nil {
			return fmt.Errorf("its experiment cannot be read: %w", err)
		}
	}
	isSwarm := spec != nil && spec.isSwarm() // the seed in its command chooses the durability options
	if m.Reproduce != "" && !m.Scripted && !isSwarm {
		m.Reproduce += " --set " + reference.OptPreset + "=" + reference.PresetVendor
	}
	if spec == nil {
		return nil
	}
	if isSwarm { // with a preset, the seed would choose differently
		spec.Options, spec.Nodes = explicitSpec(*spec, m).Options, m.Nodes+legacyControllerCount(m, m.Options)
		spec.pin(settingNodes)
	}
	spec.Options = withOption(spec.Options, reference.OptPreset, reference.PresetVendor)
	var err error
	m.Recording.Spec, err = json.Marshal(spec)
	return err
}

// stateQueueLoad makes the experiment of a queue that had no option large state the load that it had.
// Up to 3f75ddff, all messages were small, and by default no delivery was held or abandoned.
func stateQueueLoad(spec *Spec, m *harness.Manifest) {
	_, hasLarge := m.Options["large"]
	_, isBuiltIn := m.Options["abandon"] // a program may have its own workload of that name
	if m.Workload != queue.Name || !isBuiltIn || hasLarge {
		return
	}
	spec.Options = withOption(spec.Options, "large", "0")
	spec.Options["abandon"], spec.Options["hold"] = m.Options["abandon"], m.Options["hold"]
}
