// Command node replaces the assay binary in the tests of the environment docker. It is the fault
// agent, and a node.
package main

import (
	"fmt"
	"os"
	"slices"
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
	probe.Main()
}
