package main

import (
	"crypto/cipher"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// wal is a write-ahead log with group commit. One goroutine writes batches, and another syncs them,
// so a write can complete during a sync that does not cover it.
type wal struct {
	dir       string
	file      *os.File
	cipher    cipher.AEAD
	isLeading atomic.Bool
	isClosing atomic.Bool

	mu      sync.Mutex // guards the two fields below
	queue   []*entry
	lastSeq int

	queued, dirty chan struct{} // wake writeLoop and syncLoop; never closed
	written       atomic.Pointer[position]

	size, allocated int64     // of the file; writeLoop owns them
	lastSync        time.Time // syncLoop owns it
}

// position is the end of a batch.
type position struct {
	seq  int
	size int64
}

func usesManifest() bool { return *manifest || *noDirSync }

// openWAL recovers the Raft log. On return, that log and all names in the directory are durable.
func openWAL(dir string) (w *wal, entries []*entry, err error) {
	w = &wal{dir: dir, queued: make(chan struct{}, 1), dirty: make(chan struct{}, 1)}
	if w.cipher, err = newCipher(); err != nil {
		return nil, nil, err
	}
	flags := os.O_RDWR | os.O_CREATE
	if *dsync {
		flags |= syscall.O_DSYNC
	}
	if *startsEmpty {
		flags |= os.O_TRUNC
	}
	if w.file, err = os.OpenFile(filepath.Join(dir, logFile), flags, 0o600); err != nil {
		return nil, nil, err
	}
	data, err := w.readCommitted()
	if err != nil {
		return nil, nil, err
	}
	entries, size, err := w.decode(data)
	if err != nil {
		return nil, nil, err
	}
	if *rejectsTorn && size < len(data) {
		return nil, nil, fmt.Errorf("corrupt record at byte %d of %s", size, w.file.Name())
	}
	return w, entries, w.rewrite(data[:size])
}

func (w *wal) readCommitted() ([]byte, error) {
	data, err := io.ReadAll(w.file)
	if err != nil || !usesManifest() {
		return data, err
	}
	size := 0
	err = loadFile(w.dir, manifestFile, &size)
	return data[:min(size, len(data))], err
}

// rewrite overwrites the recovered records with themselves, and removes what follows them. A sync
// alone would not do: after a failed one, Linux keeps pages readable that it never writes again.
func (w *wal) rewrite(records []byte) error {
	w.size = int64(len(records))
	if *trustsPageCache {
		records = nil
	}
	if _, err := w.file.WriteAt(records, 0); err != nil {
		return err
	}
	if err := w.file.Truncate(w.size); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}
	return syncDir(w.dir)
}

// append queues an entry, and returns its seq. It does not block.
func (w *wal) append(e *entry) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue = append(w.queue, e)
	w.lastSeq++
	wake(w.queued)
	return w.lastSeq
}

func wake(loop chan<- struct{}) {
	select {
	case loop <- struct{}{}:
	default:
	}
}

// writeLoop writes the queued entries until an error occurs.
func (w *wal) writeLoop() (err error) {
	var buffer []byte
	for {
		<-w.queued
		if *lingers {
			time.Sleep(25 * time.Millisecond)
		}
		w.mu.Lock()
		batch, seq := w.queue, w.lastSeq
		w.queue = nil
		w.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		if buffer, err = w.encode(buffer, batch); err != nil {
			return err
		}
		buffers := *noFlush || *finalFlush && !w.isClosing.Load()
		if !buffers || len(buffer) >= pageSize {
			if err := w.write(buffer); err != nil {
				return err
			}
			buffer = buffer[:0]
		}
		w.written.Store(&position{seq: seq, size: w.size})
		wake(w.dirty)
	}
}

func (w *wal) write(data []byte) error {
	if end := w.size + int64(len(data)); *preallocated && end > w.allocated {
		w.allocated = end + 1<<20
		if err := syscall.Fallocate(int(w.file.Fd()), 0, w.size, w.allocated-w.size); err != nil {
			return err
		}
	}
	chunkSize := len(data)
	if *smallWrites {
		chunkSize = 16
	}
	for chunk := range slices.Chunk(data, chunkSize) {
		if _, err := w.file.WriteAt(chunk, w.size); err != nil {
			return err
		}
		w.size += int64(len(chunk))
	}
	return nil
}

// syncLoop syncs the written batches and reports their last seq, until an error occurs.
func (w *wal) syncLoop(report func(seq int)) error {
	for {
		<-w.dirty
		covered := w.written.Load()
		if *ackBeforeSync {
			report(covered.seq)
		}
		err := w.sync(covered.size)
		for err != nil && *retriesSync {
			time.Sleep(50 * time.Millisecond)
			err = w.sync(covered.size)
		}
		if err != nil && !*ignoresSyncError {
			return err
		}
		if err != nil {
			log.Printf("warning: %v", err)
		}
		if *lateGroupCommit {
			covered = w.written.Load()
		}
		report(covered.seq)
	}
}

// sync makes the first size bytes of the log durable.
func (w *wal) sync(size int64) error {
	isLeading := w.isLeading.Load()
	switch {
	case *dsync, *noSync, *leaderNoSync && isLeading, *followerNoSync && !isLeading:
		return nil
	case *rareSync && time.Since(w.lastSync) < 100*time.Millisecond:
		return nil
	case *wrongFile:
		return syncDir(w.dir)
	case *preallocated:
		return syscall.Fdatasync(int(w.file.Fd()))
	}
	err := w.file.Sync()
	w.lastSync = time.Now()
	if err != nil || !usesManifest() {
		return err
	}
	if err := replaceFile(w.dir, manifestFile, size); err != nil || *noDirSync {
		return err
	}
	return syncDir(w.dir)
}
