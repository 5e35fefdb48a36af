package isr

import (
	"errors"
	"slices"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/controller"
)

// Only the controllers decide to delete a replica. If they know its partition, they have deleted or
// moved it. If not, they have lost it, and these files may be the only copy. The files then stay in
// place, closed, and the node reports them. It opens them when the controllers want the replica.

// aside is a replica whose files are on the disk, but not open.
type aside struct {
	told bool // the log names it
	// remains says that the files are an incomplete log that the marks did not name. They were
	// being deleted or created.
	remains bool
}

// oldFiles is put before the names of such files when a new replica takes their place.
const oldFiles = "old."

// dismiss closes the replicas that this node should not have, and deletes those that the
// controllers know.
func (b *Broker) dismiss(c *controller.Cluster, wanted map[key]bool) {
	closed := false
	for _, r := range b.all() {
		if !wanted[r.key] {
			b.mu.Lock()
			delete(b.replicas, r.key)
			b.aside[r.key], b.sorted = aside{}, nil
			b.mu.Unlock()
			r.close()
			closed = true
		}
	}
	if closed {
		b.save()
	}
	if b.on.Err() != nil || b.Err() != nil { // the marks may still name them: then their logs must stay
		return
	}
	var names []string
	for _, k := range b.unopened() {
		b.mu.Lock()
		a := b.aside[k]
		b.aside[k] = aside{told: true, remains: a.remains}
		b.mu.Unlock()
		switch {
		case !c.Knows(k.topic, k.partition):
			if !a.told {
				b.logger.Error("the controllers do not know a partition: its files are kept for an operator",
					"topic", k.topic, "partition", k.partition, "files", k.prefix()+"*")
			}
			continue
		case names == nil:
			var err error
			if names, err = b.cfg.FS.List(); err != nil {
				b.fail("delete a partition's log", err)
				return
			}
		}
		if err := b.remove(k, names); err != nil {
			b.fail("delete a partition's log", err)
			return
		}
	}
}

// remove deletes the files of a replica that is not open.
func (b *Broker) remove(k key, names []string) error {
	var errs []error
	for _, name := range names {
		if of, ok := parsePrefix(name); ok && of == k {
			errs = append(errs, b.cfg.FS.Remove(name))
		}
	}
	b.mu.Lock()
	delete(b.aside, k)
	b.mu.Unlock()
	return errors.Join(errs...)
}

// create opens a replica that this node is to have. names are those of all files of this node.
func (b *Broker) create(k key, topic string, names []string) error {
	b.mu.Lock()
	remains := b.aside[k].remains
	b.mu.Unlock()
	r, err := b.open(k, names, false)
	if remains && errors.Is(err, commitlog.ErrCorrupt) {
		if err = b.moveAway(k, names); err == nil {
			r, err = b.open(k, nil, false)
		}
	}
	if err != nil {
		return err
	}
	if err := r.name(topic); err != nil {
		_ = r.log.Close() // err is the one that matters
		return err
	}
	b.mu.Lock()
	b.replicas[k], b.sorted = r, nil
	delete(b.aside, k)
	b.mu.Unlock()
	return nil
}

// moveAway gives the files of a replica other names.
func (b *Broker) moveAway(k key, names []string) error {
	b.logger.Warn("renaming the files of an incomplete log to create a new replica", "files", oldFiles+k.prefix()+"*")
	var errs []error
	for _, name := range names {
		if of, ok := parsePrefix(name); ok && of == k {
			errs = append(errs, b.cfg.FS.Rename(name, oldFiles+name))
		}
	}
	return errors.Join(append(errs, b.cfg.FS.SyncDir())...)
}

// unopened returns the replicas whose files are on the disk and not open, in the order of their
// names.
func (b *Broker) unopened() []key {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]key, 0, len(b.aside))
	for k := range b.aside {
		all = append(all, k)
	}
	slices.SortFunc(all, key.compare)
	return all
}

// Aside returns the files of replicas that the controllers do not know, each with a * at its end.
func (b *Broker) Aside() []string {
	var files []string
	for _, k := range b.unopened() {
		files = append(files, k.prefix()+"*")
	}
	return files
}
