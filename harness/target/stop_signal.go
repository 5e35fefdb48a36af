package target

import (
	"fmt"
	"slices"
	"strings"
)

// CheckStopSignal returns an error unless name is empty or a valid Process.StopSignal.
func CheckStopSignal(name string) error {
	known := []string{"SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH"}
	if name != "" && !slices.Contains(known, name) {
		return fmt.Errorf("unknown stop signal %q (want one of %s)", name, strings.Join(known, ", "))
	}
	return nil
}
