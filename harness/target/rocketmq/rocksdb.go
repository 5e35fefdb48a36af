package rocketmq

import (
	"archive/zip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/assay-project/assay/internal/files/atomicfile"
)

// This file unpacks RocksDB's native library once, into the user's cache. A RocketMQ 5 broker loads
// it at every start. Unless it is on java.library.path, the broker first copies its 13 MB from a jar
// to java.io.tmpdir, which is on the node's faulty disk, and a kill leaves that copy behind.

// rocksDBLibraryPrefix begins the names of this machine's libraries, for glibc and for musl.
func rocksDBLibraryPrefix() string {
	if runtime.GOARCH == "arm64" {
		return "librocksdbjni-linux-aarch64"
	}
	return "librocksdbjni-linux64"
}

// unpackRocksDB returns the directories that hold the native libraries of the RocksDB jar in jars.
// RocketMQ 4 has no such jar.
func unpackRocksDB(jars string) (dirs []string, err error) {
	entries, err := os.ReadDir(jars)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if strings.Contains(e.Name(), "rocksdb") && strings.HasSuffix(e.Name(), ".jar") {
			return unpackLibraries(filepath.Join(jars, e.Name()))
		}
	}
	return nil, nil
}

// unpackLibraries names each directory after the library's checksum, so that a version never loads
// another version's library.
func unpackLibraries(jarPath string) (dirs []string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	jar, err := zip.OpenReader(jarPath)
	if err != nil {
		return nil, err
	}
	defer jar.Close()
	for _, f := range jar.File {
		if !strings.HasPrefix(f.Name, rocksDBLibraryPrefix()) || strings.Contains(f.Name, "/") {
			continue
		}
		dir := filepath.Join(cache, "assay", "servers", fmt.Sprintf("rocksdb-%08x-%d", f.CRC32, f.UncompressedSize64))
		if err := unpackOnce(f, dir); err != nil {
			return nil, err
		}
		dirs = append(dirs, dir)
	}
	return dirs, nil
}

// unpackOnce renames the file into place, so concurrent starts see all of it or nothing.
func unpackOnce(f *zip.File, dir string) error {
	path := filepath.Join(dir, f.Name)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	content, err := f.Open()
	if err != nil {
		return err
	}
	defer content.Close()
	return atomicfile.Stream(path, 0o644, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}
