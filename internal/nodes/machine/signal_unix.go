//go:build unix

package machine

import (
	"cmp"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// StopSignal returns the signal with a name such as "SIGINT", "INT", "2" or "SIGRTMIN+3". The default, also
// for an unknown name, is SIGTERM.
func StopSignal(name string) syscall.Signal {
	number, _ := strconv.Atoi(name) // 0 for a name
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	for prefix, base := range map[string]int{"RTMIN": 34, "RTMAX": 64} { // as in glibc and Docker
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			offset, _ := strconv.Atoi(rest) // it has a sign, or is empty
			number = base + offset
		}
	}
	return cmp.Or(syscall.Signal(number), unix.SignalNum("SIG"+name), syscall.SIGTERM)
}
