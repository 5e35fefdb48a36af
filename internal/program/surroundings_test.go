package program

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// write makes a file, and the directories above it.
func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

// project makes a module that depends on another one with a program, and enters it.
func project(t *testing.T) (dir, program string) {
	t.Helper()
	top := t.TempDir()
	dir = filepath.Join(top, "mine")
	write(t, filepath.Join(top, "theirs", "go.mod"), "module example.com/theirs\n\ngo 1.26\n")
	write(t, filepath.Join(top, "theirs", "cmd", "node", "main.go"), "package main\n\nfunc main() { println(\"a node\") }\n")
	write(t, filepath.Join(top, "theirs", "lib", "lib.go"), "package lib\n")
	write(t, filepath.Join(top, "theirs", "lib", "tools.go"), "//go:build tools\n\npackage lib\n\nimport _ \"example.com/theirs/cmd/node\"\n")
	write(t, filepath.Join(dir, "go.mod"), "module example.com/mine\n\ngo 1.26\n\nrequire example.com/theirs v0.0.0\n\nreplace example.com/theirs => ../theirs\n")
	write(t, filepath.Join(dir, "mine.go"), "package mine\n\nimport _ \"example.com/theirs/lib\"\n")
	t.Chdir(dir)
	t.Setenv("GOWORK", "off")
	return dir, "example.com/theirs/cmd/node"
}

func requireNode(t *testing.T, pkg string) {
	t.Helper()
	path, err := build(t.Context(), pkg, runtime.GOOS, runtime.GOARCH)
	require.NoError(t, err)
	out, err := exec.Command(path).CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "a node\n", string(out))
}

func TestBuildsWhereModulesAreVendored(t *testing.T) {
	ownCache(t)
	dir, pkg := project(t)
	out, err := exec.Command("go", "mod", "vendor").CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "..", "theirs"))) // nothing but the copy is left
	requireNode(t, pkg)
}

// The flags are for the tests: the program of a node is not made with them.
func TestBuildsWithFlagsForTests(t *testing.T) {
	ownCache(t)
	_, pkg := project(t)
	t.Setenv("GOFLAGS", "-mod=mod -race -cover")
	t.Setenv("CGO_ENABLED", "1") // go list rejects -race otherwise; nothing is compiled with it
	requireNode(t, pkg)
}

// Git refuses to say anything about a checkout that belongs to another user.
func TestBuildsFromACheckoutOfAnotherUser(t *testing.T) {
	trials.Integration(t, "needs root and git")
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: only root can change the owner of a checkout")
	}
	ownCache(t)
	dir, pkg := project(t)
	theirs := filepath.Join(dir, "..", "theirs")
	out, err := exec.Command("git", "init", "-q", theirs).CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, filepath.WalkDir(theirs, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, 12345, 12345)
	}))
	t.Setenv("GOENV", "off") // it may switch off what fails here
	t.Setenv("GOFLAGS", "")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	requireNode(t, pkg)
}
