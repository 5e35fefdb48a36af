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

	"github.com/assay-project/assay/internal/process/osproc"
)

// Auxiliary vector keys whose values are addresses. See getauxval(3).
const (
	atRandom = 25 // 16 random bytes
	atVDSO   = 33
)

// probe tests each mechanism on a child process, and kills the child before its first instruction.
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
	err = t.awaitSignal(syscall.SIGTRAP)
	if err == nil {
		err = t.reseed(0)
	}
	l.Seeded = err == nil
	if l.Seeded {
		err = t.serializeThreads()
		l.Ordered = err == nil
	}
	clockErr := freezeClock(true)
	l.Still = clockErr == nil
	if err = cmp.Or(err, clockErr); err != nil {
		l.Why = err.Error()
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // the error only reports the kill
	return l
}

// run starts a command and waits for it to exit. It stays on one OS thread, because the kernel ties
// both ptrace and the parent-death signal to a thread.
func run(cmd *exec.Cmd, seed uint64, layers Layers, started chan<- error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	cmd.SysProcAttr.Ptrace = layers.Seeded
	if err := startWithoutASLR(cmd); err != nil {
		started <- err
		return err
	}
	if !layers.Seeded {
		started <- nil
		return cmd.Wait()
	}
	t := tracee(cmd.Process.Pid)
	sysmon, err := t.launch(seed, layers.Ordered)
	if err != nil {
		_ = cmd.Process.Kill()
		err = errors.Join(fmt.Errorf("start a repeatable process: %w", err), cmd.Wait())
		started <- err
		return err
	}
	started <- nil
	sysmon.reap()
	return cmd.Wait()
}

// startWithoutASLR starts a command without address space randomization, if the kernel allows it.
// The caller must be locked to its thread, from which the child inherits the setting: see
// personality(2).
func startWithoutASLR(cmd *exec.Cmd) error {
	const queryOnly, addrNoRandomize = 0xffffffff, 0x40000
	personality := func(persona uintptr) (before uintptr, ok bool) {
		before, _, errno := unix.RawSyscall(unix.SYS_PERSONALITY, persona, 0, 0)
		return before, errno == 0
	}
	if before, ok := personality(queryOnly); ok {
		personality(before | addrNoRandomize)
		defer personality(before)
	}
	return cmd.Start()
}

// tracee is a thread under ptrace, whose tracer is the calling thread.
type tracee int

// awaitSignal waits until the thread is stopped by the wanted signal, and forwards any other signal
// to it.
func (t tracee) awaitSignal(want syscall.Signal) error {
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

// launch seeds and resumes a process that is stopped before its first instruction. The first thread
// that the process creates is the runtime's sysmon, which stays stopped permanently.
func (t tracee) launch(seed uint64, ordered bool) (sysmon tracee, err error) {
	if err := t.awaitSignal(syscall.SIGTRAP); err != nil {
		return 0, err
	}
	if err := t.reseed(seed); err != nil {
		return 0, err
	}
	if ordered {
		if err := t.serializeThreads(); err != nil {
			return 0, err
		}
	}
	if err := syscall.PtraceSetOptions(int(t), syscall.PTRACE_O_TRACECLONE|unix.PTRACE_O_EXITKILL); err != nil {
		return 0, fmt.Errorf("trace the threads of process %d: %w", t, err)
	}
	if err := syscall.PtraceCont(int(t), 0); err != nil {
		return 0, fmt.Errorf("start process %d: %w", t, err)
	}
	if err := t.awaitSignal(syscall.SIGTRAP); err != nil { // the first clone event
		return 0, err
	}
	id, err := syscall.PtraceGetEventMsg(int(t))
	if err != nil {
		return 0, fmt.Errorf("find the first thread of process %d: %w", t, err)
	}
	sysmon = tracee(id)
	if err := sysmon.awaitSignal(syscall.SIGSTOP); err != nil {
		return 0, err
	}
	if err := syscall.PtraceDetach(int(t)); err != nil {
		return 0, fmt.Errorf("detach from process %d: %w", t, err)
	}
	return sysmon, nil
}

// reap waits until a stopped thread exits together with its process. The process remains a zombie
// until the tracer has reaped this thread.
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
	addr, err := readAuxv(strconv.Itoa(int(t)), atRandom)
	if err != nil {
		return err
	}
	var bytes [16]byte
	rng := rand.New(rand.NewPCG(seed, atRandom))
	binary.LittleEndian.PutUint64(bytes[:], rng.Uint64())
	binary.LittleEndian.PutUint64(bytes[8:], rng.Uint64())
	if _, err := syscall.PtracePokeData(int(t), uintptr(addr), bytes[:]); err != nil {
		return fmt.Errorf("seed process %d: %w", t, err)
	}
	return nil
}

// readAuxv returns a value from a process's auxiliary vector. Pass "self" for the current process:
// formatting its PID would allocate a string of varying length, which would shift later heap
// addresses.
func readAuxv(process string, key uint64) (uint64, error) {
	aux, err := os.ReadFile("/proc/" + process + "/auxv")
	if err != nil {
		return 0, fmt.Errorf("read the auxiliary vector of process %s: %w", process, err)
	}
	const word = strconv.IntSize / 8
	for ; len(aux) >= 2*word; aux = aux[2*word:] {
		if decodeWord(aux) == key {
			return decodeWord(aux[word:]), nil
		}
	}
	return 0, fmt.Errorf("the auxiliary vector of process %s has no value %d", process, key)
}

// decodeWord returns the first machine word of b.
func decodeWord(b []byte) uint64 {
	if strconv.IntSize == 32 {
		return uint64(binary.NativeEndian.Uint32(b))
	}
	return binary.NativeEndian.Uint64(b)
}

// serializeThreads pins the process to the tracer's CPU with SCHED_BATCH, under which a thread does
// not preempt the one that wakes it. So each thread runs until it blocks, unless its time slice ends
// first: see Fingerprint. That needs no privilege, and takes no CPU time from other programs.
func (t tracee) serializeThreads() error {
	var cpu uint32
	if _, _, errno := unix.RawSyscall(unix.SYS_GETCPU, uintptr(unsafe.Pointer(&cpu)), 0, 0); errno != 0 {
		return fmt.Errorf("get the processor of this process: %w", errno)
	}
	var one unix.CPUSet
	one.Set(int(cpu))
	if err := unix.SchedSetaffinity(int(t), &one); err != nil {
		return fmt.Errorf("bind process %d to one processor: %w", t, err)
	}
	// Unlike sched_setattr, sched_setscheduler keeps the nice value, which the process may not be
	// allowed to lower.
	var priority int32
	_, _, errno := unix.Syscall(unix.SYS_SCHED_SETSCHEDULER, uintptr(t), unix.SCHED_BATCH, uintptr(unsafe.Pointer(&priority)))
	if errno != 0 {
		return fmt.Errorf("batch scheduling is unavailable: %w", errno)
	}
	return nil
}

// Settle ends the serialized startup of a process that was launched by Start. The process calls it
// once its initialization is complete. It lets the process use all of the parent's CPUs, and
// freezes the clock if possible.
func Settle() error {
	_ = freezeClock(false) // Available reports whether this works
	attr, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		return fmt.Errorf("get the scheduling policy of this process: %w", err)
	}
	if attr.Policy != unix.SCHED_BATCH {
		return nil
	}
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(os.Getppid(), &all); err != nil {
		return fmt.Errorf("get the processors of the parent process: %w", err)
	}
	threads, err := listOwnThreads()
	if err != nil {
		return err
	}
	for _, id := range threads {
		err := unix.SchedSetaffinity(id, &all)
		if err != nil && !errors.Is(err, unix.ESRCH) { // the thread may have exited
			return fmt.Errorf("release the processors of thread %d: %w", id, err)
		}
	}
	return nil
}

// listOwnThreads returns the thread IDs of this process. It allocates no strings for them, for the
// reason given at readAuxv.
func listOwnThreads() (ids []int, err error) {
	dir, err := unix.Open("/proc/self/task", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("list the threads of this process: %w", err)
	}
	defer func() { _ = unix.Close(dir) }() // read-only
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
			if id > 0 { // skip "." and ".."
				ids = append(ids, id)
			}
			entry = entry[size:]
		}
	}
}

// Dump makes the process print the stacks of its goroutines to standard error, and exit.
func (p *Process) Dump() {
	running := p.PID()
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID())) // on error, signal the main thread
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err == nil && osproc.Running(p.PID(), id) {
			running = id // a running goroutine's stack is visible only on its own thread
		}
	}
	_ = unix.Tgkill(p.PID(), running, unix.SIGQUIT) // the thread may have exited
}
