// Selects and locks the state file from which a canary (a long-running check of a cluster) resumes
// after a restart. Several canaries may share the directory.

package canary

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/internal/files/filelock"
)

const (
	stateSuffix = ".state"
	// lockTimeout is how long a canary waits for its killed predecessor to release a state file.
	lockTimeout, lockRetryInterval = 2 * time.Second, 100 * time.Millisecond
)

// Identity decides which state a canary resumes. It omits the cluster's id on purpose: a cluster
// that has lost everything may return with a new one.
type Identity struct {
	Target    string   `json:"target"`
	Bootstrap []string `json:"bootstrap"`
	Topic     string   `json:"topic,omitempty"` // set only if the user supplied the topic
	Prefix    string   `json:"prefix,omitempty"`
	// Settings is only a tiebreaker among several matching states.
	Settings string `json:"settings"`
}

// matches reports whether a state is for the same topic flags, and shares an address.
func (id *Identity) matches(h *stateHeader) bool {
	saved := &h.Identity
	isBootstrap := func(addr string) bool { return slices.Contains(id.Bootstrap, strings.ToLower(addr)) }
	return id.Target == saved.Target && id.Topic == saved.Topic && id.Prefix == saved.Prefix &&
		slices.ContainsFunc(slices.Concat(saved.Bootstrap, h.TopicInfo.Addrs), isBootstrap)
}

// filePrefix returns the name prefix of this identity's files. It lets a canary find its file even
// if the header is damaged.
func (id *Identity) filePrefix() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", id.Target, id.Bootstrap, id.Topic, id.Prefix))
	return fmt.Sprintf("%x-", sum[:8])
}

// OpenState locks and loads the best matching state that no running canary uses, or else creates one.
func OpenState(dir string, id Identity) (*State, error) {
	id.Bootstrap = slices.Compact(slices.Sorted(strings.SplitSeq(strings.ToLower(strings.Join(id.Bootstrap, ",")), ",")))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	same, similar, err := id.candidates(dir)
	if err != nil {
		return nil, err
	}
	s, err := id.openFirst(same...)
	for waited := time.Duration(0); len(same) > 0 && errors.Is(err, filelock.ErrLocked) &&
		waited < lockTimeout; waited += lockRetryInterval {
		time.Sleep(lockRetryInterval)
		s, err = id.openFirst(same...)
	}
	if errors.Is(err, filelock.ErrLocked) {
		s, err = id.openFirst(similar...)
	}
	for n := 1; errors.Is(err, filelock.ErrLocked); n++ {
		path := filepath.Join(dir, fmt.Sprint(id.filePrefix(), n, stateSuffix))
		if _, statErr := os.Stat(path); statErr != nil {
			s, err = id.openFirst(path)
		}
	}
	return s, err
}

// candidates returns the matching files with the same and with other Settings, latest first.
func (id *Identity) candidates(dir string) (same, similar []string, err error) {
	entries, err := os.ReadDir(dir)
	modified := make(map[string]int64)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		info, infoErr := e.Info()
		if infoErr != nil || filepath.Ext(path) != stateSuffix {
			continue
		}
		modified[path] = info.ModTime().UnixNano()
		content, _ := os.ReadFile(path) // load reports the error, if the file is chosen
		switch h, _, ok := parseHeader(content); {
		case ok && id.matches(&h) && h.Identity.Settings == id.Settings:
			same = append(same, path)
		case ok && id.matches(&h), !ok && strings.HasPrefix(e.Name(), id.filePrefix()):
			similar = append(similar, path)
		}
	}
	latestFirst := func(a, b string) int { return cmp.Compare(modified[b], modified[a]) }
	slices.SortStableFunc(same, latestFirst)
	slices.SortStableFunc(similar, latestFirst)
	return same, similar, err
}

// openFirst opens the first file that is not locked, or returns filelock.ErrLocked.
func (id *Identity) openFirst(paths ...string) (*State, error) {
	for _, path := range paths {
		unlock, err := external.LockCanary(path)
		if errors.Is(err, filelock.ErrLocked) {
			continue
		}
		if err != nil {
			return nil, err
		}
		s := &State{path: path, unlock: unlock, inFlight: make(map[int]*ackedSend), bytesSent: make(map[int32]int64)}
		if err := s.load(); err != nil {
			return nil, errors.Join(err, unlock())
		}
		s.header.Identity = *id
		if err := s.rewrite(); err != nil {
			return nil, errors.Join(err, unlock())
		}
		return s, nil
	}
	return nil, filelock.ErrLocked
}
