// This file manages the binaries under test. A simulation replays exactly only with the build that
// recorded it, so that build stays with the results if they have a failure.

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
)

// binariesDir is the subdirectory of the output that has the binaries under test.
const binariesDir = "bin-under-test"

// snapshotBinaries links or copies the binaries into dir and uses them from there, so that a
// rebuild cannot change the version under test.
func (r *runner) snapshotBinaries(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range []string{"assay", "mutants"} {
		from, to := filepath.Join(r.binDir, name), filepath.Join(dir, name)
		if _, err := os.Lstat(to); err == nil { // a resumed run already has the binary
			continue
		}
		if err := os.Link(from, to); err == nil {
			continue
		}
		b, err := os.ReadFile(from) // hard links do not work across file systems
		if err == nil {
			err = writeExecutable(to, b)
		}
		if err != nil {
			return err
		}
	}
	r.binDir = dir
	return nil
}

func writeExecutable(file string, content []byte) error {
	return errors.Join(atomicfile.Write(file, content), os.Chmod(file, 0o755))
}

// failureDirs returns the retained directories of the violations and harness errors.
func (r results) failureDirs() (dirs []string) {
	for _, o := range r.failures() {
		dirs = slices.Concat(dirs, o.Runs, sliceIfNonEmpty(o.LeftoverDir))
	}
	return dirs
}

// pruneBinaries removes the binaries of a finished run that no replay needs.
func (s store) pruneBinaries(done results) error {
	if len(done.failureDirs()) == 0 {
		return os.RemoveAll(s.path(binariesDir))
	}
	return os.RemoveAll(s.path(binariesDir, "mutants"))
}

// importBinary copies the assay binary of a shard with a failure. Shards normally have the same
// build; one that differs from the first is named after its shard.
func (s store) importBinary(from store, shard int, done results) error {
	if len(done.failureDirs()) == 0 {
		return nil
	}
	binary, err := os.ReadFile(from.path(binariesDir, "assay"))
	if err != nil {
		return err
	}
	file := s.path(binariesDir, "assay")
	if first, err := os.ReadFile(file); err == nil && !bytes.Equal(first, binary) {
		file = fmt.Sprint(file, "-shard-", shard)
	}
	return writeExecutable(file, binary) // CI artifacts lose the executable bit
}

// replayAdvice tells the reader how to replay a failure. Its paths are relative to the output
// directory.
type replayAdvice struct {
	Binary string
	Others []string // the builds of shards that differ from Binary
	Run    string   // an example
}

// replayAdvice returns nil if there is no binary, or no failure to replay.
func (s store) replayAdvice(done results) *replayAdvice {
	files := os.DirFS(string(s))
	binaries, _ := fs.Glob(files, path.Join(binariesDir, "assay*")) // the pattern is valid
	if len(binaries) == 0 {
		return nil
	}
	for _, dir := range done.failureDirs() {
		for _, run := range []string{dir, path.Join(dir, "run")} { // a failure group has its first run in run/
			if _, err := fs.Stat(files, path.Join(run, histories.VerdictFile)); err == nil {
				return &replayAdvice{Binary: binaries[0], Others: binaries[1:], Run: run}
			}
		}
	}
	return nil
}
