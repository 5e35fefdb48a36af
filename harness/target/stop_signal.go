package target

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// realTimeSignal matches the names that kill -l lists for the real-time signals.
var realTimeSignal = regexp.MustCompile(`^SIGRT(MIN(\+([1-9]|1[0-5]))?|MAX(-([1-9]|1[0-4]))?)$`)

// CheckStopSignal returns an error unless name is empty or a valid Process.StopSignal.
func CheckStopSignal(name string) error {
	known := []string{"SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH"}
	if name != "" && !slices.Contains(known, name) && !realTimeSignal.MatchString(name) {
		return fmt.Errorf("unknown stop signal %q (want one of %s, or one such as SIGRTMIN+3)", name, strings.Join(known, ", "))
	}
	return nil
}
