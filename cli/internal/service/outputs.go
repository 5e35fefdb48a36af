package service

import (
	"bytes"
	"cmp"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/cli/internal/service/internal/proctree"
	"github.com/assay-project/assay/internal/output/text"
)

const (
	pollInterval = 70 * time.Millisecond
	// maxCommandOutput limits what one execution of --out-command may print.
	maxCommandOutput = 256 << 20
)

// contents has the outputs of one destination, by the input's sequence number.
type contents struct {
	counts       map[int]int
	firstOutputs map[int32][]int // in the order of each partition; a command prints partition 0
}

func newContents() contents { return contents{map[int]int{}, map[int32][]int{}} }

func (c contents) add(partition int32, sequences []int) {
	for _, sequence := range sequences {
		if c.counts[sequence]++; c.counts[sequence] == 1 {
			c.firstOutputs[partition] = append(c.firstOutputs[partition], sequence)
		}
	}
}

// destination is a place where the service writes its results: an output topic, or a store whose
// content --out-command prints.
type destination struct {
	topic       string          // "" for the command
	nextOffsets map[int32]int64 // by partition
	contents
	required bool // it gets every input when nothing fails
	perInput int  // outputs expected per input; 0 means 1
}

func (dest *destination) name() string { return cmp.Or(dest.topic, "--out-command") }

// resultCount returns how many times an input was written, counting perInput outputs as one result.
// An incomplete first result does not count.
func (dest *destination) resultCount(sequence int) int {
	n, size := dest.counts[sequence], max(dest.perInput, 1)
	if n < size {
		return 0
	}
	return (n + size - 1) / size
}

// outputs is the service's output so far.
type outputs struct {
	destinations []*destination // the main one first
	err          error          // of the last poll
	topicsRead   bool           // the last poll read all topics to their ends
	duration     time.Duration  // of the last successful poll
	nextPoll     time.Time
	// mayBeIncomplete is true while the user's fault can make the command print only a part.
	mayBeIncomplete bool
	printedNothing  bool // the command's last successful execution printed no ID
}

func newOutputs(o *Options) (all outputs) {
	if o.OutCommand != "" {
		all.destinations = append(all.destinations, &destination{})
	}
	for i, topic := range o.Out {
		if slices.Index(o.Out, topic) == i {
			all.destinations = append(all.destinations, &destination{
				topic: topic, nextOffsets: map[int32]int64{}, contents: newContents(),
			})
		}
	}
	return all
}

// count returns how many times an input was processed. One result in every required destination
// counts as one time. Each result in another destination, such as a dead-letter topic, also counts
// as one.
func (o *outputs) count(sequence int) int {
	required, others, complete := 0, 0, true
	for _, dest := range o.destinations {
		n := dest.resultCount(sequence)
		if dest.required {
			required, complete = max(required, n), complete && n > 0
		} else {
			others += n
		}
	}
	if !complete {
		return others
	}
	return required + others
}

// reachedDestinations returns the names of the destinations that have an output for an input.
func (o *outputs) reachedDestinations(sequence int) (names []string) {
	for _, dest := range o.destinations {
		if dest.counts[sequence] > 0 {
			names = append(names, dest.name())
		}
	}
	return names
}

func (d *driver) pollIfDue() {
	if len(d.inputs) > 0 && time.Now().After(d.outputs.nextPoll) {
		d.poll()
	}
}

// poll reads the service's output, tells the test cluster how often each input was processed, and
// updates d.deliveries.
func (d *driver) poll() {
	o, began := &d.outputs, time.Now()
	o.err = cmp.Or(d.pollCommand(), d.pollTopics())
	for i, in := range d.inputs {
		n := o.count(i + 1)
		if n == in.outputs {
			continue
		}
		d.cluster.SetHandled(d.In, in.id, n)
		d.mu.Lock()
		in.outputs, in.firstSeen = n, cmp.Or(in.firstSeen, time.Now())
		d.mu.Unlock()
	}
	d.deliveries = d.cluster.Deliveries(d.In, d.inputIDs())
	if o.err == nil {
		o.duration = time.Since(began)
	}
	o.nextPoll = time.Now().Add(max(pollInterval, min(3*time.Since(began), 500*time.Millisecond)))
}

func (d *driver) pollTopics() (firstErr error) {
	o := &d.outputs
	o.topicsRead = true
	for _, dest := range o.destinations {
		if dest.topic != "" {
			blocked, err := d.cluster.ReadCommitted(d.ctx, dest.topic, dest.nextOffsets, func(r *kgo.Record) {
				dest.add(r.Partition, d.ids.findInRecord(r))
			})
			firstErr, o.topicsRead = cmp.Or(firstErr, err), o.topicsRead && !blocked && err == nil
		}
	}
	return firstErr
}

func (d *driver) pollCommand() error {
	if d.OutCommand == "" {
		return nil
	}
	timeout := d.Cluster.Patience
	mayBePaused := d.hook.Load() != nil // the service can then block the command
	if mayBePaused || d.fault.isDependencyBroken {
		timeout = d.pausedCommandTimeout()
	}
	printed, err := d.runOutCommand(timeout)
	if err != nil {
		return err
	}
	command := d.outputs.destinations[0]
	d.outputs.printedNothing = len(printed.counts) == 0
	isServiceDown := d.procs.instances[0].stopped // the command may need the service, and then print nothing
	if isServiceDown || d.outputs.mayBeIncomplete {
		for sequence, n := range command.counts {
			printed.counts[sequence] = max(printed.counts[sequence], n)
		}
	}
	command.contents = *printed
	return nil
}

func (d *driver) pausedCommandTimeout() time.Duration { return time.Second + 3*d.outputs.duration }

// runOutCommand counts the outputs that the command prints. Any goroutine may call it.
func (d *driver) runOutCommand(timeout time.Duration) (*contents, error) {
	var stdout, stderr limitedBuffer
	cmd := exec.Command("/bin/sh", "-c", d.OutCommand)
	cmd.Stdout, cmd.Stderr, cmd.Env = &stdout, &stderr, d.procs.environment()
	tree, err := proctree.Start(cmd)
	if err != nil {
		return nil, fmt.Errorf("--out-command: %w", err)
	}
	defer func() { d.abortOnError(tree.Close()) }()
	select {
	case <-d.ctx.Done():
		return nil, d.ctx.Err()
	case <-time.After(timeout):
		return nil, fmt.Errorf("--out-command did not exit within %v", timeout)
	case <-tree.Exited():
	}
	if stdout.full {
		return nil, fmt.Errorf("--out-command printed more than %d MiB: print only the IDs", maxCommandOutput>>20)
	}
	if err := tree.Wait(); err != nil {
		return nil, fmt.Errorf("--out-command failed (%w): %.300s",
			err, cmp.Or(text.LastLine(string(stderr.data)), "no error message"))
	}
	printed := newContents()
	for line := range bytes.Lines(stdout.data) {
		printed.add(0, d.ids.find(line))
	}
	return &printed, nil
}

// limitedBuffer collects up to maxCommandOutput bytes.
type limitedBuffer struct {
	data []byte
	full bool
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > maxCommandOutput {
		b.full = true
		return 0, bytes.ErrTooLarge
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
