// Command node replaces the assay binary in the tests of the environment docker. It is the fault
// agent, and a node.
package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/assay-project/assay/harness/env/testdata/probe"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
)

func main() {
	if slices.Equal(os.Args[1:], []string{"agent", machine.CmdInit}) {
		exit, err := machine.Init()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(int(exit))
	}
	if len(os.Args) > 1 && os.Args[1] == "agent" {
		os.Exit(agent.Main(os.Args[2:], os.Stdin, os.Stdout, os.Stderr))
	}
	if slices.Equal(os.Args[1:], []string{"reject-settings"}) { // as slowly as a JVM
		time.Sleep(2 * time.Second)
		fmt.Println("FATAL unknown setting")
		os.Exit(2)
	}
	if len(os.Args) > 1 && os.Args[1] == "setuid-privileges" { // a build may drop the bit, so root sets it here
		const program = "/bin/setuid"
		args := append([]string{program, "privileges"}, os.Args[2:]...)
		panic(cmp.Or(os.Chmod(program, os.ModeSetuid|0o755), syscall.Setuid(1000), syscall.Exec(program, args, nil)))
	}
	if len(os.Args) > 1 && os.Args[1] == "privileges" { // with a configuration file, it then runs as a node
		fmt.Printf("privileges of %d %d: %v\n", os.Getuid(), os.Geteuid(), privileges())
		if len(os.Args) == 2 {
			return
		}
	}
	probe.Main()
}
