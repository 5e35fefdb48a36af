//go:build !linux

package agent

import (
	"errors"
	"io"
)

// errNotLinux is returned by every command that programs a network.
var errNotLinux = errors.New("the fault agent needs Linux, and runs inside the nodes' containers")

func applyRules(RuleSet) (Report, error)        { return Report{}, errNotLinux }
func shape(*RuleSet) (Report, error)            { return Report{}, errNotLinux }
func runDisk([]string) (int, error)             { return 0, errNotLinux }
func askDisk(io.Reader, io.Writer) error        { return errNotLinux }
func serveDelays(io.Writer) error               { return errNotLinux }
func runNode([]string, string, io.Writer) error { return errNotLinux }
