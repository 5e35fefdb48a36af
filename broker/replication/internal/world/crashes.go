package world

import (
	"errors"
	"math"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// dying is a disk that accepts a number of changes, and then none. It keeps what a crash would
// leave at that moment.
type dying struct {
	vfs.FS
	left atomic.Int64
}

var errDead = errors.New("the node has crashed")

// change makes a change, if the disk still takes one.
func (d *dying) change(do func() error) error {
	if d.left.Add(-1) < 0 {
		return errDead
	}
	return do()
}

// Open implements vfs.FS.
func (d *dying) Open(name string, create bool) (vfs.File, error) {
	if create && d.left.Add(-1) < 0 {
		return nil, errDead
	}
	f, err := d.FS.Open(name, create)
	if err != nil {
		return nil, err
	}
	return &dyingFile{f, d}, nil
}

// Rename implements vfs.FS.
func (d *dying) Rename(from, to string) error {
	return d.change(func() error { return d.FS.Rename(from, to) })
}

// Remove implements vfs.FS.
func (d *dying) Remove(name string) error {
	return d.change(func() error { return d.FS.Remove(name) })
}

// SyncDir implements vfs.FS.
func (d *dying) SyncDir() error {
	return d.change(d.FS.SyncDir)
}

type dyingFile struct {
	vfs.File
	on *dying
}

// WriteAt implements vfs.File.
func (f *dyingFile) WriteAt(b []byte, off int64) (int, error) {
	if f.on.left.Add(-1) < 0 {
		return 0, errDead
	}
	return f.File.WriteAt(b, off)
}

// Truncate implements vfs.File.
func (f *dyingFile) Truncate(size int64) error {
	return f.on.change(func() error { return f.File.Truncate(size) })
}

// Sync implements vfs.File.
func (f *dyingFile) Sync() error {
	return f.on.change(f.File.Sync)
}

// Crashes lets a node lose power after every change of its disk, during a start and during a clean
// stop. It is the last one to stop, and the first to start again. In the end, every node has every
// acknowledged message.
func Crashes(t *testing.T, m Mode) {
	s := situation{first: true}
	c := Case{Nodes: m.Nodes, Options: m.Options}
	var was past
	m.Run(t, c, 1, func(w *World) { was = s.before(w) })
	for name, crash := range map[string]func(w *World, left int64) (ended bool){"start": was.duringStart, "stop": was.duringStop} {
		t.Run(name, func(t *testing.T) {
			left, ended := 0, false
			for ; !ended; left += trials.Fewer() {
				t.Run(strconv.Itoa(left), func(t *testing.T) {
					m.Run(t, c, uint64(left), func(w *World) {
						ended = crash(w, int64(left))
						w.Start(was.victim)
						time.Sleep(5 * time.Second)
						for _, id := range w.All() {
							if w.Broker(id) == nil {
								w.Start(id)
							}
						}
						was.judge(w)
					})
				})
				ended = ended || t.Failed()
			}
			t.Logf("%d changes of the disk", left)
		})
	}
}

// duringStart has a node crash during its start. It says whether the start had ended.
func (p past) duringStart(w *World, left int64) (ended bool) {
	p.disksTo(w)
	m := w.nodes[p.victim]
	d := &dying{FS: m.disk}
	d.left.Store(left)
	m.dies = d
	err := w.try(p.victim)
	m.dies = nil
	if err != nil {
		require.ErrorIs(w.T, err, errDead)
		m.disk, _ = m.disk.Image(vfs.PowerLoss)
		return false
	}
	time.Sleep(time.Second)
	w.Crash(vfs.PowerLoss, p.victim)
	return true
}

// duringStop has a node crash during a clean stop, after all others. It says whether the stop had
// ended.
func (p past) duringStop(w *World, left int64) (ended bool) {
	others := p.disksTo(w)
	m := w.nodes[p.victim]
	d := &dying{FS: m.disk}
	d.left.Store(math.MaxInt64)
	m.dies = d
	w.Start(w.All()...)
	m.dies = nil
	w.Well()
	w.Stop(others...)
	d.left.Store(left)
	b := *m.b.Swap(nil)
	_ = b.Close() // it may say that the disk has failed
	m.host.Kill()
	m.disk, _ = m.disk.Image(vfs.PowerLoss)
	return d.left.Load() >= 0
}
