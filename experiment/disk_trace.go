// Stores the trace of the nodes' disks with a run, and reads it back.

package experiment

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"sync"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/disktrace/recorder"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// simDiskTrace records the disks of a simulation.
type simDiskTrace struct {
	start time.Time
	file  *os.File

	mu    sync.Mutex        // guards the fields below; a write to the file waits for no simulated goroutine
	out   *disktrace.Writer // nil after close
	nodes []string
}

func newSimDiskTrace(run *histories.Run) (*simDiskTrace, error) {
	f, err := os.Create(run.Path(disktrace.FileName))
	if err != nil {
		return nil, fmt.Errorf("creating the trace of the disks: %w", err)
	}
	return &simDiskTrace{start: time.Now(), file: f, out: disktrace.NewWriter(f, 0)}, nil
}

// tracer returns the tracer for a node's disk.
func (t *simDiskTrace) tracer(node harness.NodeID) sim.DiskTracer {
	return recorder.New(func(r *disktrace.Record) {
		t.mu.Lock()
		defer t.mu.Unlock()
		r.Time, r.Node = int64(time.Since(t.start)), string(node)
		if r.Kind == disktrace.KindOpen {
			t.nodes = append(t.nodes, r.Node)
		}
		if t.out != nil {
			t.out.Add(r)
		}
	})
}

func (t *simDiskTrace) close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range t.nodes {
		t.out.Add(&disktrace.Record{Time: int64(time.Since(t.start)), Node: node, Kind: disktrace.KindClose})
	}
	err := errors.Join(t.out.Close(), t.file.Close())
	t.out = nil
	if err != nil {
		return fmt.Errorf("writing the trace of the disks: %w", err)
	}
	return nil
}

// saveDiskTrace joins the files that the disks of a real-time run have recorded. If those cannot be used,
// the trace says why.
func saveDiskTrace(run *histories.Run, disks *eventlog.Collector, historyStart time.Time) error {
	recording, lost := disks.Finish(historyStart)
	if lost == nil && len(recording.Files) == 0 {
		return nil
	}
	return atomicfile.Stream(run.Path(disktrace.FileName), 0o600, func(w io.Writer) error { return mergeDiskRecords(w, recording, lost) })
}

// mergeDiskRecords writes a trace. lost is the error that came with the recording.
func mergeDiskRecords(to io.Writer, r eventlog.Recording, lost error) error {
	out := disktrace.NewWriter(to, r.ClockError)
	for _, files := range r.Files {
		for _, file := range files {
			lost = errors.Join(lost, importDiskRecords(out, r, file))
		}
	}
	if lost != nil {
		out.MarkLost("while collecting its records, " + judge.OneLine(lost))
	}
	return out.Close()
}

// importDiskRecords copies one file of a recording, whose directory is named after the node.
func importDiskRecords(out *disktrace.Writer, r eventlog.Recording, file string) error {
	f, err := r.FS.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return out.Import(f, path.Dir(file), r.Origin)
}

// readDiskTrace returns the trace of a run, or one that says why there is none.
func readDiskTrace(run *histories.Run, m *harness.Manifest) *disktrace.Trace {
	f, _, err := OpenEvidence(os.DirFS(run.Dir()), disktrace.FileName)
	switch {
	case err == nil:
		defer f.Close()
		return disktrace.Read(f)
	case !errors.Is(err, os.ErrNotExist):
		return &disktrace.Trace{Problem: err.Error(), Damaged: true}
	case ranOnAssayDisks(m):
		return disktrace.Unavailable("the run has no " + disktrace.FileName)
	case m.Env == EnvDocker:
		return disktrace.Unavailable("the containers did not run on assay's disk (--set disk=ext4)")
	}
	return disktrace.Unavailable("the nodes did not run on assay's disk")
}

func ranOnAssayDisks(m *harness.Manifest) bool {
	disk := m.Options[optDisk]
	return m.Env == EnvSim || disk != "" && disk != diskNone
}
