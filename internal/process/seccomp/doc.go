// Package seccomp intercepts system calls of child processes with seccomp_unotify(2). It is empty on
// systems other than Linux.
package seccomp
