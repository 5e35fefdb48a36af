//go:build !unix

// Stubs for systems without Unix signals.

package local

import (
	"errors"
	"io/fs"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/nodes/machine"
)

// supported reports whether this system has Unix signals and process groups. It does not, so New
// fails, and ownedByCurrentUser is the only function below that is ever called.
const supported = false

func killGroup(int) error                                      { return errors.ErrUnsupported }
func freezeGroup(int) error                                    { return errors.ErrUnsupported }
func thawGroup(int) error                                      { return errors.ErrUnsupported }
func stopGroup(int, string, time.Duration) machine.ServerExits { return machine.ServerExits{} }
func startWatchdog(int) (stop func(), err error)               { return func() {}, errors.ErrUnsupported }
func ownedByCurrentUser(fs.FileInfo) bool                      { return false }
func sysProcAttr() *syscall.SysProcAttr                        { return nil }
