package server

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/wallclock/shim"
)

// Module is a Go program. One that the user names, or that is on the PATH with the wanted version,
// is used as it is. Any other is built from the module proxy. Location.Path is the executable.
//
// For Wanted.Clock, the PATH is ignored, and the program is built with a wall clock that can jump.
type Module struct {
	Name    string // of the executable, which must know --version
	Package string // import path of the main package
	Default string // version, without a v
	Bytes   int64  // about how much a build fetches
}

var _ target.Server = Module{}

// Locate implements target.Server.
func (m Module) Locate(ctx context.Context, w target.Wanted) (target.Location, error) {
	at, _, err := m.locate(ctx, w)
	return at, err
}

// locate also returns the place in the cache of a program that is not here.
func (m Module) locate(ctx context.Context, w target.Wanted) (at target.Location, path string, err error) {
	version, err := wantedVersion(w)
	if err != nil {
		return at, "", err
	}
	installed := Installed{Name: m.Name}
	if w.Program != "" {
		at, err = installed.Locate(ctx, w)
		return at, "", err
	}
	if path, err := installed.executable(""); err == nil && !w.Clock {
		if found := installed.version(ctx, path); found != "" && matches(found, version) {
			return target.Location{Version: found, Path: path, From: path}, "", nil
		}
	}
	if version == "" {
		version = m.Default
	}
	entry := m.Name
	if w.Clock {
		entry += "-clock"
	}
	at, path, err = inCache(entry, version, target.Location{From: "the Go module proxy", Bytes: m.Bytes})
	if err != nil || at.Path != "" {
		return at, path, err
	}
	if _, err := exec.LookPath("go"); err != nil {
		return at, "", fmt.Errorf("%s %s is not installed, and building it needs Go: install Go (https://go.dev/dl), "+
			"or specify the executable with --program", m.Name, version)
	}
	return at, path, nil
}

// Fetch implements target.Server.
func (m Module) Fetch(ctx context.Context, w target.Wanted, progress io.Writer) (target.Location, error) {
	at, path, err := m.locate(ctx, w)
	if err != nil || at.Path != "" {
		return at, err
	}
	err = once(ctx, path, progress, func(dir string) (string, error) {
		defer announce(progress, fmt.Sprintf("building %s %s from %s (about %d MB), once, into %s", m.Name, at.Version, at.From, m.Bytes>>20, path))()
		return m.build(ctx, dir, at.Version, w.Clock)
	})
	if err != nil {
		return at, fmt.Errorf("cannot build %s %s: check the version and the network, "+
			"or specify the executable with --program (%w)", m.Name, at.Version, err)
	}
	return target.Location{Version: at.Version, Path: path, From: path, Cached: true}, nil
}

// build builds the program in a module of its own: `go install` refuses modules that replace
// others.
func (m Module) build(ctx context.Context, dir, version string, clock bool) (string, error) {
	for _, args := range [][]string{{"mod", "init", "build"}, {"get", m.Package + "@v" + version}} {
		if err := runTool(ctx, goTool(ctx, dir, args...)); err != nil {
			return "", err
		}
	}
	executable := filepath.Join(dir, "executable")
	args := []string{"build", "-trimpath", "-o", executable}
	if clock {
		goroot, err := goTool(ctx, dir, "env", "GOROOT").Output()
		if err != nil {
			return "", fmt.Errorf("go env GOROOT: %w", err)
		}
		overlay, err := shim.Overlay(strings.TrimSpace(string(goroot)), dir)
		if err != nil {
			return "", err
		}
		args = append(args, "-overlay", overlay)
	}
	return executable, runTool(ctx, goTool(ctx, dir, append(args, m.Package)...))
}

func goTool(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := tool(ctx, dir, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-mod=mod -buildvcs=false", "GOWORK=off", "GOOS=", "GOARCH=")
	return cmd
}
