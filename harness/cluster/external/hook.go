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

	"github.com/assay-project/assay/internal/text"
)

// The verbs of a hook: its first argument.
const (
	verbKill   = "kill"
	verbStop   = "stop"
	verbStart  = "start"
	verbPause  = "pause"
	verbResume = "resume"
	verbSplit  = "split"
	verbHeal   = "heal"
	verbList   = "verbs" // prints those that it supports
)

// Verbs returns all verbs that break or heal.
func Verbs() []string {
	return []string{verbKill, verbStop, verbStart, verbPause, verbResume, verbSplit, verbHeal}
}

const (
	hookTime   = 2 * time.Minute // one call
	listTime   = 10 * time.Second
	outputMost = 64 << 10 // bytes of a call's output that are kept, from its end
)

// Hook is a program of the user that breaks and heals the cluster. It is called directly, without a
// shell, with a verb and the names of nodes.
type Hook struct {
	Path  string   `json:"path"` // absolute
	Dir   string   `json:"dir"`  // its working directory
	Verbs []string `json:"-"`    // that it supports
}

// FindHook finds a hook, and asks it for its verbs. One that names none is taken to have all.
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
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	output, err := h.call(ctx, verbList)
	h.Verbs = slices.DeleteFunc(Verbs(), func(v string) bool { return !slices.Contains(strings.Fields(output), v) })
	if err != nil || len(h.Verbs) == 0 {
		h.Verbs = Verbs()
	}
	return h, nil
}

// call runs the hook, and returns its output. That goes to a file: a node that the hook starts may
// inherit it, and would keep a pipe open.
func (h *Hook) call(ctx context.Context, args ...string) (string, error) {
	out, err := os.CreateTemp("", "assay-operator-")
	if err != nil {
		return "", err
	}
	defer out.Close()
	_ = os.Remove(out.Name()) // it stays readable
	ctx, cancel := context.WithTimeout(ctx, hookTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, h.Path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = h.Dir, out, out
	cmd.Env = append(cmd.Environ(), "ASSAY_SUPERVISED=") // a hook may start assay, which is on its own then
	detach(cmd)
	err = cmd.Run()
	size, _ := out.Seek(0, io.SeekCurrent)
	written, _ := io.ReadAll(io.NewSectionReader(out, max(0, size-outputMost), outputMost)) // it only explains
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
