package external

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/output/text"
)

// A verb is the subcommand that a hook receives as its first argument.
const (
	verbKill   = "kill"
	verbStop   = "stop"
	verbStart  = "start"
	verbPause  = "pause"
	verbResume = "resume"
	verbSplit  = "split"
	verbHeal   = "heal"
	verbList   = "verbs" // prints the supported verbs
)

// Verbs returns all hook subcommands that inject or heal a fault.
func Verbs() []string {
	return []string{verbKill, verbStop, verbStart, verbPause, verbResume, verbSplit, verbHeal}
}

const (
	hookTimeout      = 2 * time.Minute // bounds one call
	listVerbsTimeout = 10 * time.Second
	maxOutputBytes   = 64 << 10 // only this much of the end of a call's output is kept
)

// Hook is the user's --operator script, which injects and heals faults. It is executed directly,
// without a shell, with a verb and node names as arguments.
type Hook struct {
	Path  string   `json:"path"` // absolute
	Dir   string   `json:"dir"`  // its working directory
	Verbs []string `json:"-"`    // the supported verbs
}

// FindHook locates the script and queries its supported verbs. A script that lists none is assumed
// to support all of them.
func FindHook(ctx context.Context, program string) (*Hook, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	path := program
	if _, err := os.Stat(program); err == nil && !filepath.IsAbs(program) {
		path = filepath.Join(dir, program)
	}
	if path, err = exec.LookPath(path); err != nil {
		return nil, fmt.Errorf("--operator %s is not executable (want the path of one executable file, without arguments)", program)
	}
	h := &Hook{Path: path, Dir: dir}
	ctx, cancel := context.WithTimeout(ctx, listVerbsTimeout)
	defer cancel()
	output, err := h.call(ctx, verbList)
	h.Verbs = slices.DeleteFunc(Verbs(), func(v string) bool { return !slices.Contains(strings.Fields(output), v) })
	if err != nil || len(h.Verbs) == 0 {
		h.Verbs = Verbs()
	}
	return h, nil
}

// call runs the hook and returns its output. The output goes to a file, because a node that the
// hook starts may inherit the descriptor and would keep a pipe open.
func (h *Hook) call(ctx context.Context, args ...string) (string, error) {
	out, err := os.CreateTemp("", "assay-operator-")
	if err != nil {
		return "", err
	}
	defer out.Close()
	_ = os.Remove(out.Name()) // the open file stays readable
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, h.Path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = h.Dir, out, out
	detach(cmd)
	err = cmd.Run()
	size, _ := out.Seek(0, io.SeekCurrent)
	written, _ := io.ReadAll(io.NewSectionReader(out, max(0, size-maxOutputBytes), maxOutputBytes)) // best effort
	output := strings.TrimSpace(string(written))
	if err == nil {
		return output, nil
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("it timed out: %w", ctx.Err())
	}
	if output != "" {
		err = fmt.Errorf("%w: %.300s", err, text.LastLine(output))
	}
	return output, fmt.Errorf("%s %s: %w", filepath.Base(h.Path), strings.Join(args, " "), err)
}
