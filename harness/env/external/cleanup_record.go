package external

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/atomicfile"
)

// removeTimeout bounds the removal of one topic.
const removeTimeout = 30 * time.Second

// cleanupRecord lists the changes that a run must undo in a cluster. It is saved before each change
// is made, so that cleanup is possible after the process is killed. It contains paths and
// addresses, but no secrets.
type cleanupRecord struct {
	ID           string   `json:"id"` // the run ID
	Owner        string   `json:"owner"`
	Finished     bool     `json:"over,omitempty"` // the run has ended, though its process may be alive
	Target       string   `json:"target"`
	Mode         string   `json:"mode"`
	Bootstrap    []string `json:"bootstrap"`
	Addrs        []string `json:"addrs,omitempty"` // the node addresses
	ClientConfig string   `json:"client_config,omitempty"`
	Dir          string   `json:"dir"`
	Topic        string   `json:"topic,omitempty"`  // the topic to delete; never a user's topic
	Group        string   `json:"group,omitempty"`  // the consumer group to remove
	Prefix       string   `json:"prefix,omitempty"` // the name prefix of Topic and Group
	Canary       string   `json:"canary,omitempty"` // state file of a continuous check that reuses Topic
	// Disposable means that Topic and Group are neither evidence nor a canary's, so that any cleanup
	// may delete them. Records of earlier versions lack it.
	Disposable bool  `json:"disposable,omitempty"`
	Hook       *Hook `json:"hook,omitempty"`
	// PendingHeals holds the arguments with which to call Hook, the user's fault injection script,
	// to heal each outstanding fault. They are in injection order.
	PendingHeals [][]string `json:"heals,omitempty"`
}

// recordsDir returns the directory of the current user's cleanup records. It is a state directory,
// because records must survive the clearing of caches and temporary files.
func recordsDir() (string, error) {
	state := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(state) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("no state directory for recording the changes that a run makes to the cluster: "+
				"%w (or set XDG_STATE_HOME)", err)
		}
		state = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(state, "assay", "external"), nil
}

func recordPath(id string) (string, error) {
	dir, err := recordsDir()
	return filepath.Join(dir, id+".json"), err
}

// save replaces the record's file atomically.
func (r *cleanupRecord) save() error {
	path, err := recordPath(r.ID)
	if err != nil {
		return err
	}
	_ = os.MkdirAll(filepath.Dir(path), 0o700) // Stream reports any failure
	err = atomicfile.Stream(path, 0o600, func(w io.Writer) error { return json.NewEncoder(w).Encode(r) })
	if err != nil {
		return fmt.Errorf("recording the changes that the run makes to the cluster: "+
			"%w (set XDG_STATE_HOME to use another directory)", err)
	}
	return nil
}

func readRecord(path string) (*cleanupRecord, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := &cleanupRecord{}
	if err := json.Unmarshal(b, r); err != nil || filepath.Base(path) != r.ID+".json" ||
		len(r.PendingHeals) > 0 && r.Hook == nil {
		return nil, fmt.Errorf("%s is not a valid run record: remove it", path)
	}
	return r, nil
}

// runPendingHeals runs the pending heal commands, newest first, and returns those that succeeded.
// Failed commands stay pending.
func (r *cleanupRecord) runPendingHeals(ctx context.Context) (done []string, err error) {
	if len(r.PendingHeals) == 0 {
		return nil, nil
	}
	for i, args := range slices.Backward(slices.Clone(r.PendingHeals)) {
		if _, callErr := r.Hook.call(ctx, args...); callErr != nil {
			err = errors.Join(err, callErr)
			continue
		}
		r.PendingHeals = slices.Delete(r.PendingHeals, i, i+1)
		done = append(done, filepath.Base(r.Hook.Path)+" "+strings.Join(args, " "))
	}
	return done, errors.Join(err, r.save())
}

// deleteResources deletes the topic and the consumer group of the run.
func (r *cleanupRecord) deleteResources(ctx context.Context, targets []*target.Target) error {
	i := slices.IndexFunc(targets, func(t *target.Target) bool { return t.Name == r.Target })
	switch {
	case r.Topic != "" && !isGeneratedName(r.Topic, r.Prefix, r.ID), r.Group != "" && !isGeneratedName(r.Group, r.Prefix, r.ID):
		return errors.New("assay did not create it")
	case i < 0:
		return fmt.Errorf("this program has no target %s", r.Target)
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	remote := target.Remote{
		Bootstrap:    slices.Concat(r.Bootstrap, r.Addrs),
		ClientConfig: r.ClientConfig,
		Dir:          r.Dir,
		Topic:        r.Topic,
	}
	remote.Group = r.Group
	a, err := attach(ctx, targets[i], target.Config{Mode: r.Mode}, remote)
	if err != nil {
		return err
	}
	defer a.Close()
	return a.Remove(ctx)
}

func (r *cleanupRecord) String() string {
	subject := "run " + r.ID
	if r.Topic != "" {
		subject = "topic " + r.Topic
	} else if r.Group != "" {
		subject = "consumer group " + r.Group
	}
	return subject + " at " + strings.Join(r.Bootstrap, ",")
}

// name returns the name by which the user deletes the run's topic and consumer group.
func (r *cleanupRecord) name() string { return cmp.Or(r.Topic, r.Group) }

// hasResources reports whether the cluster has a topic or a consumer group of the run.
func (r *cleanupRecord) hasResources() bool { return r.Topic != "" || r.Group != "" }
