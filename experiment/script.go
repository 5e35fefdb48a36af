// Runs in which a Go function chooses the faults. The function is not saved with the run, so only its
// test can repeat such a run.

package experiment

import (
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

// Script replaces the plan of a run. See assaytest.Script.
type Script struct {
	// Run is called once during the load, like a nemesis.Script. Its error is saved with the run, and
	// does not affect the verdict.
	Run func(ctx context.Context, d *nemesis.Director) error
	// Command is the command that runs the script again.
	Command string
}

// scriptRun is a Script and its outcome.
type scriptRun struct {
	*Script
	faults  []string
	failure error
}

// checkScript rejects a script that cannot be the source of the run's faults.
func (r Resolved) checkScript(hooks Hooks) error {
	switch {
	case hooks.Script == nil:
		return nil
	case r.Env == EnvExternal || r.Remote.Compose != "":
		return errors.New("a script does not run on an existing cluster or a Compose project " +
			"(want an environment in which assay starts the nodes)")
	case len(r.faultList()) > 0 || r.Plan.Plan != nil || r.UpgradeTo != "":
		return errors.New("the script chooses the faults, so omit Nemesis, Plan and UpgradeTo")
	case r.IsVirtual() && hooks.Bubble == nil:
		return errors.New("a script cannot run in a simulation's child process (set Hooks.Bubble)")
	}
	return nil
}

func (s *scriptRun) run(ctx context.Context, d *nemesis.Director) {
	s.failure = s.Run(ctx, d)
	s.faults = d.Faults()
}

// describeIn writes what is known about the script into a run's manifest. s may be nil.
func (s *scriptRun) describeIn(m *harness.Manifest) {
	if s == nil {
		return
	}
	m.Scripted, m.Reproduce, m.Nemesis = true, s.Command, append([]string{}, s.faults...)
	if s.failure != nil {
		m.ScriptFailure = s.failure.Error()
	}
}

// scriptWarnings returns a warning if a run's script did not reach its end, or its assertions failed.
func scriptWarnings(m *harness.Manifest) []string {
	if m == nil || m.ScriptFailure == "" {
		return nil
	}
	return []string{"the verdict covers only the recorded history, and not this failure of the test's script: " + m.ScriptFailure}
}

// scriptedRunError returns the error for an attempt to repeat a scripted run without its script.
func scriptedRunError(path, command string) error {
	return fmt.Errorf("%s was recorded by a test's script, which is not saved with the run: "+
		"it can be checked, but not replayed, shrunk or used as a plan. Run the test again: %s", path, command)
}
