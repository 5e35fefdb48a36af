// Topic ownership for canaries. A canary is a continuous check whose topic is reused after its
// process restarts.

package external

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/filelock"
)

// CanaryDir returns the directory for the state files of canaries.
func CanaryDir() (string, error) {
	dir, err := recordsDir()
	return filepath.Join(filepath.Dir(dir), "canary"), err
}

// LockCanary locks a state file, or returns filelock.ErrLocked. A canary holds the lock while it runs.
func LockCanary(statePath string) (unlock func() error, err error) {
	return filelock.Try(statePath + ".lock")
}

// Topic identifies the topic of a run.
type Topic struct {
	Name  string `json:"name"`
	ID    string `json:"id,omitempty"` // empty if the cluster has no topic IDs
	RunID string `json:"run"`          // the run that first used the topic
}

// Retain adds a canary's state file to the run's cleanup record, so that Clean removes the file
// together with the topic. The association lasts until Release. The cluster must have been started.
// Retain returns the zero Topic if the target cannot reuse a topic.
func (c *Cluster) Retain(statePath string) (Topic, error) {
	c.mu.Lock()
	a := c.attached
	c.mu.Unlock()
	if a == nil || a.TopicID == nil {
		return Topic{}, nil
	}
	topic := Topic{Name: c.cfg.Remote.Topic, ID: a.TopicID(), RunID: c.cfg.RunID}
	if c.cfg.usesUserTopic() {
		return topic, nil
	}
	c.injector.mu.Lock()
	defer c.injector.mu.Unlock()
	c.injector.record.Canary, c.injector.record.Disposable = statePath, false
	return topic, c.injector.record.save()
}

// usesUserTopic reports whether the run uses an existing topic of the user instead of one that
// assay created.
func (c *Config) usesUserTopic() bool { return c.Remote.Existing && c.Resumes == "" }

// Connect connects to the existing topic cfg.Remote.Topic, and changes nothing. Its clients read the
// messages of all writers. The caller must close the result.
func Connect(ctx context.Context, cfg Config) (*target.Attached, target.Found, error) {
	cfg.Remote.Existing, cfg.Remote.AllowLeaderless = true, true
	a, found, err := cfg.inspectOnce(ctx)
	if err != nil {
		return nil, found, err
	}
	if err := a.Prepare(ctx); err != nil {
		a.Close()
		return nil, found, err
	}
	return a, found, nil
}

// ifCanaryStopped calls fn unless the record's canary is running, and holds the canary's lock so
// that it cannot start meanwhile. With force, it calls fn even without the lock.
func (r *cleanupRecord) ifCanaryStopped(force bool, report *Report, fn func(*cleanupRecord, *Report) error) error {
	switch unlock, err := LockCanary(r.Canary); {
	case err == nil:
		return errors.Join(fn(r, report), unlock())
	case force, errors.Is(err, fs.ErrNotExist):
		return fn(r, report)
	case errors.Is(err, filelock.ErrLocked):
		report.Active = append(report.Active, r.String())
		return nil
	default:
		return err
	}
}

// removeCanaryState deletes the canary's state file, so that a restarted canary does not report the
// removal of its topic as data loss.
func (r *cleanupRecord) removeCanaryState() error {
	if r.Canary == "" {
		return nil
	}
	if err := os.Remove(r.Canary); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
