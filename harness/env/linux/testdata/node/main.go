// Command node is a server that does what a test asks of it, one line of words for each request.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	switch strings.Join(os.Args[1:], " ") {
	case "format":
		initial, _ := os.ReadFile("initial")
		must(os.WriteFile("formatted", initial, 0o644))
		return
	case "fail":
		fmt.Println("my last words")
		os.Exit(3)
	case "overwrite":
		must(os.WriteFile(os.Getenv("FILE"), nil, 0o644))
		return
	case "tick": // a daemon
		for n := 0; ; n++ {
			_ = os.WriteFile("logs/ticks.new", fmt.Append(nil, n), 0o644)
			_ = os.Rename("logs/ticks.new", "logs/ticks")
			time.Sleep(time.Millisecond)
		}
	}
	fmt.Println("starting")
	go listen(":7001")
	listen(":7000")
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func listen(address string) {
	l, err := net.Listen("tcp", address)
	must(err)
	for {
		conn, err := l.Accept()
		must(err)
		go func() {
			defer conn.Close()
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				answer, err := do(conn, strings.Fields(lines.Text()))
				if err != nil {
					answer = "error: " + err.Error()
				}
				fmt.Fprintf(conn, "%q\n", answer)
			}
		}()
	}
}

func do(conn net.Conn, words []string) (string, error) {
	switch words[0] {
	case "who":
		host, err := os.Hostname()
		return fmt.Sprint(host, " ", os.Getuid(), " ", conn.RemoteAddr().(*net.TCPAddr).IP), err
	case "pids": // its own, and the latest of any process or thread
		load, err := os.ReadFile("/proc/loadavg")
		return fmt.Sprint(os.Getpid(), " ", strings.Fields(string(load))[4]), err
	case "env":
		return os.Getenv(words[1]), nil
	case "glob":
		paths, err := filepath.Glob(words[1])
		return strings.Join(paths, " "), err
	case "routes":
		table, err := os.ReadFile("/proc/net/route")
		return string(table), err
	case "dial":
		peer, err := net.DialTimeout("tcp", words[1], 300*time.Millisecond)
		if err != nil {
			return "", err
		}
		return "", peer.Close()
	case "connect": // to a Unix socket
		peer, err := net.Dial("unix", words[1])
		if err != nil {
			return "", err
		}
		return "", peer.Close()
	case "bind": // a Unix socket
		listener, err := net.Listen("unix", words[1])
		if err == nil {
			go listener.Accept() // keeps it open
		}
		return "", err
	case "rename":
		return "", os.Rename(words[1], words[2])
	case "listen":
		_, err := net.Listen("tcp", words[1])
		return "", err
	case "access": // without writing
		return "", unix.Access(words[1], unix.W_OK)
	case "userns":
		cmd := exec.Command("/proc/self/exe", "format")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER}
		return "", cmd.Run()
	case "print":
		fmt.Println(strings.Join(words[1:], " "))
	case "read":
		data, err := os.ReadFile(words[1])
		return string(data), err
	case "write":
		return "", write(words[1], words[2], words[3])
	case "overlap":
		return writeDuringSync(words[1], words[2])
	case "daemon":
		cmd := exec.Command("/proc/self/exe", "tick")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		return "", cmd.Start()
	case "exit":
		os.Exit(4)
	}
	return "", nil
}

// write appends text to a file, and syncs it in some way.
func write(name, text, how string) error {
	flags := os.O_CREATE | os.O_RDWR | os.O_APPEND
	if how == "dsync" {
		flags |= unix.O_DSYNC
	}
	f, err := os.OpenFile(name, flags, 0o644)
	if err != nil {
		return err
	}
	if how == "mapped" || how == "closed" { // it stays mapped, so the kernel keeps its pages
		must(f.Truncate(int64(len(text))))
		pages, err := unix.Mmap(int(f.Fd()), 0, len(text), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(err)
		if how == "closed" {
			must(f.Close())
			copy(pages, text)
			return nil
		}
		copy(pages, text)
		return unix.Syncfs(int(f.Fd()))
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	switch how {
	case "fsync":
		return f.Sync()
	case "sync":
		unix.Sync()
	case "syncfs":
		return unix.Syncfs(int(f.Fd()))
	case "elsewhere":
		other, err := os.Open("/proc")
		must(err)
		return errors.Join(unix.Syncfs(int(other.Fd())), other.Close())
	}
	return nil
}

// writeDuringSync appends text to a file while another thread syncs it, and says which call ended first.
func writeDuringSync(name, text string) (first string, err error) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	must(err)
	defer f.Close()
	thread, ended := make(chan int), make(chan string, 2)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		thread <- unix.Gettid()
		must(f.Sync())
		ended <- "sync"
	}()
	current := fmt.Sprintf("/proc/self/task/%d/syscall", <-thread)
	for call := []byte(nil); !strings.HasPrefix(string(call), fmt.Sprint(unix.SYS_FSYNC, " ")); time.Sleep(time.Millisecond) {
		call, err = os.ReadFile(current)
		must(err)
	}
	_, err = f.WriteString(text)
	ended <- "write"
	first = <-ended
	<-ended
	return first, err
}
