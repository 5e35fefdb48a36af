package exactproc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// programFD is the least number of the descriptor of Program: each program has the same, whatever
// else it has open.
const programFD = 700

// Program returns a path of this program that always has the same length. The length matters for
// runs that must repeat. For this, the program is copied into memory.
var Program = sync.OnceValues(func() (string, error) {
	if path, err := programInMemory(); err == nil {
		return path, nil
	}
	return os.Executable() // such as where the kernel runs no program from memory
})

func programInMemory() (string, error) {
	from, err := os.Open("/proc/self/exe")
	if err != nil {
		return "", err
	}
	defer from.Close() // it was only read
	fd, err := unix.MemfdCreate("assay", unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3
		fd, err = unix.MemfdCreate("assay", unix.MFD_CLOEXEC)
	}
	if err != nil {
		return "", err
	}
	to := os.NewFile(uintptr(fd), "program")
	defer to.Close() // what was written is there; and nobody runs a program that is open for writing
	if info, err := from.Stat(); err == nil {
		_ = inLargePages(to, int(info.Size())) // without them the program is only slower
	}
	if _, err := io.Copy(to, from); err != nil {
		return "", err
	}
	program, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", fd))
	if err != nil {
		return "", err
	}
	defer program.Close() // its copy stays
	kept, err := unix.FcntlInt(program.Fd(), unix.F_DUPFD_CLOEXEC, programFD)
	if err != nil {
		return "", err
	}
	path := fmt.Sprintf("/proc/self/fd/%d", kept)
	return path, unix.Access(path, unix.X_OK)
}
