package privatedir

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func modeOf(t *testing.T, path string) fs.FileMode {
	t.Helper()
	info, err := os.Stat(path)
	require.NoError(t, err)
	return info.Mode().Perm()
}

func TestMakeUsesOnlyTheUsersOwnDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("old", 0o755))
	require.NoError(t, os.Symlink("old", "link"))
	require.ErrorContains(t, Make("link"), "symbolic link")
	for _, dir := range []string{"new", "old"} {
		require.NoError(t, Make(dir))
		require.Equal(t, fs.FileMode(0o700), modeOf(t, dir))
	}
	foreign := "/"
	if os.Geteuid() == 0 {
		foreign = "old"
		require.NoError(t, os.Chown(foreign, 12345, 12345))
	}
	require.ErrorContains(t, Make(foreign), "belongs to another user")
}

func TestRestrictFollowsNoLink(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll("run/nodes", 0o755))
	for _, name := range []string{"outside", "run/nodes/n1.log"} {
		require.NoError(t, os.WriteFile(name, nil, 0o600))
		require.NoError(t, os.Chmod(name, 0o666))
	}
	require.NoError(t, os.Symlink(filepath.Join("..", "outside"), "run/link"))
	require.NoError(t, Restrict("run"))
	for name, want := range map[string]fs.FileMode{"run": 0o700, "run/nodes": 0o700, "run/nodes/n1.log": 0o600, "outside": 0o666} {
		require.Equal(t, want, modeOf(t, name), name)
	}
}
