// Running a node on a fault-injecting disk. The agent remains the container's PID 1, serves the
// disk, and exits when the node does.

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

const diskSocket = "@assay-disk" // an abstract Unix socket, like delaySocket

// diskServer handles disk requests from the start of a node until its exit.
type diskServer struct {
	mu      sync.Mutex // serializes requests; held until the client has printed the response
	machine *machine.Machine
	// unobservedSyncReason explains why the disk cannot observe sync(2) and syncfs(2). It is empty
	// if it can.
	unobservedSyncReason string
}

// runDisk runs a command on the disk that DiskPath describes, and returns its exit code. settle is
// machine.Spec.Settle.
func runDisk(command []string, settle bool) (code int, err error) {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	disk, err := readDisk()
	if err != nil {
		return 0, err
	}
	_ = os.Remove(LastReplyPath(disk.Data)) // left by the previous start, if any
	workDir, err := os.Getwd()              // moveIntoTree may remove it
	if err != nil {
		return 0, fmt.Errorf("find the working directory: %w", err)
	}
	spec := machine.Spec{
		Program: command[0], Args: command[1:], Env: os.Environ(), Mount: disk.Data, Dir: workDir,
		StopSignal: disk.StopSignal, Settle: settle, Confined: true,
	}
	if spec.User, err = nodeUser(); err != nil {
		return 0, err
	}
	dir := filepath.Join(disk.Data, backingDir)
	if powerfs.IsSuspended(dir) {
		spec.Files, err = takeFiles(disk.Data)
	} else {
		err = moveIntoTree(disk.Data, TreePath(disk.Data))
	}
	if err != nil {
		return 0, fmt.Errorf("move the node's files onto its disk: %w", err)
	}
	s := &diskServer{}
	disk.Options.Suspends = true // a power loss after the next start can still drop unsynced data
	if s.machine, err = machine.Open(dir, disk.Options); err != nil {
		return 0, err
	}
	finalReq := machine.Request{Op: machine.OpWait}
	if disk.Only != nil {
		finalReq = *disk.Only
	} else if err := s.superviseNode(disk, spec, stop); err != nil {
		return 0, errors.Join(err, s.machine.Close())
	}
	s.mu.Lock() // never unlocked; waits until a power loss in progress has been completed and reported
	reply := s.execute(finalReq)
	text, err := json.Marshal(reply)
	if err = errors.Join(err, s.machine.Close()); err == nil { // without a reply, the harness doubts the disk
		err = os.WriteFile(LastReplyPath(disk.Data), text, 0o644)
	}
	return int(reply.Exit), err
}

// readDisk reads DiskPath. The error is fs.ErrNotExist if the node has no disk.
func readDisk() (disk Disk, err error) {
	text, err := os.ReadFile(DiskPath)
	if err == nil {
		err = json.Unmarshal(text, &disk)
	}
	if err != nil {
		return disk, fmt.Errorf("read the description of the disk: %w", err)
	}
	return disk, nil
}

// unmountNestedVolumes unmounts an image's volumes below the data directory, because their files
// belong on the disk. The engine has copied their initial contents to the data volume too.
func unmountNestedVolumes(data string) error {
	workDir, err := os.Getwd()
	if err != nil {
		return fmt.Errorf("find the working directory: %w", err)
	}
	err = filepath.WalkDir(data+"/", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || !e.IsDir() || path == data+"/":
			return err
		case path == filepath.Join(data, backingDir):
			return fs.SkipDir
		}
		const notAMountPoint = syscall.EINVAL
		if err := syscall.Unmount(path, syscall.MNT_DETACH); err != nil && !errors.Is(err, notAMountPoint) {
			return fmt.Errorf("put the image's volume %s on the disk (%w): %s", path, err, MountHelp)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return os.Chdir(workDir) // it may have been in such a volume
}

// moveIntoTree moves the files that the target has put in dir to the same relative
// paths under tree.
func moveIntoTree(dir, tree string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(tree); errors.Is(err, fs.ErrNotExist) {
		owner := info.Sys().(*syscall.Stat_t)
		if err := errors.Join(os.MkdirAll(tree, 0o700), os.Chown(tree, int(owner.Uid), int(owner.Gid)), os.Chmod(tree, info.Mode())); err != nil {
			return err
		}
	}
	list, err := os.ReadDir(dir)
	for _, e := range list {
		from, to := filepath.Join(dir, e.Name()), filepath.Join(tree, e.Name())
		switch {
		case from == filepath.Dir(tree): // skip the backing directory
		case e.IsDir():
			err = errors.Join(err, moveIntoTree(from, to), os.Remove(from))
		default:
			err = errors.Join(err, os.Rename(from, to))
		}
	}
	return err
}

// takeFiles removes the files that the target has put in the data directory, and returns them by
// their relative paths.
func takeFiles(data string) (map[string][]byte, error) {
	files := map[string][]byte{}
	return files, fs.WalkDir(os.DirFS(data), ".", func(name string, e fs.DirEntry, err error) error {
		if name == backingDir {
			return fs.SkipDir
		}
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		files[name], err = os.ReadFile(filepath.Join(data, name))
		return errors.Join(err, os.Remove(filepath.Join(data, name)))
	})
}

// superviseNode starts the node, and serves disk requests and stop signals until the node exits.
func (s *diskServer) superviseNode(disk Disk, spec machine.Spec, stop <-chan os.Signal) error {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: diskSocket, Net: "unix"})
	if err != nil {
		return fmt.Errorf("listen for requests to the disk: %w", err)
	}
	defer listener.Close()
	s.execute(machine.Request{Op: machine.OpFaults, Faults: disk.Faults})
	started, err := s.machine.Do(machine.Request{Op: machine.OpStart, Spec: spec})
	if err != nil {
		if _, lookErr := exec.LookPath(spec.Program); lookErr != nil {
			return fmt.Errorf("start the node: %w", lookErr)
		}
		return fmt.Errorf("this container cannot run its node on a disk of its own (%w): %s", err, MountHelp)
	}
	s.unobservedSyncReason = started.Blind
	go func() {
		for conn, err := listener.AcceptUnix(); err == nil; conn, err = listener.AcceptUnix() {
			s.handleRequest(conn)
		}
	}()
	go func() {
		<-stop
		s.lockAndExecute(machine.Request{Op: machine.OpTerm, Timeout: disk.Grace})
		time.Sleep(disk.Grace)
		// A kill by Docker would also kill the FUSE server and lose mapped pages.
		s.lockAndExecute(machine.Request{Op: machine.OpKill})
	}()
	_, err = s.machine.Do(machine.Request{Op: machine.OpWait})
	return err
}

func (s *diskServer) execute(req machine.Request) DiskReply {
	if req.Op == machine.OpStart { // its Spec need not be confined
		return DiskReply{Err: "only the agent starts a program"}
	}
	r, err := s.machine.Do(req)
	r.Blind = s.unobservedSyncReason
	if err != nil {
		return DiskReply{Reply: r, Err: err.Error()}
	}
	return DiskReply{Reply: r}
}

func (s *diskServer) lockAndExecute(req machine.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.execute(req)
}

// handleRequest serves one request, and waits until the client disconnects. Otherwise the node's
// exit could stop the container and kill the client before it has printed the response.
func (s *diskServer) handleRequest(conn *net.UnixConn) {
	defer conn.Close()
	var req machine.Request
	if !isFromAgent(conn) || conn.SetReadDeadline(time.Now().Add(requestTimeout)) != nil ||
		json.NewDecoder(io.LimitReader(conn, maxEncodedBytes)).Decode(&req) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if json.NewEncoder(conn).Encode(s.execute(req)) == nil && conn.SetReadDeadline(time.Now().Add(requestTimeout)) == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}

// forwardDiskRequest sends one request from stdin to run-disk, and prints the response.
func forwardDiskRequest(stdin io.Reader, stdout io.Writer) error {
	conn, err := net.Dial("unix", diskSocket)
	if err != nil {
		return fmt.Errorf("connect to the disk: %w", err)
	}
	defer conn.Close()
	if _, err := io.Copy(conn, io.LimitReader(stdin, maxEncodedBytes)); err != nil {
		return fmt.Errorf("send a request to the disk: %w", err)
	}
	var reply DiskReply
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return fmt.Errorf("read the disk's response: %w", err)
	}
	return json.NewEncoder(stdout).Encode(reply)
}
