package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// ownGroup puts a child in a process group of its own, and lets it die with its parent.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killGroup ends what a child that is over has left.
func killGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) } // there may be nothing

// lockFile waits until nobody else has a file, which it makes if there is none.
func lockFile(name string) (release func() error, err error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_EX) // some file systems have no locks
	return f.Close, nil
}

// lockWait is how long a lock may outlive its process: a child that was just being started has it
// too, until it runs its program or dies.
const lockWait = 5 * time.Second

// lock makes sure that no other process works on the same night. The lock goes with the process.
func lock(dir string) (release func() error, err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for began := time.Now(); errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK); {
		if time.Since(began) > lockWait {
			return nil, errors.Join(fmt.Errorf("another process works on the night in %s: wait for it, or give another --out", dir), f.Close())
		}
		time.Sleep(20 * time.Millisecond)
	}
	return f.Close, nil // some file systems have no locks
}
