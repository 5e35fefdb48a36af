package isr

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/internal/vfs"
)

// This file reads, at the start, what earlier processes left on the disk. A log exists if its files
// do, whether a list names it or not. Other missing files are rebuilt, or put the node in doubt.

// past is what earlier processes left on the disk.
type past struct {
	disk string // the name of the disk that has the replicas
	run  string // of this process: a clean stop counts only with marks of the same run
	// clean says that the process before has stopped cleanly, or that there was none.
	clean bool
	// doubt says that a file is missing that would show whether the replicas are whole.
	doubt bool
}

// whole says whether the replicas have everything that this node has confirmed, as far as the disk
// can show that. Each log may prove it, however the last process ended.
func (b *Broker) whole() bool {
	return !b.past.doubt && (b.past.clean || !slices.ContainsFunc(b.all(), func(r *replica) bool { return !r.syncs }))
}

// doubt notes that a replica may lack something that this node has confirmed.
func (b *Broker) doubt(k key, why string) {
	b.logger.Warn("a log may lack messages", "topic", k.topic, "partition", k.partition, "why", why)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.past.doubt = true
}

// shutdown says whether the last process on this disk has stopped cleanly.
var shutdown = durable.File{Name: "shutdown", Magic: "ASSAYEND", Most: 64}

const running = "running"

// stopped is the file's content after a clean stop. Older versions wrote only the first word.
func stopped(run string) string { return strings.TrimSpace("clean " + run) }

// marks are what a node remembers of its partitions beside their logs, by their files' prefixes.
// All of it can be learnt again, so this version may ignore what a later one adds.
type marks struct {
	// Committed are high watermarks, of every replica that the node has. Older ones do no harm: the
	// leader tells more.
	Committed map[string]int64 `json:"committed"`
	// Starts are where partitions begin.
	Starts map[string]int64 `json:"starts"`
	// Disk is the name under which the controllers know this disk's replicas. At first it is the
	// name of its controller's log. It stays if that log is given up.
	Disk string `json:"disk,omitempty"`
	// Run is the process that has written this.
	Run string `json:"run,omitempty"`
	// Kept are replicas that the controllers do not know. Earlier versions delete what is neither
	// here nor in Committed.
	Kept []string `json:"kept,omitempty"`
	// Doubt is past.doubt until the node has registered: the next process finds no file missing.
	Doubt bool `json:"doubt,omitempty"`
}

var marksFile = durable.File{Name: "marks", Magic: "ASSAYMRK", Most: 16 << 20}

// written says whether a file is one that a node writes. A disk without any is empty.
func written(name string) bool {
	_, part := parsePrefix(name)
	return part || strings.HasPrefix(name, controls) || slices.Contains([]string{shutdown.Name, shutdown.Draft(), marksFile.Name, marksFile.Draft()}, name)
}

// load reads one of the two small files. lost says why it cannot be used, although the disk is not
// empty.
func (b *Broker) load(f durable.File, empty bool) (content []byte, lost, err error) {
	content, found, err := f.Load(b.cfg.FS)
	switch {
	case errors.Is(err, durable.ErrDamaged):
		lost, err = err, nil
	case err == nil && !found && !empty:
		lost = fmt.Errorf("%s is missing", f.Name)
	}
	return content, lost, err
}

// recover reads everything that the disk has. names are the files that were there before the start.
// disk is the name of the controller's log, and run that of this process.
func (b *Broker) recover(names []string, disk, run string) error {
	empty := !slices.ContainsFunc(names, written)
	last, unclean, err := b.load(shutdown, empty)
	if err != nil {
		return err
	}
	if err := shutdown.Store(b.cfg.FS, []byte(running)); err != nil {
		return err
	}
	var m marks
	data, lost, err := b.load(marksFile, empty)
	if err != nil {
		return err
	}
	if data != nil {
		if err := json.Unmarshal(data, &m); err != nil {
			lost, m = fmt.Errorf("%w: %w", durable.ErrDamaged, err), marks{}
		}
	}
	b.past = past{disk: cmp.Or(m.Disk, disk), run: run, clean: empty || unclean == nil && string(last) == stopped(m.Run), doubt: lost != nil || m.Doubt}
	logs := make(map[key]bool) // true: the marks name it
	for _, name := range names {
		if k, ok := parsePrefix(name); ok {
			logs[k] = false
		}
	}
	switch {
	case lost != nil && len(logs) == 0:
		// The node may have had replicas. With a new name for its disk, the controllers do not take
		// its new, empty replicas for those.
		b.past.disk = b.sources.id().String()
	case lost != nil:
		b.logger.Warn("the node's partition metadata is lost: rebuilding it from the log files",
			"file", marksFile.Name, "why", lost, "partitions", len(logs))
	}
	for prefix := range m.Committed {
		k, ok := parsePrefix(prefix)
		if !ok {
			return fmt.Errorf("%w: %s names no partition", durable.ErrDamaged, marksFile.Name)
		}
		logs[k] = true
	}
	var open errgroup.Group
	open.SetLimit(openers)
	for _, k := range slices.SortedFunc(maps.Keys(logs), key.compare) {
		open.Go(func() error {
			err := b.reopen(k, names, &m, logs[k])
			if lost == nil && !logs[k] && errors.Is(err, commitlog.ErrCorrupt) {
				// It was about to be deleted, or to be made. The controllers know.
				b.logger.Warn("the files of an unassigned partition do not form a complete log",
					"files", k.prefix()+"*", "err", err)
				b.mu.Lock()
				b.aside[k] = aside{remains: true}
				b.mu.Unlock()
				return nil
			}
			return err
		})
	}
	if err := open.Wait(); err != nil {
		return err
	}
	b.save() // a mark above the log's end would commit the next append
	return b.Err()
}

// openers is how many logs are opened at a time: each waits for the disk now and then.
const openers = 16

// reopen recovers a replica of which there are files. named says that the marks name it, too: then
// it had a log.
func (b *Broker) reopen(k key, names []string, m *marks, named bool) error {
	r, err := b.open(k, names, named)
	if err != nil {
		return err
	}
	if r.part == nil { // it was about to be made
		b.mu.Lock()
		b.aside[k] = aside{}
		b.mu.Unlock()
		return r.log.Close()
	}
	b.mu.Lock()
	b.replicas[k], b.sorted = r, nil
	b.mu.Unlock()
	if start := m.Starts[k.prefix()]; start > 0 {
		if r.part.LogEnd() < start {
			r.part.Begin(start)
			r.startLost = true
		}
		r.removeTo(min(start, r.part.LogEnd()))
	}
	// The mark may be above the end of a log that has lost its unflushed end with the power.
	r.commit(min(max(m.Committed[k.prefix()], r.part.Logged()), r.part.LogEnd()))
	return nil
}

// savesGap is the time between two checks at whether the marks have changed.
const savesGap = 5 * time.Second

func (b *Broker) saves() {
	for range task.Ticks(b.on, nil, savesGap) {
		b.save()
	}
}

// save writes the marks.
func (b *Broker) save() {
	b.saving <- struct{}{}
	defer func() { <-b.saving }()
	b.mu.Lock()
	m := marks{Committed: make(map[string]int64), Starts: make(map[string]int64), Disk: b.past.disk, Run: b.past.run}
	m.Doubt = b.past.doubt && b.epoch == 0
	for k := range b.aside {
		m.Kept = append(m.Kept, k.prefix())
	}
	b.mu.Unlock()
	slices.Sort(m.Kept)
	for _, r := range b.all() {
		r.mu.Lock()
		if r.part != nil {
			m.Committed[r.prefix()] = r.committed
			if start := r.part.LogStart(); start > 0 {
				m.Starts[r.prefix()] = start
			}
		}
		r.mu.Unlock()
	}
	data, err := json.Marshal(m)
	if err != nil || string(data) == b.saved || b.Err() != nil {
		return
	}
	if err := b.put(marksFile, data); vfs.CauseOf(err) != vfs.Medium {
		return // the node stops
	} else if err != nil {
		b.fail("write the marks", err)
		return
	}
	b.saved = string(data)
}
