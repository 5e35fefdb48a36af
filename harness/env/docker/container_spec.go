package docker

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
)

// checkSystem returns an error if a system cannot run in containers.
func checkSystem(sys *target.System) error {
	switch {
	case sys.Container == nil:
		return fmt.Errorf("it does not run in containers: %w", harness.ErrUnsupported)
	case len(sys.Nodes) > maxNodes:
		return fmt.Errorf("%d nodes do not fit in a container network (want 1 to %d)", len(sys.Nodes), maxNodes)
	}
	for _, id := range sys.Nodes {
		if err := fleet.CheckName("node", string(id), "containers"); err != nil {
			return err
		}
	}
	return nil
}

// containerSpec holds the settings from which a node's container is created, and recreated after a
// disk wipe. The container's entry point is the agent (`assay agent`), which writes the node's
// files and then executes the node.
type containerSpec struct {
	baseImage  string // the image that the target names
	image      string
	stopSignal string   // empty for the image's
	logDir     string   // the directory of the server's own log files in the container
	args       []string // arguments for the assay entry point; nil uses the image's default
	env        map[string]string
	dataDir    string // the volume's mount point; empty if there is no volume
	fileBytes  int64  // the total size of the files that the agent writes at each start
	checks     map[string]func(dir string) error
}

// newContainerSpec validates and converts the target's container description. It leaves image
// unset.
func newContainerSpec(c target.Container) (containerSpec, error) {
	switch {
	case c.Image != "" && c.Build != nil:
		return containerSpec{}, fmt.Errorf("it names image %q and a build context (want one of them)", c.Image)
	case c.Image == "" && c.Build == nil && len(c.Command) == 0:
		return containerSpec{}, errors.New("it names neither an image nor a command (want one of them)")
	case c.Data != "" && (!path.IsAbs(c.Data) || path.Clean(c.Data) != c.Data || c.Data == "/"):
		return containerSpec{}, fmt.Errorf("its data is at %q (want a clean absolute path)", c.Data)
	case c.Logs != "" && (!path.IsAbs(c.Logs) || c.Data != "" && strings.HasPrefix(path.Clean(c.Logs)+"/", c.Data+"/")):
		return containerSpec{}, fmt.Errorf("its logs are at %q (want an absolute path outside of its data)", c.Logs)
	}
	files, err := agent.EncodeFiles(c.Files)
	if err != nil {
		return containerSpec{}, err
	}
	if _, err := agent.EncodeFiles(c.Initial); err != nil {
		return containerSpec{}, err
	}
	if err := target.CheckStopSignal(c.StopSignal); err != nil {
		return containerSpec{}, err
	}
	s := containerSpec{
		stopSignal: c.StopSignal,
		baseImage:  c.Image,
		dataDir:    c.Data,
		logDir:     c.Logs,
		checks:     c.Checks,
		env:        map[string]string{agent.ContainerEnv: "1", agent.FilesEnv: files, agent.DataEnv: c.Data, agent.LogsEnv: c.Logs},
	}
	if c.User != "" {
		s.env[agent.UserEnv] = c.User
	}
	for _, f := range c.Files {
		s.fileBytes += int64(len(f))
	}
	for _, variable := range c.Env {
		key, value, ok := strings.Cut(variable, "=")
		if _, reserved := s.env[key]; !ok || key == "" || reserved {
			return containerSpec{}, fmt.Errorf("bad environment variable %q (want KEY=VALUE, with a key that assay does not reserve)",
				variable)
		}
		s.env[key] = value
	}
	if len(c.Command) > 0 {
		s.args = append(runNodeArgs(), c.Command...)
	}
	return s, nil
}

// runNodeArgs returns the assay arguments that precede a node's command.
func runNodeArgs() []string { return []string{"agent", agent.CmdRunNode, "--"} }
