package program

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

// writeFile creates a file and its parent directories.
func writeFile(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

// setUpProject creates a module whose dependency contains a main package, and changes to its
// directory.
func setUpProject(t *testing.T) (dir, program string) {
	t.Helper()
	top := t.TempDir()
	dir = filepath.Join(top, "mine")
	writeFile(t, filepath.Join(top, "theirs", "go.mod"), "module example.com/theirs\n\ngo 1.27\n")
	writeFile(t, filepath.Join(top, "theirs", "cmd", "node", "main.go"), "package main\n\nfunc main() { println(\"a node\") }\n")
	writeFile(t, filepath.Join(top, "theirs", "lib", "lib.go"), "package lib\n")
	writeFile(t, filepath.Join(top, "theirs", "lib", "tools.go"), "//go:build tools\n\npackage lib\n\nimport _ \"example.com/theirs/cmd/node\"\n")
	writeFile(t, filepath.Join(dir, "go.mod"), "module example.com/mine\n\ngo 1.27\n\nrequire example.com/theirs v0.0.0\n\nreplace example.com/theirs => ../theirs\n")
	writeFile(t, filepath.Join(dir, "mine.go"), "package mine\n\nimport _ \"example.com/theirs/lib\"\n")
	t.Chdir(dir)
	t.Setenv("GOWORK", "off")
	return dir, "example.com/theirs/cmd/node"
}

func requireBuildsAndRuns(t *testing.T, pkg string) {
	t.Helper()
	path, err := build(t.Context(), pkg, runtime.GOOS, runtime.GOARCH)
	require.NoError(t, err)
	out, err := exec.Command(path).CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "a node\n", string(out))
}

func TestBuildIgnoresStoredFlags(t *testing.T) {
	useTempUserCache(t)
	dir, program := setUpProject(t)
	writeFile(t, filepath.Join(dir, "go.env"), "GOFLAGS=-race\n")
	t.Setenv("GOENV", filepath.Join(dir, "go.env"))
	requireBuildsAndRuns(t, program)
}

func TestBuildWithVendoredModules(t *testing.T) {
	useTempUserCache(t)
	dir, pkg := setUpProject(t)
	out, err := exec.Command("go", "mod", "vendor").CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "..", "theirs"))) // only the vendored copy remains
	requireBuildsAndRuns(t, pkg)
}

// GOFLAGS is meant for the tests, and must not affect the node's executable.
func TestBuildIgnoresGOFLAGS(t *testing.T) {
	useTempUserCache(t)
	_, pkg := setUpProject(t)
	t.Setenv("GOFLAGS", "-mod=mod -race -cover")
	t.Setenv("CGO_ENABLED", "1") // go list rejects -race otherwise; nothing is compiled with it
	requireBuildsAndRuns(t, pkg)
}

// The go command lists the compilations that it would run. The test's own packages need none.
func TestBuildReusesThePackagesOfTheTest(t *testing.T) {
	_, pkg := setUpProject(t)
	info, _ := debug.ReadBuildInfo()
	r, ok := likeTest(info, pkg, runtime.GOOS, runtime.GOARCH)
	if !ok {
		isExpected := os.Getenv("CI") != "true" || trials.Race // nodes never have the race detector
		require.True(t, isExpected, "CI must build nodes with the settings of its tests: %v", info.Settings)
		t.Skip("NOT TESTED: nodes are not built with this test's settings")
	}
	r.flags = append(r.flags, "-n")
	out, err := r.command(t.Context(), os.DevNull).CombinedOutput()
	require.NoError(t, err, string(out))
	require.NotContains(t, string(out), " -p runtime ")
}

// Git refuses to read a checkout that belongs to another user.
func TestBuildFromAnotherUsersCheckout(t *testing.T) {
	trials.Integration(t, "needs root and git")
	if os.Getuid() != 0 {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI must run as root")
		t.Skip("NOT TESTED: only root can change the owner of a checkout")
	}
	useTempUserCache(t)
	dir, pkg := setUpProject(t)
	dependencyDir := filepath.Join(dir, "..", "theirs")
	out, err := exec.Command("git", "init", "-q", dependencyDir).CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, filepath.WalkDir(dependencyDir, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, 12345, 12345)
	}))
	t.Setenv("GOENV", "off") // the user's settings could disable VCS stamping
	t.Setenv("GOFLAGS", "")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	requireBuildsAndRuns(t, pkg)
}
