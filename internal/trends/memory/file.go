// Reads and replaces the history file. No content that cannot be read is ever lost.

package memory

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/files/filelock"
	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/output/secret"
)

const (
	maxFileBytes = 64 << 20
	lockTimeout  = time.Minute
)

var errDamaged = errors.New("it is damaged or incomplete")

// read returns the history in a file. If that is damaged, it returns the content instead.
func read(file string) (h *History, damaged []byte, err error) {
	switch info, err := os.Stat(file); {
	case err != nil:
		return nil, nil, err
	case !info.Mode().IsRegular():
		return nil, nil, errors.New("it is not a regular file")
	case info.Size() > maxFileBytes:
		return nil, nil, fmt.Errorf("it is larger than %d MiB", maxFileBytes>>20)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, err
	}
	h = new(History)
	content := textfile.Decode(b, nil)
	switch err := json.Unmarshal(content, h); {
	case err == nil:
		h.hideSecrets()
		return h, nil, nil
	case errors.Is(err, errNewer):
		return nil, nil, err
	case beginsLikeHistory(content):
		return nil, b, fmt.Errorf("%w (%w)", errDamaged, err)
	default:
		return nil, nil, fmt.Errorf("it is not a failure history in UTF-8 JSON (%w)", err)
	}
}

// hideSecrets replaces the passwords that earlier releases saved with the placeholders that a hunt uses.
func (h *History) hideSecrets() {
	for _, p := range h.Problems {
		if p.Plan == nil {
			continue
		}
		for name, value := range p.Plan.Options {
			p.Plan.Options[name] = new(secret.Set).HideOption(name, value)
		}
	}
}

// beginsLikeHistory tells a damaged history from another file that was named by mistake. A crash can
// leave any prefix of a file, followed by zeros.
func beginsLikeHistory(b []byte) bool {
	start := bytes.Join(bytes.Fields(bytes.TrimRight(b[:min(len(b), 100)], "\x00")), nil)
	for _, want := range []string{`{"past_format"`, `{"failed":[`, `{"failed":null`} {
		if bytes.HasPrefix(start, []byte(want)) || bytes.HasPrefix([]byte(want), start) {
			return true
		}
	}
	return false
}

// Load reads a history. If that fails, it returns an empty history and a warning for the report.
func Load(file string) (h *History, warning string) {
	h, _, err := read(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return new(History), fmt.Sprintf("There was no history at %s, so every failure counts as new. This is normal on the first night.", file)
	case err != nil:
		return new(History), fmt.Sprintf("The history %s could not be read, so every failure counts as new: %v.", file, err)
	}
	return h, ""
}

// Save replaces a file atomically.
func (h *History) Save(file string) error {
	b, err := json.MarshalIndent(h, "", " ")
	if err != nil {
		return err
	}
	return atomicfile.Write(file, append(b, '\n'))
}

// Update adds a night to the history in a file; see Edit.
func Update(ctx context.Context, file string, fallback *History, night Night, observations ...Observation) (h *History, warning string, err error) {
	return Edit(ctx, file, fallback, func(h *History) { h.Add(night, observations...) })
}

// Edit changes the history in a file under a lock, even if ctx has ended. If the file cannot be read,
// it starts from fallback, which may be nil. It replaces a damaged history after copying it, and
// leaves any other unreadable file as it is. It returns the changed history even with an error.
func Edit(ctx context.Context, file string, fallback *History, change func(*History)) (h *History, warning string, err error) {
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	unlock, err := lock(ctx, file)
	if err == nil {
		defer func() { err = errors.Join(err, unlock()) }()
		h, warning, err = readForUpdate(file)
	}
	switch {
	case h != nil:
	case fallback != nil:
		h = fallback.Clone()
	default:
		h = new(History)
	}
	change(h)
	if err == nil {
		err = h.Save(file)
	}
	if err != nil {
		err = fmt.Errorf("the history %s was not updated: %w", file, err)
	}
	return h, warning, err
}

func lock(ctx context.Context, file string) (unlock func() error, err error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), lockTimeout, filelock.ErrLocked)
	defer cancel()
	return filelock.Wait(ctx, file+".lock", nil)
}

// readForUpdate returns an error if the file must not be replaced. h is nil if it has no history.
func readForUpdate(file string) (h *History, warning string, err error) {
	h, damaged, err := read(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, "", nil
	case errors.Is(err, errDamaged):
		backup := fmt.Sprintf("%s.damaged-%.4x", file, sha256.Sum256(damaged))
		if err := atomicfile.Write(backup, damaged); err != nil {
			return nil, "", err
		}
		return nil, fmt.Sprintf("The damaged history was kept as %s.", backup), nil
	}
	return h, "", err
}
