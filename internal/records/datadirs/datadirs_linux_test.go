package datadirs

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/output/secret"
)

func startWith(t *testing.T, files map[string]string) (start Start, dir string) {
	dir = t.TempDir()
	for name, content := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return Start{Node: "n1", Root: "/run/node", Dirs: map[string]string{"data": dir, "logs": ""}}, dir
}

// unpack returns the content or the link target of each entry.
func unpack(t *testing.T, c *Copy, secrets *secret.Set) map[string]string {
	var archive bytes.Buffer
	require.NoError(t, c.WriteArchive(&archive, secrets))
	plain, err := gzip.NewReader(&archive)
	require.NoError(t, err)
	files := make(map[string]string)
	for r := tar.NewReader(plain); ; {
		h, err := r.Next()
		if err == io.EOF {
			return files
		}
		require.NoError(t, err)
		content, err := io.ReadAll(r)
		require.NoError(t, err)
		files[h.Name] = string(content) + h.Linkname
	}
}

func TestArchiveHasTheFilesFromBeforeTheRestart(t *testing.T) {
	start, dir := startWith(t, map[string]string{"log": "torn", "empty": "", "conf": "old"})
	start.Files = map[string][]byte{"data/conf": []byte("new")}
	sparse, err := os.Create(filepath.Join(dir, "sparse"))
	require.NoError(t, err)
	_, err = sparse.WriteAt([]byte("x"), 4<<20)
	require.NoError(t, err)
	require.NoError(t, sparse.Truncate(8<<20))
	require.NoError(t, sparse.Close())

	temp := t.TempDir()
	s := NewStore(temp)
	defer s.Close()
	s.copyLimit = 1 << 20 // holes do not count
	c := s.Add(start)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "log"), []byte("repaired"), 0o600))

	files := unpack(t, c, nil)
	require.Subset(t, files, map[string]string{"data/": "", "data/log": "torn", "data/empty": "", "data/conf": "new"})
	require.Less(t, len(files["data/sparse"]), 5<<20, "unpacking must not fill the hole at its end")
	require.Contains(t, files["start.sh"], "truncate -s '>8388608' data/sparse\n")
	require.Equal(t, 4<<20, strings.IndexByte(files["data/sparse"], 'x'))
	left, err := os.ReadDir(temp)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestArchiveHasNoSecretsAndNoHostFiles(t *testing.T) {
	const password = "correct-horse"
	start, dir := startWith(t, map[string]string{"users": "\x00admin\x00" + password, "log": "x"})
	start.Files = map[string][]byte{"config/server.conf": []byte("auth " + password)}
	start.Command, start.Env = []string{"server", "it's $HOME", password}, []string{"AUTH=" + password}
	_, host := startWith(t, map[string]string{"key": "the host's key"})
	for name, target := range map[string]string{
		"current": "log", "absolute": "/run/node/data/log", "self": ".",
		"host-dir": host, "host-file": host + "/key", "up": "../../x", "chain": "self/self/../../x",
	} {
		require.NoError(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	secrets, s := new(secret.Set), NewStore(t.TempDir())
	defer s.Close()
	secrets.AddExact(password)

	files := unpack(t, s.Add(start), secrets)
	for name, content := range files {
		require.NotContains(t, content, password, name)
		require.NotContains(t, content, "the host's key", name)
	}
	require.Subset(t, files, map[string]string{"data/current": "log", "data/absolute": "/run/node/data/log"})
	for _, omitted := range []string{"data/host-dir", "data/host-file", "data/up", "data/chain"} {
		require.NotContains(t, files, omitted)
		require.Contains(t, files["start.sh"], "the link from "+omitted)
	}
	require.Contains(t, files["start.sh"], "asterisks replace a secret in data/users")
	require.Contains(t, files["start.sh"], `server 'it'\''s $HOME'`)
}

func TestLimitsSpareAFailedStart(t *testing.T) {
	small, _ := startWith(t, map[string]string{"log": strings.Repeat("x", 4096)})
	large, _ := startWith(t, map[string]string{"log": strings.Repeat("x", 2*4096)})
	s, begin := NewStore(t.TempDir()), time.Now()
	defer s.Close()
	s.copyLimit, s.combinedLimit = 4096, 2*4096
	s.Add(small).MarkFailed()
	s.Add(small)
	s.Add(large)
	s.Add(small)
	var errs []error
	for _, c := range s.Between("n1", begin, time.Now()) {
		errs = append(errs, c.WriteArchive(io.Discard, nil))
	}
	require.Equal(t, []error{nil, errDisplaced, errTooLarge, nil}, errs)

	s.combinedLimit = math.MaxInt64
	require.Equal(t, errNoSpace, s.makeRoom(1<<60))
}

func TestCopyFromAContainer(t *testing.T) {
	const password = "correct-horse"
	log := strings.Repeat("x", blockSize-1) + password + string(make([]byte, 4<<20))
	var stream bytes.Buffer
	w := tar.NewWriter(&stream)
	for _, h := range []*tar.Header{
		{Name: "tree/", Typeflag: tar.TypeDir},
		{Name: "tree/log", Size: int64(len(log)), Uid: 70, Gid: 71},
		{Name: "tree/checkpoint", Typeflag: tar.TypeLink, Linkname: "tree/log"},
		{Name: "tree/pipe", Typeflag: tar.TypeFifo},
		{Name: "tree/current", Typeflag: tar.TypeSymlink, Linkname: "/var/db/log"},
		{Name: "tree/other", Typeflag: tar.TypeSymlink, Linkname: "/var/db2"},
		{Name: "tree/up", Typeflag: tar.TypeSymlink, Linkname: "../../../var/db/log"},
	} {
		require.NoError(t, w.WriteHeader(h))
		_, err := io.WriteString(w, log[:h.Size])
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	secrets, s, streams := new(secret.Set), NewStore(t.TempDir()), 0
	defer s.Close()
	secrets.AddExact(password)
	start := Start{Node: "n1", Image: "db:1", Dirs: map[string]string{"var/db": ""}, Env: []string{"AUTH=" + password}}
	add := func() *Copy {
		return s.AddTar(t.Context(), start, "var/db", func(context.Context) (io.ReadCloser, error) {
			streams++
			return io.NopCloser(bytes.NewReader(stream.Bytes())), nil
		})
	}

	s.copyLimit = 2 * blockSize // zeros do not count
	files := unpack(t, add(), secrets)
	script, masked := files["start.sh"], strings.Replace(log, password, strings.Repeat("*", len(password)), 1)
	require.ElementsMatch(t, []string{"var/db/", "var/db/log", "var/db/checkpoint", "var/db/current", "start.sh"}, slices.Collect(maps.Keys(files)))
	require.True(t, files["var/db/log"] == masked && files["var/db/checkpoint"] == masked)
	require.NotContains(t, script, password)
	require.Contains(t, script, "--owner 70 --group 71")
	require.True(t, strings.HasSuffix(script, " db:1\n"), "the image's own command runs")

	s.copyLimit = blockSize
	for range 2 {
		require.ErrorIs(t, add().WriteArchive(io.Discard, nil), errTooLarge)
	}
	require.Equal(t, 2, streams, "a directory that was too large delays no further restart")
}

func TestArchiveHasNoPrivateKeysOrVariables(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nMC4CAQAw\n-----END PRIVATE KEY-----\n"
	secrets, s := new(secret.Set), NewStore(t.TempDir())
	defer s.Close()
	secrets.AddVariable("PIN", "q7zx", "CODE=q7zx", "cookie q7zx")
	secrets.AddVariable("IMAGE", "private/db:1")
	for _, image := range []string{"", "private/db:1"} {
		start, _ := startWith(t, map[string]string{"tls.key": key})
		start.Files = map[string][]byte{"config/tls.key": []byte(key), "config/server.conf": []byte("cookie q7zx")}
		start.Image, start.Command, start.Env = image, []string{"server", key}, []string{"CODE=q7zx"}

		files := unpack(t, s.Add(start), secrets)
		for name, content := range files {
			require.NotRegexp(t, "MC4CAQAw|q7zx|private/db", content, name)
		}
		require.Contains(t, files["start.sh"], "asterisks replace a secret in data/tls.key")
		require.Contains(t, files["start.sh"], ` CODE="${PIN:?}" `)
		require.Equal(t, image != "", strings.Contains(files["start.sh"], `--entrypoint server "${IMAGE:?}" `))
	}
}
