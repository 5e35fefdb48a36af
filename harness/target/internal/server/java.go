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
	"github.com/assay-project/assay/internal/process/osproc"
)

// FindJava returns the path of the java executable: in JAVA_HOME if that is set, and otherwise on
// the PATH.
func FindJava() (string, error) {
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

// javaMajorVersion returns the major version of a Java installation, or 0 if it cannot be detected.
func javaMajorVersion(java string) int {
	text, _ := os.ReadFile(filepath.Join(filepath.Dir(java), "..", "release"))
	m := javaVersion.FindSubmatch(text)
	if m == nil {
		return 0
	}
	n, _ := strconv.Atoi(string(m[1]))
	return n
}

// checkJava returns an error if Java is not installed, or is known to be older than minVersion.
func checkJava(minVersion int) error {
	java, err := FindJava()
	if err != nil {
		return err
	}
	if n := javaMajorVersion(java); n != 0 && n < minVersion {
		return fmt.Errorf("%s is Java %d: install Java %d or newer, or set JAVA_HOME", java, n, minVersion)
	}
	return nil
}

// JVMFlags returns the usual flags of a node's JVM, without a class path. They make it start fast,
// stay small, and write only into its working directory.
func JVMFlags(heapMB int) []string {
	return []string{
		fmt.Sprintf("-Xmx%dm", heapMB), "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-XX:-UsePerfData", "-Djava.io.tmpdir=.", "-Duser.home=.", "-Djava.net.preferIPv4Stack=true",
	}
}

// JVM returns a process that runs java with JVMFlags, the jars in a directory, and their class data
// sharing (CDS) archive if there is one. The caller appends its own flags, the main class and its
// arguments.
func JVM(jars string, heapMB int) (target.Process, error) {
	java, err := FindJava()
	if err != nil {
		return target.Process{}, err
	}
	args := JVMFlags(heapMB)
	if archive, err := classArchivePath(java, jars); err == nil && exists(archive) {
		args = append(args, "-XX:SharedArchiveFile="+archive)
	}
	return target.Process{Program: java, Args: append(args, "-cp", filepath.Join(jars, "*"))}, nil
}

// classArchivePath returns the cache path of a CDS archive. An archive is valid for only one Java
// installation and one set of jars.
func classArchivePath(java, jars string) (string, error) {
	id := sha256.New()
	for _, path := range []string{java, jars} {
		info, err := os.Stat(path)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(id, path, info.ModTime().UnixNano())
	}
	return cachePath(fmt.Sprintf("classes-%x.jsa", id.Sum(nil)[:8]))
}

// ensureClassArchive creates the CDS archive unless it exists.
func (m Maven) ensureClassArchive(ctx context.Context, loc target.Location, progress io.Writer) error {
	const minJavaVersion = 13 // the first Java with ArchiveClassesAtExit
	java, err := FindJava()
	if err != nil || m.Train == nil || javaMajorVersion(java) < minJavaVersion {
		return err
	}
	path, err := classArchivePath(java, loc.Path)
	if err != nil {
		return err
	}
	return ensureCached(ctx, path, progress, func(dir string) (string, error) {
		defer reportProgress(progress,
			fmt.Sprintf("starting %s %s once, to archive its classes for faster starts", m.Name, loc.Version))()
		ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
		defer cancel()
		archive := filepath.Join(dir, "classes.jsa")
		r := TrainingRun{Version: loc.Version, Jars: loc.Path, Dir: dir, Java: java}
		r.Args = append(JVMFlags(256), "-XX:ArchiveClassesAtExit="+archive, "-cp", filepath.Join(loc.Path, "*"))
		if err := m.Train(ctx, r); err != nil {
			return "", err
		}
		if !exists(archive) {
			return "", errors.New("java wrote no archive")
		}
		return archive, nil
	})
}

// TrainingRun is the single run of a program that creates its CDS archive. It uses the host's
// network, so the program must listen only on loopback, and must not connect to any other address.
type TrainingRun struct {
	Version string
	Jars    string // Location.Path
	Dir     string // an empty temporary directory
	Java    string
	Args    []string // class path and flags that make java write the archive on exit
}

// Run starts java in Dir, with Args followed by args. It calls exercise, which should wait until
// the program is ready and then send it typical requests. Run then sends SIGTERM and waits for the
// program to exit. The context passed to exercise is canceled when the program exits. If exercise
// is nil, the program must exit by itself.
func (r TrainingRun) Run(ctx context.Context, args []string, exercise func(ctx context.Context) error) error {
	cmd := toolCommand(ctx, r.Dir, r.Java, append(r.Args[:len(r.Args):len(r.Args)], args...)...)
	cmd.Env = osproc.ToolchainEnv() // an archive is valid only with the JVM options of a node
	if exercise == nil {
		return runTool(ctx, cmd)
	}
	cmd.SysProcAttr = osproc.ChildAttr(false)
	if err := cmd.Start(); err != nil {
		return err
	}
	processCtx, markExited := context.WithCancelCause(context.WithoutCancel(ctx))
	go func() { markExited(fmt.Errorf("java exited: %v", cmd.Wait())) }()
	err := exercise(processCtx)
	if err != nil && processCtx.Err() != nil {
		err = errors.Join(err, context.Cause(processCtx))
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // fails only if the process has exited
	<-processCtx.Done()
	return errors.Join(err, ctx.Err()) // a killed JVM may have written an incomplete archive
}
