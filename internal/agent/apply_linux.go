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

// startWait bounds how long applyRules waits for a container that is just starting.
const startWait = 5 * time.Second

// applyRules replaces all rules of this container at once and reports what the replaced ones did.
func applyRules(set RuleSet) (Report, error) {
	if err := waitForNode(); err != nil {
		return Report{}, err
	}
	return shape(&set)
}

// waitForNode returns when the container's first process is no longer run-node: until then that one
// is about to apply the rules it was started with, and would undo newer ones.
func waitForNode() error {
	if os.Getpid() == 1 {
		return nil
	}
	for end := time.Now().Add(startWait); ; {
		first, err := os.ReadFile("/proc/1/cmdline")
		if err != nil {
			return fmt.Errorf("inspect the container's first process: %w", err)
		}
		if !isRunNode(first) {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("the node has not started within %v", startWait)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// isRunNode reports whether a process whose arguments are cmdline (proc(5): each ends in a zero
// byte) is still run-node. Only the first arguments count: the node's own may have the same words.
func isRunNode(cmdline []byte) bool {
	args := bytes.SplitN(cmdline, []byte{0}, 4)
	return len(args) == 4 && string(args[1]) == "agent" && string(args[2]) == CmdRunNode
}

// runNode writes the node's files and applies the rules in a file, so that a node that comes back
// into a split never hears through it. Then it becomes the node, whose command is looked for in
// PATH as a shell would. It returns only errors.
func runNode(command []string, rules string, stderr io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this executable: %w", err)
	}
	path, err := exec.LookPath(command[0])
	if err != nil {
		return fmt.Errorf("start the node %q: %w", command, err)
	}
	if err := applyFile(self, rules, stderr); err != nil {
		return err
	}
	if err := prepare(stderr); err != nil {
		return err
	}
	if _, err := os.Stat(DiskPath); err == nil {
		path, command = self, append([]string{self, "agent", CmdRunDisk, "--"}, command...)
	}
	return fmt.Errorf("start the node %q: %w", command, syscall.Exec(path, command, os.Environ()))
}

// preparedPath exists once the container has carried out its First.
const preparedPath = "/etc/assay/prepared"

// prepare does what came with the environment: it writes the files, and prepares an empty disk.
func prepare(output io.Writer) (err error) {
	var first First
	if _, err := os.Stat(preparedPath); err != nil && os.Getenv(FirstEnv) != "" {
		if err := json.Unmarshal([]byte(os.Getenv(FirstEnv)), &first); err != nil {
			return fmt.Errorf("decode the node's first files: %w", err)
		}
	}
	var files map[string][]byte
	if encoded, ok := os.LookupEnv(FilesEnv); ok {
		if files, err = DecodeFiles(encoded); err != nil {
			return err
		}
	}
	if err := cmp.Or(writeFiles(first.Files), writeFiles(files), os.Unsetenv(FilesEnv), os.Unsetenv(FirstEnv)); err != nil {
		return err
	}
	if len(first.Command) > 0 {
		cmd := exec.Command(first.Command[0], first.Command[1:]...)
		cmd.Stdout, cmd.Stderr = output, output
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("prepare an empty disk: %w", err)
		}
	}
	if len(first.Command)+len(first.Files) == 0 {
		return nil
	}
	return writeFiles(map[string][]byte{preparedPath: nil})
}

func writeFiles(files map[string][]byte) error {
	for path, content := range files {
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return fmt.Errorf("write the node's file %s: %w", path, err)
		}
	}
	return nil
}

func applyFile(self, path string, stderr io.Writer) error {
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
		// A child of what becomes the node: nobody waits for it, so that it stays in the process
		// table when it has ended, until the container stops. That is one entry per start under a
		// delay.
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
