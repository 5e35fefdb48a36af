package docker

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/agent"
)

// checkSystem says why a system cannot run in containers.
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

// setup is what a node's container is made from, again after each wipe.
type setup struct {
	base  string // the image that the target names
	image string
	first string   // the value of agent.FirstEnv for an empty disk; "": none
	logs  string   // target.Container.Logs
	args  []string // of the image's entry point, which is our program; nil: those of the image
	env   map[string]string
	data  string // where its volume is mounted; "": it has none
	files int64  // bytes that the agent writes at each start
}

// newSetup checks what a target says of a node's container, and returns the setup without its
// image.
func newSetup(c target.Container) (setup, error) {
	switch {
	case c.Image != "" && c.Build != nil:
		return setup{}, fmt.Errorf("it names image %q and a build context (want one of them)", c.Image)
	case c.Image == "" && c.Build == nil && len(c.Command) == 0:
		return setup{}, errors.New("it names neither an image nor a command (want one of them)")
	case c.Data != "" && (!path.IsAbs(c.Data) || path.Clean(c.Data) != c.Data || c.Data == "/"):
		return setup{}, fmt.Errorf("its data is at %q (want a clean absolute path)", c.Data)
	case c.Logs != "" && (!path.IsAbs(c.Logs) || c.Data != "" && strings.HasPrefix(path.Clean(c.Logs)+"/", c.Data+"/")):
		return setup{}, fmt.Errorf("its logs are at %q (want an absolute path outside of its data)", c.Logs)
	}
	files, err := agent.EncodeFiles(c.Files)
	if err != nil {
		return setup{}, err
	}
	s := setup{base: c.Image, data: c.Data, logs: c.Logs, env: map[string]string{agent.ContainerEnv: "1", agent.FilesEnv: files}}
	if len(c.Initial) > 0 || len(c.Format) > 0 {
		if s.first, err = (agent.First{Files: c.Initial, Command: c.Format}).Encode(); err != nil {
			return setup{}, err
		}
	}
	for _, f := range c.Files {
		s.files += int64(len(f))
	}
	for _, variable := range c.Env {
		key, value, ok := strings.Cut(variable, "=")
		if _, ours := s.env[key]; !ok || key == "" || ours {
			return setup{}, fmt.Errorf("bad environment variable %q (want KEY=VALUE, with a key that assay does not reserve)",
				variable)
		}
		s.env[key] = value
	}
	if len(c.Command) > 0 {
		s.args = append(runNode(), c.Command...)
	}
	return s, nil
}

// runNode are the arguments of our program that start a node, but for the node's own command.
func runNode() []string { return []string{"agent", agent.CmdRunNode, "--"} }
