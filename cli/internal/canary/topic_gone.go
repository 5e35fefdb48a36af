// When its topic vanishes from the cluster, a canary continues on a new one.

package canary

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// topicIsEvidence reports whether the current topic should be kept.
func (c *Canary) topicIsEvidence() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keepTopic && !c.isTopicGone()
}

// observe processes each operation of a canary, in order.
func (c *Canary) observe(op *histories.Op) {
	if c.state != nil {
		c.state.observe(op)
	}
	if op.Index == 0 { // the history and the workload restart with each new topic
		c.availability.RestartLoad()
	}
	c.availability.Observe(op)
	gone := op.F == histories.Note && (op.Fault == histories.NoteTopicGone || op.Fault == histories.NoteTopicReplaced)
	if op.F == histories.Note && op.Fault == histories.NoteTopicGone {
		c.goneParts = append(c.goneParts, op.Part)
	}
	if gone && !c.isTopicGone() {
		c.goneNote = op.Fault
		close(c.topicGone)
	}
}

func (c *Canary) isTopicGone() bool {
	select {
	case <-c.topicGone:
		return true
	default:
		return false
	}
}

// whileTopicExists returns a context that also ends when the current topic is lost.
func (c *Canary) whileTopicExists(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	gone := c.topicGone
	go func() {
		select {
		case <-gone:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// continueOnNewTopics restarts the workload on a new topic whenever the current topic is lost, and
// adds the operation counts to total. It uses new clients, so that the offsets of the two topics
// are not mixed.
func (c *Canary) continueOnNewTopics(ctx context.Context, total *harness.Execution, log *slog.Logger) error {
	for c.isTopicGone() {
		if c.goneNote == histories.NoteTopicReplaced {
			c.goneParts = nil // no partition has survived
		}
		c.abandonLostTopic(ctx, c.goneNote, c.goneParts)
		if ctx.Err() != nil || time.Since(c.startTime)+time.Second > c.rec.Time {
			break
		}
		if c.rec.Remote.Topic != "" {
			c.stopEarly(fmt.Sprintf("topic %s was gone, and assay never creates a topic given with --topic", c.rec.Remote.Topic))
			break
		}
		c.Printf("the canary continues on a new topic")
		ex, err := c.runOnNewTopic(ctx, log)
		total.Ops.Add(ex.Ops)
		total.Took = time.Since(c.rec.HistoryStart())
		if err != nil && ex.Ops.Total() > 0 {
			return err
		}
		if err != nil { // the loss still decides the verdict
			c.stopEarly("its topic was gone, and it could not start on a new one: " + judge.OneLine(err))
			break
		}
	}
	return nil
}

func (c *Canary) stopEarly(reason string) {
	c.stopReason = "the canary stopped early: " + reason
	c.Printf("%s", c.stopReason)
}

func (c *Canary) runOnNewTopic(ctx context.Context, log *slog.Logger) (harness.Execution, error) {
	if c.state != nil {
		if err := c.connect(ctx); err != nil {
			return harness.Execution{}, err
		}
	}
	c.elapsed = min(time.Since(c.startTime), c.rec.Time-time.Second)
	cluster, closeLogs, err := c.rec.NewCluster(false)
	if err != nil {
		return harness.Execution{}, err
	}
	ex, err := c.runOnTopic(ctx, cluster, log)
	return ex, errors.Join(err, closeLogs())
}
