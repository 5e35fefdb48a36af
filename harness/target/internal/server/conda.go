package server

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"

	"github.com/assay-project/assay/harness/target"
)

// Conda is a user-installed program that is also available as a conda-forge package of the same
// name. A version that is not installed is downloaded with micromamba. Location.Path is the
// executable, which must find its libraries by a relative path.
type Conda struct {
	Installed
	DownloadBytes int64 // approximate
}

var _ target.Server = Conda{}

// Locate finds the wanted version without downloading it. Path is empty if Fetch must download it.
func (c Conda) Locate(ctx context.Context, w target.Wanted) (target.Location, error) {
	loc, _, err := c.locate(ctx, w)
	return loc, err
}

// locate is like Locate, but also returns the cache directory for a version that is not installed.
func (c Conda) locate(ctx context.Context, w target.Wanted) (loc target.Location, dir string, err error) {
	version, err := wantedVersion(w)
	if err != nil {
		return loc, "", err
	}
	if loc, err = c.Installed.Locate(ctx, w); err == nil || version == "" || w.Program != "" {
		return loc, "", err
	}
	if loc, dir, err = lookupCache(c.Name, version, target.Location{From: "conda-forge", Bytes: c.DownloadBytes}); err != nil {
		return loc, "", err
	}
	if loc.Path != "" {
		loc, err = c.locationIn(dir, version)
		return loc, dir, err
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		return loc, "", fmt.Errorf("%s %s is not installed, and downloading it needs micromamba: "+
			"install it (https://mamba.readthedocs.io), or specify the executable with --program", c.Name, version)
	}
	return loc, dir, nil
}

// locationIn returns the location of the program in a conda environment. Servers are often in sbin.
func (c Conda) locationIn(dir, version string) (target.Location, error) {
	path, err := c.findExecutable(dir)
	if err != nil {
		return target.Location{}, fmt.Errorf("the conda-forge package %s has no program of that name: specify the executable with --program", c.Name)
	}
	return target.Location{Version: version, Path: path, From: dir, Cached: true}, nil
}

// Fetch is like Locate, but downloads a missing version into the cache.
func (c Conda) Fetch(ctx context.Context, w target.Wanted, progress io.Writer) (target.Location, error) {
	loc, path, err := c.locate(ctx, w)
	if err != nil || loc.Path != "" {
		return loc, err
	}
	err = ensureCached(ctx, path, progress, func(dir string) (string, error) {
		defer reportProgress(progress, fmt.Sprintf("fetching %s %s from %s (about %d MB), once, into %s",
			c.Name, loc.Version, loc.From, c.DownloadBytes>>20, path))()
		built := filepath.Join(dir, "environment")
		return built, runTool(ctx, toolCommand(ctx, dir, "micromamba", "create", "--yes", "--quiet", "--prefix", built,
			"--override-channels", "--channel", "conda-forge", c.Name+"=="+loc.Version))
	})
	if err != nil {
		return loc, fmt.Errorf("cannot fetch %s %s: check the version and the network, "+
			"or specify the executable with --program (%w)", c.Name, loc.Version, err)
	}
	return c.locationIn(path, loc.Version)
}
