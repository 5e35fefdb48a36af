//go:build linux

package main

import (
	"bytes"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	sectorSize, pageSize = 512, 4096
	capacity             = 16 << 20 // of a preallocated log
	// A log of blocks begins each one with a header, which can split a record.
	blockSize, blockHeader, headerByte = 8192, 7, "\x01"
)

// file is the log. data is its contents, and is aligned for O_DIRECT.
type file struct {
	fd       int
	data     []byte
	from, to int // the range of the latest record
}

// step is one part of storing the latest record.
type step func(f *file)

// method says how a file is opened, and how it stores a record.
type method struct {
	flags   int
	prepare step // may be nil
	steps   []step
	blocks  bool
	group   bool
	late    bool
}

func fileMethods() map[string]func() storage {
	const directSync = unix.O_DIRECT | unix.O_DSYNC
	opens := map[string]func() storage{}
	for name, m := range map[string]method{
		"fsync":               {steps: []step{write, fsync}},
		"fdatasync":           {steps: []step{write, fdatasync}},
		"osync":               {flags: unix.O_SYNC, steps: []step{write}},
		"odsync":              {flags: unix.O_DSYNC, steps: []step{write}},
		"rwf":                 {steps: []step{func(f *file) { f.writeSync(f.record(), f.from) }}},
		"direct-fdatasync":    {flags: unix.O_DIRECT, steps: []step{write, fdatasync}},
		"direct-odsync":       {flags: directSync, steps: []step{write}},
		"direct-aio":          {flags: unix.O_DIRECT, steps: []step{aioWrite, aioSync}},
		"direct-odsync-aio":   {flags: directSync, steps: []step{aioWrite}},
		"uring":               {steps: []step{uringWrite, uringSync}},
		"direct-odsync-uring": {flags: directSync, steps: []step{uringWrite}},
		"msync":               {prepare: mapFile, steps: []step{msync(unix.MS_SYNC)}},
		"sync":                {steps: []step{write, func(*file) { unix.Sync() }}},
		"syncfs":              {steps: []step{write, func(f *file) { check(unix.Syncfs(f.fd)) }}},
		"copy":                {steps: []step{copyFromUnnamedFile, fdatasync}},
		"fallocate-fdatasync": {prepare: allocate, steps: []step{write, fdatasync}},
		"large-fdatasync":     {prepare: func(f *file) { check(unix.Ftruncate(f.fd, 1<<40)) }, steps: []step{write, fdatasync}},
		"link":                {steps: []step{writeNewFile, linkAndRename}},
		"exchange":            {steps: []step{writeNewFile, exchange}},
		"group":               {group: true, steps: []step{write}},
		"blocks":              {blocks: true, steps: []step{write, fdatasync}},

		// These are wrong.
		"none":        {steps: []step{write}},
		"file-range":  {steps: []step{write, syncFileRange}},
		"msync-async": {prepare: mapFile, steps: []step{msync(unix.MS_ASYNC)}},
		"direct":      {flags: unix.O_DIRECT, steps: []step{write}},
		"group-late":  {group: true, late: true, steps: []step{write}},
		"wrong-range": {prepare: allocate, steps: []step{write, func(f *file) { f.writeSync([]byte("footer"), capacity-pageSize) }}},
	} {
		opens[name] = m.open
	}
	return opens
}

func (m method) open() storage {
	f := &file{data: must(unix.Mmap(-1, 0, capacity, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE))}
	recovered := f.recover()
	f.fd = must(unix.Open("log", unix.O_RDWR|m.flags, 0))
	if m.prepare != nil {
		m.prepare(f)
	}
	fsync(f)
	s := storage{recovered: recovered, creditsLateWrites: m.late, add: func(record string) {
		f.encode(record, m.blocks)
		for _, do := range m.steps {
			do(f)
		}
	}}
	if m.group {
		s.commit = func() { fdatasync(f) }
	}
	return s
}

// recover returns the complete records before the first hole, and truncates the rest.
func (f *file) recover() []string {
	old := must(os.OpenFile("log", os.O_CREATE|os.O_RDWR, 0o644))
	defer old.Close()
	for chunk := f.data; ; chunk = chunk[pageSize:] {
		if n, _ := old.Read(chunk[:pageSize]); n == 0 || slices.Contains(chunk[:pageSize], 0) {
			break
		}
	}
	f.to = bytes.LastIndexByte(f.data[:bytes.IndexByte(f.data, 0)], '\n') + 1
	check(old.Truncate(int64(f.to)))
	text := strings.ReplaceAll(string(f.data[:f.to]), headerByte, "")
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// encode appends a record to data. Without blocks, it fills the last sector with newlines.
func (f *file) encode(record string, blocks bool) {
	f.from = f.to
	for i := 0; i <= len(record) || !blocks && f.to%sectorSize != 0; i++ {
		if blocks && f.to%blockSize == 0 {
			f.to += copy(f.data[f.to:], strings.Repeat(headerByte, blockHeader))
		}
		f.data[f.to] = '\n'
		if i < len(record) {
			f.data[f.to] = record[i]
		}
		f.to++
	}
}

func (f *file) record() []byte { return f.data[f.from:f.to] }

func (f *file) writeSync(data []byte, offset int) {
	must(unix.Pwritev2(f.fd, [][]byte{data}, int64(offset), unix.RWF_DSYNC))
}

func write(f *file) { must(unix.Pwrite(f.fd, f.record(), int64(f.from))) }

func fsync(f *file) { check(unix.Fsync(f.fd)) }

func fdatasync(f *file) { check(unix.Fdatasync(f.fd)) }

func allocate(f *file) { check(unix.Fallocate(f.fd, 0, 0, capacity)) }

// mapFile makes encode write to the file.
func mapFile(f *file) {
	allocate(f)
	f.data = must(unix.Mmap(f.fd, 0, capacity, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
}

func msync(flags int) step {
	return func(f *file) { check(unix.Msync(f.data[f.from/pageSize*pageSize:f.to], flags)) }
}

func syncFileRange(f *file) {
	check(unix.SyncFileRange(f.fd, int64(f.from), int64(f.to-f.from), unix.SYNC_FILE_RANGE_WRITE_AND_WAIT))
}

func copyFromUnnamedFile(f *file) {
	source := must(os.CreateTemp(".", ""))
	defer source.Close()
	check(os.Remove(source.Name()))
	size, offset := must(source.Write(f.record())), int64(f.from)
	must(unix.CopyFileRange(int(source.Fd()), new(int64), f.fd, &offset, size, 0))
}

// writeNewFile stores the whole log in the file "new".
func writeNewFile(f *file) {
	check(os.RemoveAll("new"))
	next := must(os.Create("new"))
	defer next.Close()
	must(next.Write(f.data[:f.to]))
	check(next.Sync())
}

func linkAndRename(*file) {
	check(os.RemoveAll("linked"))
	check(os.Link("new", "linked"))
	check(os.Rename("linked", "log"))
	syncDirectory()
}

func exchange(*file) {
	check(unix.Renameat2(unix.AT_FDCWD, "new", unix.AT_FDCWD, "log", unix.RENAME_EXCHANGE))
	syncDirectory()
}

func syncDirectory() {
	dir := must(os.Open("."))
	defer dir.Close()
	check(dir.Sync())
}
