package fixed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// program is the program of one side.
type program struct {
	flag   string // that names it, with its value
	path   string // "": it has to be built
	commit string // short; "" for a file that was given
}

// findProgram finds what a REF is: an executable file, or a revision of the git repository that the
// working directory is in. flag is what gave the REF.
func findProgram(ctx context.Context, flag, ref string) (program, error) {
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
	if p.commit, err = output(ctx, "", "git", "rev-parse", "--short", "--verify", "--end-of-options", ref+"^{commit}"); err != nil {
		return p, fmt.Errorf("%s %q is neither an executable file nor a git revision: %w", flag, ref, err)
	}
	return p, nil
}

// builder builds the programs that are revisions.
type builder struct {
	pkg string // the program's main package
	dir string // for what is built; it is removed in the end
}

// complete builds a program if it has to be.
func (b *builder) complete(ctx context.Context, p *program) error {
	if p.path != "" {
		return nil
	}
	p.path = filepath.Join(b.dir, "assay-"+p.commit)
	if _, err := os.Stat(p.path); err == nil {
		return nil // both sides are the same
	}
	if err := b.build(ctx, p); err != nil {
		return fmt.Errorf("%s: %w", p.flag, err)
	}
	return nil
}

// tree is where a revision is checked out.
func (b *builder) tree() string { return filepath.Join(b.dir, "tree") }

// build builds the package as it is at a commit.
func (b *builder) build(ctx context.Context, p *program) (err error) {
	below, err := output(ctx, "", "git", "rev-parse", "--show-prefix") // the module may be in a folder of its repository
	if err != nil {
		return fmt.Errorf("find the directory within the repository: %w", err)
	}
	defer func() { err = errors.Join(err, b.leave(context.WithoutCancel(ctx))) }()
	// The hooks of a repository are for people who check something out.
	if _, err := output(ctx, "", "git", "-c", "core.hooksPath="+os.DevNull, "worktree", "add", "--quiet", "--detach", b.tree(), p.commit); err != nil {
		return fmt.Errorf("check out the revision: %w", err)
	}
	version := "-X github.com/assay-project/assay/cli.version=" + p.commit
	if _, err := output(ctx, filepath.Join(b.tree(), below), "go", "build", "-trimpath", "-ldflags", "-s -w "+version, "-o", p.path, b.pkg); err != nil {
		return fmt.Errorf("build %s: %w", b.pkg, err)
	}
	return nil
}

// leave removes the worktree, and what git remembers of it.
func (b *builder) leave(ctx context.Context) error {
	if _, err := os.Stat(b.tree()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	// Twice, as git locks a worktree until all files are there.
	if _, err := output(ctx, "", "git", "worktree", "remove", "--force", "--force", b.tree()); err != nil {
		return fmt.Errorf("remove the worktree %s: %w", b.tree(), err)
	}
	return nil
}

// close removes all that was built. It may be called at any time, and twice.
func (b *builder) close(ctx context.Context) error {
	return errors.Join(b.leave(ctx), os.RemoveAll(b.dir))
}

// output runs a command in a folder, and returns what it prints. Its error is what the command
// said. When ctx ends, the command may tidy up.
func output(ctx context.Context, dir, name string, args ...string) (string, error) {
	const tidying = 10 * time.Second
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.WaitDelay = dir, tidying
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	// An empty GOWORK has the go command look for one: that of the shell would name the tree here.
	cmd.Env = append(cmd.Environ(), "GOWORK=")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if said := strings.TrimSpace(stderr.String()); err != nil && ctx.Err() == nil && said != "" {
		err = errors.New(strings.TrimPrefix(said, "fatal: "))
	}
	return strings.TrimSpace(string(out)), err
}
