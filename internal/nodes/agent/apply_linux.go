package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/nodes/machine"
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

// runNode applies the rules in rulesPath, writes the node's files, and execs the node's command or that
// of a Step, which it looks up in PATH. The rules come first, so that no packet crosses a network
// partition while a node restarts. It returns only on failure.
func runNode(command []string, rulesPath string, stderr io.Writer) error {
	disk, err := readDisk()
	hasDisk := !errors.Is(err, os.ErrNotExist)
	if hasDisk && err != nil {
		return err
	}
	if _, err := exec.LookPath(command[0]); err != nil && !hasDisk { // a disk may hold the program
		return fmt.Errorf("start the node %q: %w", command, err)
	}
	step, err := readStep()
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this executable: %w", err)
	}
	user, err := nodeUser()
	if err != nil {
		return err
	}
	if err := applyRulesFile(self, rulesPath, stderr); err != nil {
		return err
	}
	if hasDisk {
		err = unmountNestedVolumes(disk.Data)
	} else {
		err = skipEarlierPIDs()
	}
	if data := os.Getenv(DataEnv); err == nil && step.IsNewDisk && data != "" {
		err = emptyDirectory(data)
	}
	if err == nil {
		err = prepareFiles(step, user)
	}
	if err != nil {
		return err
	}
	if !hasDisk { // otherwise the disk needs them, and its machine drops them
		runtime.LockOSThread()
		if err := machine.DropCapabilities(); err != nil {
			return err
		}
	}
	if len(step.Command) > 0 {
		return execute(append([]string{self, "agent", CmdRunStep, "--"}, step.Command...))
	}
	if hasDisk {
		return execute(append([]string{self, "agent", CmdRunDisk, "--"}, command...))
	}
	if err := user.Become(); err != nil {
		return err
	}
	return execute(command)
}

// execute replaces this process with a command. It returns only on failure.
func execute(command []string) error {
	path, err := exec.LookPath(command[0])
	if err == nil {
		err = syscall.Exec(path, command, os.Environ())
	}
	return fmt.Errorf("start the node %q: %w", command, err)
}

// readStep reads StepPath. The step is empty if the file is missing.
func readStep() (step Step, err error) {
	text, err := os.ReadFile(StepPath)
	if errors.Is(err, os.ErrNotExist) {
		return step, nil
	}
	if err := cmp.Or(err, json.Unmarshal(text, &step)); err != nil {
		return step, fmt.Errorf("read how to prepare the node: %w", err)
	}
	return step, nil
}

// runStep runs the command of a Step, and returns its exit code. The command does not become PID 1,
// because the node's lock file may name that process, and must look stale.
func runStep(command []string) (int, error) {
	if _, err := os.Stat(DiskPath); err == nil {
		return runDisk(command, true)
	}
	user, err := nodeUser()
	if err != nil {
		return 0, err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if user != nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user.UID, Gid: user.GID, Groups: user.Groups}}
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		return 0, err
	}
	return int(machine.ExitStatusOf(cmd.ProcessState.Sys().(syscall.WaitStatus))), nil
}

// emptyDirectory removes the contents of dir. Mount points and the working directory are emptied
// too, but stay. Every mount below dir must therefore be a volume of the run.
func emptyDirectory(dir string) error {
	workDir, _ := os.Getwd() // a missing one needs no protection
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if !e.IsDir() {
			err = errors.Join(err, os.Remove(path))
			continue
		}
		err = errors.Join(err, emptyDirectory(path))
		if path != workDir {
			_ = os.Remove(path) // it fails for a directory that must stay
		}
	}
	return err
}

// prepareFiles writes the step's files and those in FilesEnv. user is nil for root.
func prepareFiles(step Step, user *machine.Account) error {
	configured, err := DecodeFiles(cmp.Or(os.Getenv(FilesEnv), "{}"))
	if err != nil {
		return err
	}
	files := make(map[string][]byte)
	maps.Copy(files, step.Files)
	maps.Copy(files, configured)
	if err := cmp.Or(writeFiles(files), os.Unsetenv(FilesEnv)); err != nil || user == nil {
		return err
	}
	return prepareForUser(user, files)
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
