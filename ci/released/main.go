// Command released records the on-disk data of a release as fixtures, so that every later version
// can be tested for compatibility with it.
//
//	go run ./ci/released v1.2.3
//
// For each replication mode, the command starts a node built from this tree, writes data, and kills
// the node. It archives the node's directory as testdata/nodes/v1.2.3-MODE.tar.gz, together with a
// dump of the client-visible data. It repeats that with the default options, once with a clean
// shutdown. The tests start the current version on each fixture and compare the dumps. Each release
// writes its fixtures once, and they never change. The fixtures named state4 belong to no release:
// they pin the first format with transaction state.
//
// The command also saves what `assay check --json` prints for each run in testdata/runs, as
// testdata/checks/v1.2.3.tar.gz, so add the release's own runs first. README.md lists all fixtures.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/assay-project/assay/internal/process/goflags"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := runCommand(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "released:", err)
		os.Exit(1)
	}
}

// modes lists the replication modes that get a fixture.
var modes = [...]string{"master-slave", "dledger", "isr"}

func runCommand(ctx context.Context, args []string) error {
	if len(args) != 1 || !regexp.MustCompile(`^[0-9a-z][0-9a-z.]*$`).MatchString(args[0]) {
		return fmt.Errorf("want one argument, the version, such as v1.2.3: got %q", args)
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "assay-released-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	binary := filepath.Join(tmp, "assay")
	if err := build(ctx, root, binary); err != nil {
		return err
	}
	testdata := filepath.Join(root, "ci", "released", "testdata")
	for _, mode := range modes {
		for _, v := range variants {
			name := args[0] + "-" + mode + v.suffix
			dir, file := filepath.Join(tmp, name), filepath.Join(testdata, "nodes", name+".tar.gz")
			if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
				return errors.Join(err, fmt.Errorf("%s exists: release fixtures are never overwritten", file))
			}
			if err := makeFixture(ctx, binary, dir, mode, v); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if err := writeArchive(dir, file); err != nil {
				return err
			}
			fmt.Println(file)
		}
	}
	checks, file := filepath.Join(tmp, "checks"), filepath.Join(testdata, "checks", args[0]+".tar.gz")
	if err := saveChecks(ctx, binary, testdata, filepath.Join(tmp, "runs"), checks); err != nil {
		return err
	}
	fmt.Println(file)
	return writeArchive(checks, file)
}

// moduleRoot is the directory of go.mod.
func moduleRoot() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}

// build builds the assay binary of a tree.
func build(ctx context.Context, root, binary string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "./cmd/assay")
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0", goflags.Env())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building assay in %s: %w\n%s", root, err, out)
	}
	return nil
}
