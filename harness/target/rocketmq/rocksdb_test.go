package rocketmq

import (
	"archive/zip"
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachRocksDBLibraryIsUnpackedOnce(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	library := rocksDBLibraryPrefix() + ".so"
	unpack := func(jars, wantContent string) os.FileInfo {
		dirs, err := unpackRocksDB(jars)
		require.NoError(t, err)
		require.Len(t, dirs, 1)
		path := filepath.Join(dirs[0], library)
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, wantContent, string(content))
		info, err := os.Stat(path)
		require.NoError(t, err)
		return info
	}
	older := writeRocksDBJar(t, map[string]string{library: "older", "librocksdbjni-win64.dll": "other"})
	newer := writeRocksDBJar(t, map[string]string{library: "newer"})
	first := unpack(older, "older")
	unpack(newer, "newer")
	require.True(t, os.SameFile(first, unpack(older, "older")))

	dirs, err := unpackRocksDB(t.TempDir())
	require.NoError(t, err)
	require.Empty(t, dirs, "RocketMQ 4 has no RocksDB")
}

// writeRocksDBJar returns a new directory that contains a jar with the given files.
func writeRocksDBJar(t *testing.T, files map[string]string) string {
	var content bytes.Buffer
	jar := zip.NewWriter(&content)
	for name, text := range files {
		w, err := jar.Create(name)
		require.NoError(t, err)
		_, err = w.Write([]byte(text))
		require.NoError(t, err)
	}
	require.NoError(t, jar.Close())
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rocketmq-rocksdb-1.0.6.jar"), content.Bytes(), 0o600))
	return dir
}
