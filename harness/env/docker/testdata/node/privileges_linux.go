package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// privileges lists what this process may do, and a process of `docker run` may not. It changes nothing.
func privileges() (found []string) {
	const extra = 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_SYS_PTRACE
	addIf := func(holds bool, name string) {
		if holds {
			found = append(found, name)
		}
	}
	for name, set := range capabilitySets("/proc/self") {
		addIf(set&extra != 0, name)
	}
	addIf(!errors.Is(unix.Access("/proc/sys/kernel/domainname", unix.W_OK), unix.EROFS) && os.Getuid() == 0, "sysctl")
	keys, err := os.Stat("/proc/keys")
	addIf(err == nil && keys.Mode().IsRegular(), "unmasked-proc")
	addIf(os.Link("/assay", "/assay.link") == nil && os.Remove("/assay.link") == nil, "agent-executable")
	for _, path := range []string{"/.assay", "/.assay/step.json", "/.assay/rules.json"} {
		addIf(unix.Access(path, unix.W_OK) == nil, "agent-files")
	}

	child := exec.Command("/assay", "agent") // prints its usage
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER}
	_ = child.Run()
	addIf(child.ProcessState != nil, "user-namespace")
	addIf(unix.Unshare(unix.CLONE_NEWUSER) != unix.EPERM, "unshare") // EINVAL if only the threads prevent it

	threads, _ := filepath.Glob("/proc/[0-9]*/task/*")
	for _, thread := range threads {
		_, err := os.Readlink(thread + "/exe") // needs the permission to trace
		addIf(err == nil && capabilitySets(thread)["CapPrm"]&extra != 0, "trace")
	}
	firstThreads, _ := filepath.Glob("/proc/1/task/*")
	for _, thread := range firstThreads { // they share their memory
		_, err := os.Readlink(thread + "/exe")
		addIf(err == nil && capabilitySets("/proc/1")["CapPrm"]&extra != 0, "trace-init")
	}
	descriptors, _ := os.ReadDir("/proc/self/fd")
	for _, d := range descriptors {
		fd, _ := strconv.Atoi(d.Name())
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		addIf(fd > unix.Stderr && err == nil && flags&unix.FD_CLOEXEC == 0, "descriptor")
	}
	addIf(responds("@assay-disk", `{"Op":"files"}`), "disk-socket")
	addIf(responds("@assay-delay", "null\n"), "delay-socket")
	return found
}

// capabilitySets returns the sets of a process or thread, by their names in its status file.
func capabilitySets(dir string) map[string]uint64 {
	sets := make(map[string]uint64)
	status, _ := os.ReadFile(dir + "/status")
	for line := range strings.Lines(string(status)) {
		if name, value, _ := strings.Cut(line, ":"); strings.HasPrefix(name, "Cap") {
			sets[name], _ = strconv.ParseUint(strings.TrimSpace(value), 16, 64)
		}
	}
	return sets
}

// responds reports whether the agent responds to a read-only request.
func responds(socket, request string) bool {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return false
	}
	defer conn.Close()
	fmt.Fprint(conn, request)
	n, _ := conn.Read(make([]byte, 1))
	return n > 0
}
