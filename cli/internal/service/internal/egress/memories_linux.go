package egress

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/assay-project/assay/internal/process/osproc"
)

// memories reads the memory of other processes. With Yama, as on Ubuntu, only an ancestor may open it.
// A process can outlive its wrapper script, so the file of each process stays open.
type memories struct {
	mu        sync.Mutex // guards byProcess, and the use of its files
	byProcess map[int]*os.File
}

// read calls use with the memory of a thread.
func (m *memories) read(thread uint32, use func(io.ReaderAt) error) error {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if err != nil {
		return err
	}
	var pid int
	_, field, _ := strings.Cut(string(status), "\nTgid:")
	_, _ = fmt.Sscan(field, &pid) // every status has it

	m.mu.Lock()
	defer m.mu.Unlock()
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", thread)) // an older file is stale after an exec
	if err == nil {
		m.keep(pid, memory)
	} else if memory = m.byProcess[pid]; memory == nil {
		return err
	}
	return use(memory)
}

// keep replaces the file of a process. For a new process, it closes the files of those that have exited.
func (m *memories) keep(pid int, memory *os.File) {
	if older := m.byProcess[pid]; older != nil {
		_ = older.Close()
	} else {
		for other, file := range m.byProcess {
			if !osproc.Alive(other) {
				_ = file.Close()
				delete(m.byProcess, other)
			}
		}
	}
	m.byProcess[pid] = memory
}

func (m *memories) close() {
	for _, memory := range m.byProcess {
		_ = memory.Close()
	}
}
