//go:build !linux

package agent

import (
	"errors"
	"io"
)

// errNotLinux is returned by every command that needs network rules or a disk.
var errNotLinux = errors.New("the fault agent needs Linux, and runs inside the nodes' containers")

func applyRules(RuleSet) (Report, error)            { return Report{}, errNotLinux }
func dispatchRules(*RuleSet) (Report, error)        { return Report{}, errNotLinux }
func runStep([]string) (int, error)                 { return 0, errNotLinux }
func runDisk([]string, bool) (int, error)           { return 0, errNotLinux }
func forwardDiskRequest(io.Reader, io.Writer) error { return errNotLinux }
func runDelayDaemon(io.Writer) error                { return errNotLinux }
func runNode([]string, string, io.Writer) error     { return errNotLinux }
func stopNode(io.Reader, io.Writer) error           { return errNotLinux }
