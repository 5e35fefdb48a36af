package exactproc

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/osproc"
)

// Keys of a process's auxiliary vector (getauxval(3)), for the addresses of things.
const (
	atRandom = 25 // 16 random bytes
	atVDSO   = 33
)

// probe starts this program, and kills it before its first instruction.
func probe() (l Layers) {
	exe, err := os.Executable()
	if err != nil {
		return Layers{Why: err.Error()}
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := exec.Command(exe)
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return Layers{Why: fmt.Sprintf("processes cannot be traced here: %v", err)}
	}
	t := tracee(cmd.Process.Pid)
	err = t.await(syscall.SIGTRAP)
	if err == nil {
		err = t.reseed(0)
	}
	l.Seeded = err == nil
	if l.Seeded {
		err = t.order()
		l.Ordered = err == nil
	}
	clock := stopClock(true)
	l.Still = clock == nil
	if err = cmp.Or(err, clock); err != nil {
		l.Why = err.Error()
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // it says that the process was killed
	return l
}

// run carries a command through from its start to its end. It stays on one thread: the kernel knows
// a tracer and the parent whose end ends a child by their threads.
func run(cmd *exec.Cmd, seed uint64, with Layers, started chan<- error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	cmd.SysProcAttr.Ptrace = with.Seeded
	if err := startInPlace(cmd); err != nil {
		started <- err
		return err
	}
	if !with.Seeded {
		started <- nil
		return cmd.Wait()
	}
	t := tracee(cmd.Process.Pid)
	monitor, err := t.launch(seed, with.Ordered)
	if err != nil {
		_ = cmd.Process.Kill()
		err = errors.Join(fmt.Errorf("start a repeatable process: %w", err), cmd.Wait())
		started <- err
		return err
	}
	started <- nil
	monitor.reap()
	return cmd.Wait()
}

// startInPlace starts a command whose mappings get the same addresses each time, if the kernel
// allows it. The caller is locked to its thread, from which the process inherits this: see
// personality(2).
func startInPlace(cmd *exec.Cmd) error {
	const ask, addrNoRandomize = 0xffffffff, 0x40000
	set := func(to uintptr) (before uintptr, ok bool) {
		before, _, errno := unix.RawSyscall(unix.SYS_PERSONALITY, to, 0, 0)
		return before, errno == 0
	}
	if before, ok := set(ask); ok {
		set(before | addrNoRandomize)
		defer set(before)
	}
	return cmd.Start()
}

// tracee is a thread under ptrace, whose tracer is the calling thread.
type tracee int

// await waits until the thread is stopped by a signal, and hands it on all others.
func (t tracee) await(want syscall.Signal) error {
	for {
		status, err := t.wait()
		if err != nil {
			return err
		}
		if !status.Stopped() {
			return fmt.Errorf("thread %d ended at its start (status %#x)", t, status)
		}
		if status.StopSignal() == want {
			return nil
		}
		if err := syscall.PtraceCont(int(t), int(status.StopSignal())); err != nil {
			return fmt.Errorf("resume thread %d: %w", t, err)
		}
	}
}

func (t tracee) wait() (status syscall.WaitStatus, err error) {
	for {
		_, err := syscall.Wait4(int(t), &status, syscall.WALL, nil)
		if !errors.Is(err, syscall.EINTR) {
			return status, os.NewSyscallError("wait4", err)
		}
	}
}

// launch lets a process that stands before its first instruction go, but for the runtime's monitor,
// which is the first thread that it starts: that one stays stopped for good.
func (t tracee) launch(seed uint64, ordered bool) (monitor tracee, err error) {
	if err := t.await(syscall.SIGTRAP); err != nil {
		return 0, err
	}
	if err := t.reseed(seed); err != nil {
		return 0, err
	}
	if ordered {
		if err := t.order(); err != nil {
			return 0, err
		}
	}
	if err := syscall.PtraceSetOptions(int(t), syscall.PTRACE_O_TRACECLONE|unix.PTRACE_O_EXITKILL); err != nil {
		return 0, fmt.Errorf("trace the threads of process %d: %w", t, err)
	}
	if err := syscall.PtraceCont(int(t), 0); err != nil {
		return 0, fmt.Errorf("start process %d: %w", t, err)
	}
	if err := t.await(syscall.SIGTRAP); err != nil { // it has made a thread
		return 0, err
	}
	id, err := syscall.PtraceGetEventMsg(int(t))
	if err != nil {
		return 0, fmt.Errorf("find the first thread of process %d: %w", t, err)
	}
	monitor = tracee(id)
	if err := monitor.await(syscall.SIGSTOP); err != nil {
		return 0, err
	}
	if err := syscall.PtraceDetach(int(t)); err != nil {
		return 0, fmt.Errorf("detach from process %d: %w", t, err)
	}
	return monitor, nil
}

// reap waits for the end of a stopped thread, which is that of its process: the kernel keeps a
// process until its tracer has looked.
func (t tracee) reap() {
	for {
		status, err := t.wait()
		if err != nil || status.Exited() || status.Signaled() {
			return
		}
	}
}

// reseed writes the bytes from which the runtime seeds all its random choices.
func (t tracee) reseed(seed uint64) error {
	at, err := auxiliary(strconv.Itoa(int(t)), atRandom)
	if err != nil {
		return err
	}
	var bytes [16]byte
	from := rand.New(rand.NewPCG(seed, atRandom))
	binary.LittleEndian.PutUint64(bytes[:], from.Uint64())
	binary.LittleEndian.PutUint64(bytes[8:], from.Uint64())
	if _, err := syscall.PtracePokeData(int(t), uintptr(at), bytes[:]); err != nil {
		return fmt.Errorf("seed process %d: %w", t, err)
	}
	return nil
}

// auxiliary is a value of a process's auxiliary vector. A process calls itself "self": a number
// that it writes moves what lies in its memory behind that, by its length.
func auxiliary(process string, key uint64) (uint64, error) {
	aux, err := os.ReadFile("/proc/" + process + "/auxv")
	if err != nil {
		return 0, fmt.Errorf("read the auxiliary vector of process %s: %w", process, err)
	}
	const word = strconv.IntSize / 8
	for ; len(aux) >= 2*word; aux = aux[2*word:] {
		if uintOf(aux) == key {
			return uintOf(aux[word:]), nil
		}
	}
	return 0, fmt.Errorf("the auxiliary vector of process %s has no value %d", process, key)
}

// uintOf is the first machine word of b.
func uintOf(b []byte) uint64 {
	if strconv.IntSize == 32 {
		return uint64(binary.NativeEndian.Uint32(b))
	}
	return binary.NativeEndian.Uint64(b)
}

// order has the threads of the process take turns on one processor, each until it waits. Settle
// ends it.
func (t tracee) order() error {
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return fmt.Errorf("get the processors of this process: %w", err)
	}
	for cpu := range len(allowed) * strconv.IntSize {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
			break
		}
	}
	if err := unix.SchedSetaffinity(int(t), &one); err != nil {
		return fmt.Errorf("bind process %d to one processor: %w", t, err)
	}
	if err := unix.SchedSetAttr(int(t), &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO, Priority: 1}, 0); err != nil {
		return fmt.Errorf("serialise the threads of a process (SCHED_FIFO needs CAP_SYS_NICE): %w", err)
	}
	return nil
}

// Settle ends the special scheduling. A program that Start has started calls it when it has opened
// and started everything that it needs. From then on, it is scheduled like any other process, on
// all processors of its parent. Its clock stands still if possible.
func Settle() error {
	_ = stopClock(false) // Available says where it cannot be done
	own, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		return fmt.Errorf("reset the scheduling of this process: %w", err)
	}
	if own.Policy != unix.SCHED_FIFO {
		return nil
	}
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(os.Getppid(), &all); err != nil {
		return fmt.Errorf("get the processors of the parent process: %w", err)
	}
	threads, err := ownThreads()
	if err != nil {
		return err
	}
	for _, id := range threads {
		// Of the two calls that set it, this one leaves the nice value alone, which may not be
		// lowered.
		var priority int32
		_, _, errno := unix.Syscall(unix.SYS_SCHED_SETSCHEDULER, uintptr(id), unix.SCHED_NORMAL, uintptr(unsafe.Pointer(&priority)))
		if errno == 0 {
			err = unix.SchedSetaffinity(id, &all)
		} else {
			err = errno
		}
		if err != nil && !errors.Is(err, unix.ESRCH) { // it may have ended meanwhile
			return fmt.Errorf("release the processors of thread %d: %w", id, err)
		}
	}
	return nil
}

// ownThreads lists the threads of this process. It makes no strings of their numbers: see
// auxiliary.
func ownThreads() (ids []int, err error) {
	dir, err := unix.Open("/proc/self/task", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("list the threads of this process: %w", err)
	}
	defer func() { _ = unix.Close(dir) }() // it was only read
	ids = make([]int, 0, 64)
	buf := make([]byte, 4096)
	for {
		n, err := unix.Getdents(dir, buf)
		if n <= 0 || err != nil {
			return ids, err
		}
		for entry := buf[:n]; len(entry) > 0; {
			const name = int(unsafe.Offsetof(unix.Dirent{}.Name))
			size := int(binary.NativeEndian.Uint16(entry[unsafe.Offsetof(unix.Dirent{}.Reclen):]))
			id := 0
			for _, digit := range entry[name:size] {
				if digit < '0' || digit > '9' {
					break
				}
				id = 10*id + int(digit-'0')
			}
			if id > 0 { // else "." or ".."
				ids = append(ids, id)
			}
			entry = entry[size:]
		}
	}
}

// Dump makes the process print the stacks of its goroutines to standard error, and exit.
func (p *Process) Dump() {
	running := p.PID()
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID())) // without them it is any thread
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err == nil && osproc.Running(p.PID(), id) {
			running = id // only the thread that runs a goroutine can say where that one is
		}
	}
	_ = unix.Tgkill(p.PID(), running, unix.SIGQUIT) // it may have ended meanwhile
}
