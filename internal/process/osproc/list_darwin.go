package osproc

import "golang.org/x/sys/unix"

// Group returns the members of a process group that are alive.
func Group(group int) (all []Process) {
	members, _ := unix.SysctlKinfoProcSlice("kern.proc.pgrp", group) // it fails for an empty group
	for _, m := range members {
		if m.Proc.P_stat != statZombie {
			all = append(all, Process{
				PID: int(m.Proc.P_pid), Parent: int(m.Eproc.Ppid), Group: group, Program: unix.ByteSliceToString(m.Proc.P_comm[:]),
				handled: uint64(m.Proc.P_sigcatch),
			})
		}
	}
	return all
}
