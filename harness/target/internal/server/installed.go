package server

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/harness/target"
)

// Installed is a program that the user must install. Location.Path is the executable.
type Installed struct {
	Name    string   // of the executable
	Install string   // how to get it, such as "apt-get install redis-server"
	Dirs    []string // where it may be; they are tried before the PATH
	// Version returns text with the version of an executable. nil: the output of --version.
	Version func(ctx context.Context, path string) (string, error)
}

var _ target.Server = Installed{}

// Locate implements target.Server.
func (s Installed) Locate(ctx context.Context, w target.Wanted) (target.Location, error) {
	wanted, err := wantedVersion(w)
	if err != nil {
		return target.Location{}, err
	}
	path, err := s.executable(w.Program)
	if err != nil {
		return target.Location{}, err
	}
	found := s.version(ctx, path)
	if w.Program == "" && found != "" && !matches(found, wanted) {
		return target.Location{}, fmt.Errorf("%s has version %s, not %s: specify another executable with --program",
			path, found, wanted)
	}
	return named(path, found, wanted)
}

// Fetch implements target.Server. It fetches nothing.
func (s Installed) Fetch(ctx context.Context, w target.Wanted, _ io.Writer) (target.Location, error) {
	return s.Locate(ctx, w)
}

// executable returns the absolute path of the program. program is what the user named, if any.
func (s Installed) executable(program string) (string, error) {
	var candidates []string
	switch info, err := os.Stat(program); {
	case program == "":
		for _, dir := range s.Dirs {
			candidates = append(candidates, filepath.Join(dir, s.Name))
		}
		if path, err := exec.LookPath(s.Name); err == nil {
			candidates = append(candidates, path)
		}
	case err != nil:
		return "", fmt.Errorf("--program: %w", err)
	case info.IsDir():
		for _, dir := range []string{".", "bin", "sbin", "src"} {
			candidates = append(candidates, filepath.Join(program, dir, s.Name))
		}
	default:
		candidates = []string{program}
	}
	for _, c := range candidates {
		if abs, err := filepath.Abs(c); err == nil {
			if path, err := exec.LookPath(abs); err == nil {
				return path, nil
			}
		}
	}
	if program != "" {
		return "", fmt.Errorf("--program %s: want the executable %s, or a directory that contains it", program, s.Name)
	}
	return "", fmt.Errorf("%s is not on the PATH: install it (%s), or specify it with --program", s.Name, s.Install)
}

// version returns the version of an executable, or "" if it does not say.
func (s Installed) version(ctx context.Context, path string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	ask := s.Version
	if ask == nil {
		ask = func(ctx context.Context, path string) (string, error) {
			out, err := tool(ctx, "", path, "--version").CombinedOutput()
			return string(out), err
		}
	}
	text, err := ask(ctx, path)
	if err != nil {
		return ""
	}
	return anyVersion.FindString(text)
}
