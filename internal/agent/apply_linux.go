package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// nodeStartTimeout bounds how long applyRules waits for a container that is just starting.
const nodeStartTimeout = 5 * time.Second

// applyRules atomically replaces all rules of this container, and returns the packet counts of the
// old rules.
func applyRules(set RuleSet) (Report, error) {
	if err := waitForNode(); err != nil {
		return Report{}, err
	}
	return dispatchRules(&set)
}

// waitForNode waits until the container's entry point, `assay agent run-node`, has replaced itself
// with the node. Until then, run-node may still apply its initial rules, which would overwrite
// newer ones.
func waitForNode() error {
	if os.Getpid() == 1 {
		return nil
	}
	for deadline := time.Now().Add(nodeStartTimeout); ; {
		cmdline, err := os.ReadFile("/proc/1/cmdline")
		if err != nil {
			return fmt.Errorf("inspect the container's first process: %w", err)
		}
		if !isRunNode(cmdline) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the node has not started within %v", nodeStartTimeout)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// isRunNode reports whether cmdline, a NUL-terminated argument list as in proc(5), belongs to
// run-node. It checks only the leading arguments, because the node's arguments may contain the same
// words.
func isRunNode(cmdline []byte) bool {
	args := bytes.SplitN(cmdline, []byte{0}, 4)
	return len(args) == 4 && string(args[1]) == "agent" && string(args[2]) == CmdRunNode
}

// runNode applies the rules in rulesPath, writes the node's files, and execs the node's command,
// which it looks up in PATH. The rules come first, so that no packet crosses a network partition
// while a node restarts. It returns only on failure.
func runNode(command []string, rulesPath string, stderr io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this executable: %w", err)
	}
	path, err := exec.LookPath(command[0])
	if err != nil {
		return fmt.Errorf("start the node %q: %w", command, err)
	}
	if err := applyRulesFile(self, rulesPath, stderr); err != nil {
		return err
	}
	switch disk, diskErr := readDisk(); {
	case errors.Is(diskErr, os.ErrNotExist):
		err = cmp.Or(prepareFiles(stderr), skipEarlierPIDs())
	case diskErr != nil:
		return diskErr
	default:
		if err = unmountNestedVolumes(disk.Data); err == nil {
			err = prepareFiles(stderr)
		}
		path, command = self, append([]string{self, "agent", CmdRunDisk, "--"}, command...)
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("start the node %q: %w", command, syscall.Exec(path, command, os.Environ()))
}

// firstBootMarkerPath exists once the container has initialized its empty disk.
const firstBootMarkerPath = "/etc/assay/prepared"

// prepareFiles writes the files in FilesEnv. At the container's first start, it also initializes
// the empty disk as FirstBootEnv describes.
func prepareFiles(output io.Writer) (err error) {
	var firstBoot FirstBoot
	if _, err := os.Stat(firstBootMarkerPath); err != nil && os.Getenv(FirstBootEnv) != "" {
		if err := json.Unmarshal([]byte(os.Getenv(FirstBootEnv)), &firstBoot); err != nil {
			return fmt.Errorf("decode the node's first files: %w", err)
		}
	}
	var files map[string][]byte
	if encoded, ok := os.LookupEnv(FilesEnv); ok {
		if files, err = DecodeFiles(encoded); err != nil {
			return err
		}
	}
	if err := cmp.Or(writeFiles(firstBoot.Files), writeFiles(files), os.Unsetenv(FilesEnv), os.Unsetenv(FirstBootEnv)); err != nil {
		return err
	}
	if len(firstBoot.Command) > 0 {
		cmd := exec.Command(firstBoot.Command[0], firstBoot.Command[1:]...)
		cmd.Stdout, cmd.Stderr = output, output
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("prepare an empty disk: %w", err)
		}
	}
	if len(firstBoot.Command)+len(firstBoot.Files) == 0 {
		return nil
	}
	return writeFiles(map[string][]byte{firstBootMarkerPath: nil})
}

func writeFiles(files map[string][]byte) error {
	for path, content := range files {
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return fmt.Errorf("write the node's file %s: %w", path, err)
		}
	}
	return nil
}

func applyRulesFile(self, path string, stderr io.Writer) error {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open the active rules: %w", err)
	}
	defer file.Close()
	set, err := Decode(file)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if len(set.Rules) == 0 {
		return nil
	}
	if set.HasDelays() {
		// After the exec, the daemon is a child of the node, which does not reap it. So it remains
		// a zombie from its exit until the container stops. That costs one process table entry per
		// start with an active delay.
		cmd := exec.Command(self, "agent", CmdDelay)
		cmd.Stderr = stderr
		if err := cmd.Start(); err != nil {
			return fmt.Errorf("start the delay process: %w", err)
		}
	}
	if _, err := applyRules(set); err != nil {
		return fmt.Errorf("apply the active rules: %w", err)
	}
	return nil
}
