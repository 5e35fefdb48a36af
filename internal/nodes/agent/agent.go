// Package agent is the part of assay that runs inside a node's container. It applies network rules
// there: partitions and packet loss with nftables, and delays with NFQUEUE. It starts the node
// after the initial rules are active, and without the capabilities that the agent needs.
//
// harness/env/docker decides which nodes are partitioned, and runs the agent with `docker
// exec`. The agent knows only the rules of its own container. It changes no other network, and
// refuses to run outside a container. internal/nodes/sandbox applies the same rules to its nodes through
// a Shaper. The agent can also run the node on a fault-injecting disk (see Disk). Rules and disks
// need Linux. On other systems, only their data types and encoding are available.
package agent

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/assay-project/assay/internal/nodes/gateway"
)

const (
	// ContainerEnv is the environment variable that marks a container made for the agent. Without
	// it, the agent refuses to work. So a mistyped command never changes the firewall of a machine.
	ContainerEnv = "ASSAY_CONTAINER"
	// Dir has the harness's instructions to the agent. It is read-only in the container, so that a
	// node cannot change its own faults. It is in the root, because a node could rename a parent.
	Dir = "/.assay"
	// RulesPath is the file with the network rules that run-node applies when the container starts.
	// If it is missing, there are no rules.
	RulesPath = Dir + "/rules.json"
	// FilesEnv is the environment variable with the node's files (see EncodeFiles). run-node writes
	// them, which is faster than copying them into a stopped container.
	FilesEnv = "ASSAY_NODE_FILES"
	// StepPath is the file with a JSON-encoded Step of this start.
	StepPath = Dir + "/step.json"
	// UserEnv is the environment variable with the USER[:GROUP] that runs the node. The default is root.
	UserEnv = "ASSAY_NODE_USER"
	// DataEnv is the environment variable with the data directory, which this user owns.
	DataEnv = "ASSAY_NODE_DATA"
	// LogsEnv is like DataEnv, for the directory of the server's log files.
	LogsEnv = "ASSAY_NODE_LOGS"
	// StartsEnv is the environment variable with the number of the node's starts in earlier containers.
	StartsEnv = "ASSAY_NODE_STARTS"
)

// The subcommands of the agent.
const (
	CmdApply    = "apply"    // replaces all rules with those from stdin; prints a Report of the old ones
	CmdCounters = "counters" // prints a Report of the current rules
	CmdDelay    = "delay"    // runs the delay daemon while any rule has a delay; start it detached
	CmdRunNode  = "run-node" // writes FilesEnv's files, applies RulesPath, execs the command after "--"
	CmdRunDisk  = "run-disk" // runs the command after "--" on the Disk in DiskPath; exits with its code
	CmdRunStep  = "run-step" // is like run-disk, for the command of a Step and with or without a Disk
	CmdDisk     = "disk"     // forwards a machine.Request from stdin to run-disk; prints a DiskReply
	CmdStop     = "stop"     // shuts down a node without a Disk, as in the StopRequest on stdin; prints a StopReply
	CmdGateway  = "gateway"  // runs gateway.Serve on stdin and stdout
	CmdClock    = "clock"    // prints the monotonic clock on request, until stdin is closed; see ReadClock
)

// errUsage is returned for invalid arguments.
var errUsage = errors.New("usage: assay agent apply|clock|counters|delay|disk|gateway|stop, or assay agent run-node|run-disk|run-step [--rules FILE] -- COMMAND ARGUMENTS")

// exitCodeError carries the node's exit code from run-disk or run-step to Main.
type exitCodeError int

func (e exitCodeError) Error() string { return fmt.Sprintf("the node exited with code %d", int(e)) }

// Main runs one agent command and returns the exit code: 0 on success, 1 after an error, which it
// writes to stderr, or 2 for invalid arguments. run-disk returns the node's exit code. A successful
// run-node does not return, because it execs the node.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	err := run(args, stdin, stdout, stderr)
	if code, ok := errors.AsType[exitCodeError](err); ok {
		return int(code)
	}
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errUsage):
		fmt.Fprintln(stderr, err)
		return 2
	default:
		fmt.Fprintln(stderr, "assay agent:", err)
		return 1
	}
}

func run(args []string, stdin io.Reader, stdout, stderr io.Writer) error {
	if len(args) == 0 {
		return errUsage
	}
	flags := flag.NewFlagSet("assay agent "+args[0], flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	rules := flags.String("rules", RulesPath, "file with the rules that are active from the start")
	takesCommand := args[0] == CmdRunNode || args[0] == CmdRunDisk || args[0] == CmdRunStep
	if err := flags.Parse(args[1:]); err != nil || (flags.NArg() > 0) != takesCommand {
		return errUsage
	}
	if os.Getenv(ContainerEnv) == "" {
		return fmt.Errorf("refusing to run outside of a container made by assay (%s is not set)", ContainerEnv)
	}
	switch args[0] {
	case CmdApply:
		set, err := Decode(stdin)
		if err != nil {
			return err
		}
		return reportPrinter(stdout)(applyRules(set))
	case CmdCounters:
		return reportPrinter(stdout)(dispatchRules(nil))
	case CmdDelay:
		return runDelayDaemon(stderr)
	case CmdRunNode:
		return runNode(flags.Args(), *rules, stderr)
	case CmdRunDisk:
		code, err := runDisk(flags.Args(), false)
		return cmp.Or[error](err, exitCodeError(code))
	case CmdRunStep:
		code, err := runStep(flags.Args())
		return cmp.Or[error](err, exitCodeError(code))
	case CmdStop:
		return stopNode(stdin, stdout)
	case CmdGateway:
		return gateway.Serve(stdin, stdout)
	case CmdClock:
		return serveClock(stdin, stdout)
	case CmdDisk:
		return forwardDiskRequest(stdin, stdout)
	default:
		return errUsage
	}
}

// reportPrinter returns a function that prints a command's Report as one line of JSON, or returns
// the command's error.
func reportPrinter(stdout io.Writer) func(Report, error) error {
	return func(r Report, err error) error {
		if err != nil {
			return err
		}
		if err := json.NewEncoder(stdout).Encode(r); err != nil {
			return fmt.Errorf("print the report: %w", err)
		}
		return nil
	}
}
