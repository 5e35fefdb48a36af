package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/assay-project/assay/harness/target"
)

// Java returns the path of java: that of JAVA_HOME, or else the one on the PATH.
func Java() (string, error) {
	name := "java"
	if home := os.Getenv("JAVA_HOME"); home != "" {
		name = filepath.Join(home, "bin", "java")
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s not found: install Java (apt-get install default-jre-headless), or set JAVA_HOME", name)
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

var javaVersion = regexp.MustCompile(`(?m)^JAVA_VERSION="(?:1\.)?([0-9]+)`)

// release returns the main version of a java, or 0 if its installation does not say.
func release(java string) int {
	text, _ := os.ReadFile(filepath.Join(filepath.Dir(java), "..", "release"))
	m := javaVersion.FindSubmatch(text)
	if m == nil {
		return 0
	}
	n, _ := strconv.Atoi(string(m[1]))
	return n
}

// checkJava returns an error if there is no java, or one that is known to be too old.
func checkJava(oldest int) error {
	java, err := Java()
	if err != nil {
		return err
	}
	if n := release(java); n != 0 && n < oldest {
		return fmt.Errorf("%s is Java %d: install Java %d or newer, or set JAVA_HOME", java, n, oldest)
	}
	return nil
}

// Flags returns the usual flags of a node's JVM, without a class path. They make it start fast,
// stay small, and write only into its working directory.
func Flags(heapMB int) []string {
	return []string{
		fmt.Sprintf("-Xmx%dm", heapMB), "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-XX:-UsePerfData", "-Djava.io.tmpdir=.", "-Duser.home=.", "-Djava.net.preferIPv4Stack=true",
	}
}

// JVM returns a process that runs java with Flags, the jars of a directory, and their archive of
// classes if there is one. The caller appends its own flags, the main class and its arguments.
func JVM(jars string, heapMB int) (target.Process, error) {
	java, err := Java()
	if err != nil {
		return target.Process{}, err
	}
	args := Flags(heapMB)
	if archive, err := archiveOf(java, jars); err == nil && exists(archive) {
		args = append(args, "-XX:SharedArchiveFile="+archive)
	}
	return target.Process{Program: java, Args: append(args, "-cp", filepath.Join(jars, "*"))}, nil
}

// archiveOf returns the place of an archive of classes. An archive fits only one java and one set
// of jars.
func archiveOf(java, jars string) (string, error) {
	id := sha256.New()
	for _, path := range []string{java, jars} {
		info, err := os.Stat(path)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(id, path, info.ModTime().UnixNano())
	}
	return cached(fmt.Sprintf("classes-%x.jsa", id.Sum(nil)[:8]))
}

// archive makes the archive of classes, unless it exists.
func (m Maven) archive(ctx context.Context, at target.Location, progress io.Writer) error {
	const since = 13 // the first Java with ArchiveClassesAtExit
	java, err := Java()
	if err != nil || m.Rehearse == nil || release(java) < since {
		return err
	}
	path, err := archiveOf(java, at.Path)
	if err != nil {
		return err
	}
	return once(ctx, path, progress, func(dir string) (string, error) {
		defer announce(progress, fmt.Sprintf("starting %s %s once, to archive its classes for faster starts", m.Name, at.Version))()
		ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
		defer cancel()
		archive := filepath.Join(dir, "classes.jsa")
		r := Rehearsal{Version: at.Version, Jars: at.Path, Dir: dir, Java: java}
		r.Args = append(Flags(256), "-XX:ArchiveClassesAtExit="+archive, "-cp", filepath.Join(at.Path, "*"))
		if err := m.Rehearse(ctx, r); err != nil {
			return "", err
		}
		if !exists(archive) {
			return "", errors.New("java wrote no archive")
		}
		return archive, nil
	})
}

// Rehearsal is the one run of a program that makes the archive of its classes. It has the network
// of this machine, so the program must listen on loopback only, and connect to nothing else.
type Rehearsal struct {
	Version string
	Jars    string // Location.Path
	Dir     string // empty; it is removed afterwards
	Java    string
	Args    []string // flags and class path; with them java writes the archive when it exits
}

// Run runs java in Dir, with Args and then args. It calls use, which should wait for the program
// and make it do what a node does. Then it sends SIGTERM, and waits for the end. The context of use
// ends when the program does. With a nil use, the program must end by itself.
func (r Rehearsal) Run(ctx context.Context, args []string, use func(ctx context.Context) error) error {
	cmd := tool(ctx, r.Dir, r.Java, append(r.Args[:len(r.Args):len(r.Args)], args...)...)
	if use == nil {
		return runTool(ctx, cmd)
	}
	cmd.SysProcAttr = endsWithParent()
	if err := cmd.Start(); err != nil {
		return err
	}
	alive, ended := context.WithCancelCause(context.WithoutCancel(ctx))
	go func() { ended(fmt.Errorf("java exited: %v", cmd.Wait())) }()
	err := use(alive)
	if err != nil && alive.Err() != nil {
		err = errors.Join(err, context.Cause(alive))
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // fails only if it has ended
	<-alive.Done()
	return errors.Join(err, ctx.Err()) // a java that was killed may have written half an archive
}
