package server

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"

	"github.com/assay-project/assay/harness/target"
)

// Conda is a program that the user installs, and of which conda-forge has a package of the same
// name. A version that is not installed is fetched with micromamba. Location.Path is the
// executable, which must find its libraries by a relative path.
type Conda struct {
	Installed
	Bytes int64 // about how much is fetched
}

var _ target.Server = Conda{}

// Locate implements target.Server.
func (c Conda) Locate(ctx context.Context, w target.Wanted) (target.Location, error) {
	at, _, err := c.locate(ctx, w)
	return at, err
}

// locate also returns the place in the cache of a program that is not here.
func (c Conda) locate(ctx context.Context, w target.Wanted) (at target.Location, dir string, err error) {
	version, err := wantedVersion(w)
	if err != nil {
		return at, "", err
	}
	if at, err = c.Installed.Locate(ctx, w); err == nil || version == "" || w.Program != "" {
		return at, "", err
	}
	if at, dir, err = inCache(c.Name, version, target.Location{From: "conda-forge", Bytes: c.Bytes}); err != nil {
		return at, "", err
	}
	if at.Path != "" {
		return c.in(dir, version), dir, nil
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		return at, "", fmt.Errorf("%s %s is not installed, and downloading it needs micromamba: "+
			"install it (https://mamba.readthedocs.io), or specify the executable with --program", c.Name, version)
	}
	return at, dir, nil
}

// in returns the location of the program in a conda environment.
func (c Conda) in(dir, version string) target.Location {
	return target.Location{Version: version, Path: filepath.Join(dir, "bin", c.Name), From: dir, Cached: true}
}

// Fetch implements target.Server.
func (c Conda) Fetch(ctx context.Context, w target.Wanted, progress io.Writer) (target.Location, error) {
	at, path, err := c.locate(ctx, w)
	if err != nil || at.Path != "" {
		return at, err
	}
	err = once(ctx, path, progress, func(dir string) (string, error) {
		defer announce(progress, fmt.Sprintf("fetching %s %s from %s (about %d MB), once, into %s", c.Name, at.Version, at.From, c.Bytes>>20, path))()
		made := filepath.Join(dir, "environment")
		return made, runTool(ctx, tool(ctx, dir, "micromamba", "create", "--yes", "--quiet", "--prefix", made,
			"--override-channels", "--channel", "conda-forge", c.Name+"=="+at.Version))
	})
	if err != nil {
		return at, fmt.Errorf("cannot fetch %s %s: check the version and the network, "+
			"or specify the executable with --program (%w)", c.Name, at.Version, err)
	}
	return c.in(path, at.Version), nil
}
