package fixed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/process/goflags"
)

// program is the assay executable of one of the two builds being compared: the bad one, which has
// the failure, or the good one, which should fix it.
type program struct {
	flag   string // the flag and value that selected it, such as "--bad HEAD"
	path   string // empty until it is built
	commit string // abbreviated hash; empty if the user gave an executable file
}

// resolveProgram resolves ref to an executable file, or to a revision of the git repository that
// contains the working directory. flag names the option that supplied ref.
func resolveProgram(ctx context.Context, flag, ref string) (program, error) {
	p := program{flag: flag + " " + ref}
	if info, err := os.Stat(ref); err == nil && info.Mode().IsRegular() {
		if info.Mode()&0o111 == 0 {
			return p, fmt.Errorf("%s %q cannot be executed (want a git revision or an executable file)", flag, ref)
		}
		p.path, err = filepath.Abs(ref)
		return p, err
	}
	for _, tool := range []string{"git", "go"} {
		if _, err := exec.LookPath(tool); err != nil {
			return p, fmt.Errorf("%s %q is not an executable file, and building a git revision requires %s: "+
				"install it, or pass an executable file", flag, ref, tool)
		}
	}
	var err error
	if p.commit, err = commandOutput(ctx, "", nil, "git", "rev-parse", "--short", "--verify", "--end-of-options", ref+"^{commit}"); err != nil {
		return p, fmt.Errorf("%s %q is neither an executable file nor a git revision: %w", flag, ref, err)
	}
	return p, nil
}

// builder builds executables from git revisions.
type builder struct {
	pkg string // the program's main package
	dir string // temporary build directory, removed by close
}

// ensureBuilt builds p unless it already has an executable.
func (b *builder) ensureBuilt(ctx context.Context, p *program) error {
	if p.path != "" {
		return nil
	}
	p.path = filepath.Join(b.dir, "assay-"+p.commit)
	if _, err := os.Stat(p.path); err == nil {
		return nil // both builds are the same commit
	}
	if err := b.build(ctx, p); err != nil {
		return fmt.Errorf("%s: %w", p.flag, err)
	}
	return nil
}

// build checks out p.commit in the build directory, and compiles the main package. The checkout has an
// index of its own and is no git worktree, so even a killed process leaves the repository unchanged.
func (b *builder) build(ctx context.Context, p *program) error {
	top, topErr := commandOutput(ctx, "", nil, "git", "rev-parse", "--show-toplevel")
	subdir, err := commandOutput(ctx, "", nil, "git", "rev-parse", "--show-prefix") // the module may be in a subdirectory
	if err = cmp.Or(topErr, err); err != nil {
		return fmt.Errorf("find the directory within the repository: %w", err)
	}
	tree := p.path + "-source"
	// The repository's hooks and index settings are meant for its own checkout.
	settings := []string{"-c", "core.hooksPath=" + os.DevNull, "-c", "core.splitIndex=false", "-c", "core.sparseCheckout=false"}
	for _, args := range [][]string{{"read-tree", p.commit}, {"checkout-index", "--all", "--prefix=" + tree + "/"}} {
		if _, err := commandOutput(ctx, top, []string{"GIT_INDEX_FILE=" + tree + ".index"}, "git", slices.Concat(settings, args)...); err != nil {
			return fmt.Errorf("check out the revision: %w", err)
		}
	}
	version := "-X github.com/assay-project/assay/cli.version=" + p.commit
	args := slices.Concat([]string{"build", "-trimpath", "-buildvcs=false"}, goflags.Inherited(), []string{"-ldflags", "-s -w " + version, "-o", p.path, b.pkg})
	if _, err := commandOutput(ctx, filepath.Join(tree, subdir), nil, "go", args...); err != nil {
		return fmt.Errorf("build %s: %w", b.pkg, err)
	}
	return nil
}

// close removes all build output. It may be called at any time, and more than once.
func (b *builder) close(context.Context) error { return os.RemoveAll(b.dir) }

// commandOutput runs a command in dir, with further variables, and returns its standard output. If the
// command fails, the error is its standard error. If ctx is canceled, the command is interrupted and
// has time to clean up.
func commandOutput(ctx context.Context, dir string, env []string, name string, args ...string) (string, error) {
	const cleanupTimeout = 10 * time.Second
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.WaitDelay = dir, cleanupTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	// Clear GOWORK so that the go command searches for a workspace. The inherited value would point
	// to the user's checkout.
	cmd.Env = slices.Concat(cmd.Environ(), env, []string{"GOWORK="})
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if message := strings.TrimSpace(stderr.String()); err != nil && ctx.Err() == nil && message != "" {
		err = errors.New(strings.TrimPrefix(message, "fatal: "))
	}
	return strings.TrimSpace(string(out)), err
}
