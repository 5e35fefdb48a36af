// Package program finds the executable of assay that runs as a node. It is the running program. If
// that is a test binary, or the node needs another system, the package builds one from the module's
// source.
package program

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
)

// Assay is the package of assay itself.
const Assay = "github.com/assay-project/assay/cmd/assay"

// Source returns the main package of the running program, that of cmd/assay in a test.
func Source() string {
	info, _ := debug.ReadBuildInfo()
	return source(info)
}

// source is the package to build: that of the running program, which may have parts of its own, or
// Assay where the running program is a test.
func source(info *debug.BuildInfo) string {
	if info == nil || info.Path == "" || info.Path == "command-line-arguments" || IsTest(info.Path) {
		return Assay
	}
	return info.Path
}

// IsTest says whether an executable was made by `go test`. Such a program has the main function of
// a test.
func IsTest(path string) bool {
	return strings.HasSuffix(path, ".test") || strings.HasSuffix(path, ".test.exe")
}

// BuildID returns the build id that the linker wrote into the running program. It is empty if there
// is none, or if it cannot be read. Two programs with the same id behave the same.
var BuildID = sync.OnceValue(func() string {
	own, err := os.Executable()
	if err != nil {
		return ""
	}
	f, err := os.Open(own)
	if err != nil {
		return ""
	}
	defer f.Close() // it was only read
	start := make([]byte, 64<<10)
	n, _ := io.ReadFull(f, start)
	// A note of an ELF file, else text before the code: see cmd/internal/buildid.
	for _, mark := range [][2]string{{"Go\x00\x00", "\x00"}, {"\xff Go build ID: \"", "\"\n \xff"}} {
		_, id, found := bytes.Cut(start[:n], []byte(mark[0]))
		if id, _, ended := bytes.Cut(id, []byte(mark[1])); found && ended {
			return string(id)
		}
	}
	return ""
})

// Own returns the path of an executable of assay for this machine. It is the running one, or in `go
// test` the one that Build makes.
func Own(ctx context.Context) (string, error) {
	own, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the running executable: %w", err)
	}
	if !IsTest(own) {
		return own, nil
	}
	built, err := Build(ctx, runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return "", fmt.Errorf("%s is a test binary, and building an executable for the nodes failed: %w", own, err)
	}
	return built, nil
}

// Build builds a static executable for a system, given by Go's names. In a test it builds
// cmd/assay, else the running program's package. It needs the Go toolchain, and the module in or
// above the working directory. The result stays in the user's cache, so the next build is fast.
// Several processes may build at once.
func Build(ctx context.Context, goos, goarch string) (string, error) {
	return build(ctx, Source(), goos, goarch)
}

// BuildAssay builds cmd/assay for this machine, into the same cache as Build. Unlike Build, it does
// so in the test of a main package too, where Source is that package.
func BuildAssay(ctx context.Context) (string, error) {
	return build(ctx, Assay, runtime.GOOS, runtime.GOARCH)
}

func build(ctx context.Context, pkg, goos, goarch string) (string, error) {
	source, err := find(ctx, pkg)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for the executable: %w", err)
	}
	where := sha256.Sum256([]byte(source.dir))
	target := filepath.Join(cache, "assay", hex.EncodeToString(where[:6])+"-"+goos+"-"+goarch)
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return "", fmt.Errorf("create a directory for the executable: %w", err)
	}
	dir, err := os.MkdirTemp(filepath.Dir(target), "build-")
	if err != nil {
		return "", fmt.Errorf("create a directory for the executable: %w", err)
	}
	defer os.RemoveAll(dir)
	own := filepath.Join(dir, "assay")
	// Others may be starting nodes from the target. So what is built takes its place in one step;
	// go build itself may write into it. As a link to the target, the file tells go build that it
	// is up to date, if it is.
	if err := os.Link(target, own); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("build beside %s: %w", target, err)
	}
	compile := source.compile(ctx, own)
	compile.Env = append(compile.Env, "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch)
	if out, err := compile.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build in %s: %w: %s", source.dir, err, strings.TrimSpace(string(out)))
	}
	if err := os.Rename(own, target); err != nil {
		return "", fmt.Errorf("put the executable into place: %w", err)
	}
	return target, nil
}

// code is a main package, as the module in or above the working directory sees it.
type code struct {
	pkg      string
	dir      string
	vendored bool // dir is in the module's vendor directory, and no module by itself
}

// find finds the source of a package.
func find(ctx context.Context, pkg string) (code, error) {
	// Version control would refuse a checkout that belongs to another user, as in many CI containers.
	list := exec.CommandContext(ctx, "go", "list", "-buildvcs=false", "-f", "{{.Dir}}\n{{with .Module}}{{.Dir}}{{end}}", pkg)
	out, err := list.Output()
	if err != nil {
		return code{}, fmt.Errorf("find the source of %s (the Go toolchain and the module are needed; after an update of assay, run go mod tidy, "+
			"and go mod vendor if the project vendors its modules): %w", pkg, withStderr(err))
	}
	dir, module, _ := strings.Cut(strings.TrimSuffix(string(out), "\n"), "\n")
	return code{pkg: pkg, dir: dir, vendored: module == ""}, nil // what is vendored has lost its module's directory
}

// compile returns the command that builds the package. The caller may add to its environment.
//
// It ignores GOFLAGS: flags for the tests, such as -race or -mod=vendor, do not fit the program.
func (c code) compile(ctx context.Context, to string) *exec.Cmd {
	args := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", to}
	env := append(os.Environ(), "GOFLAGS=")
	if c.vendored {
		cmd := exec.CommandContext(ctx, "go", append(args, "-mod=vendor", c.pkg)...)
		cmd.Env = env
		return cmd
	}
	cmd := exec.CommandContext(ctx, "go", append(args, ".")...)
	cmd.Dir, cmd.Env = c.dir, env
	return cmd
}

func withStderr(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	return err
}
