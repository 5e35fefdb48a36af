// At startup, a canary waits for the cluster, reads back the messages that it sent before its own
// restart, and chooses a topic.

package canary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const (
	reconnectBackoff = time.Second
	// startupGrace is how long any error is retried after an outage. A starting cluster may lack
	// brokers, topics and credentials.
	startupGrace = time.Minute
	// topicMissingTimeout is how long all nodes must report a topic as unknown before it counts as
	// lost. The same limit applies during a run.
	topicMissingTimeout = 15 * time.Second
)

// errStillDown is returned when a canary is stopped while it waits for the cluster.
var errStillDown = errors.New("it was still waiting for the cluster")

// start checks the messages of the previous canary process, and connects to the cluster. It follows
// openState. If it cannot connect but returns no error, the run has no workload, and still gets a
// verdict.
func (c *Canary) start(ctx context.Context) (connected bool, took time.Duration, err error) {
	if err = c.checkEarlierMessages(ctx); err == nil {
		err = c.connect(ctx)
	}
	took = time.Since(c.startTime)
	switch {
	case err == nil:
		c.elapsed = max(0, min(c.waited, c.rec.Time-time.Second))
		return true, took, nil
	case c.windows == 0 && !errors.Is(err, errStillDown):
		return false, took, err
	}
	c.stopEarly(judge.OneLine(err))
	return false, took, nil
}

// workloadDidNotStart returns the workload's error, or nil if a loss that start found decides the
// verdict.
func (c *Canary) workloadDidNotStart(err error) error {
	if c.windows == 0 || c.err != nil {
		return err
	}
	c.stopEarly(judge.OneLine(err))
	return nil
}

// checkEarlierMessages checks the messages of the previous canary process, and abandons their topic
// if it is lost.
func (c *Canary) checkEarlierMessages(ctx context.Context) error {
	subject := c.state.TopicInfo()
	if subject.Topic.Name == "" {
		c.Printf("no earlier messages to check in %s", c.state.Path())
		return nil
	}
	c.Printf("checking the earlier messages in topic %s, from %s", subject.Topic.Name, c.state.Path())
	c.rec.Manifest.Nodes, c.rec.Manifest.Options = subject.Nodes, subject.Options
	err := c.retryWhileUnavailable(ctx, true, func() error { return c.rechecker.Check(ctx) })
	switch {
	case errors.Is(err, target.ErrNoTopic):
		parts, _ := errors.AsType[target.MissingPartitionsError](err)
		c.Printf("the topic is gone: for %v, all nodes denied that %s", topicMissingTimeout, describeMissing(parts))
		c.abandonLostTopic(ctx, histories.NoteTopicGone, parts)
	case errors.Is(err, ErrReplaced):
		c.Printf("the topic is gone: %v", err)
		c.abandonLostTopic(ctx, histories.NoteTopicReplaced, nil)
	case err != nil:
		return err
	}
	c.Printf("%s", describeRecheck(c.rechecker.Counts()))
	return nil
}

func describeMissing(parts []int32) string {
	if len(parts) == 0 {
		return "it exists"
	}
	return fmt.Sprintf("its partitions %v exist", parts)
}

// connect inspects the cluster, and prepares the run for it.
func (c *Canary) connect(ctx context.Context) error {
	cfg, err := c.chooseTopic(ctx)
	if err != nil {
		return err
	}
	workload, err := c.rec.Attach(&cfg)
	if err != nil {
		return err
	}
	c.found = cfg.Found
	c.resumeWorkload(workload)
	return nil
}

// chooseTopic returns the configuration for the canary's earlier topic, if it has one that fits its
// options, and otherwise that of an ordinary run.
func (c *Canary) chooseTopic(ctx context.Context) (external.Config, error) {
	inspect := func(cfg *external.Config) error {
		return c.retryWhileUnavailable(ctx, false, func() (err error) {
			cfg.Found, err = external.Inspect(ctx, *cfg)
			return err
		})
	}
	fresh, earlier := c.cluster, c.state.TopicInfo().Topic
	if earlier.Name == "" || fresh.Remote.Topic != "" {
		fresh.Remote.SavedTopicID = earlier.ID
		err := inspect(&fresh)
		return fresh, err
	}
	reused := c.cluster
	reused.Remote.Topic, reused.RunID, reused.Resumes = earlier.Name, earlier.RunID, c.state.Path()
	reused.Remote.SavedTopicID = earlier.ID
	reused.Remote.AllowLeaderless = true // only a shared topic needs exact end offsets
	reuseErr := inspect(&reused)
	if reuseErr == nil || errors.Is(reuseErr, errStillDown) || errors.Is(reuseErr, target.ErrNoTopic) {
		return reused, reuseErr
	}
	if err := inspect(&fresh); err != nil {
		return fresh, err
	}
	if err := c.retryWhileUnavailable(ctx, false, func() error { return c.checkPending(ctx) }); err != nil {
		return fresh, err
	}
	c.warn(fmt.Sprintf("the canary continues on a new topic, and keeps the earlier one, which assay clean lists (%s)",
		judge.OneLine(reuseErr)))
	c.abandonTopic(ctx, true)
	return fresh, nil
}

// checkPending returns target.ErrUnavailable until every earlier message has been checked.
func (c *Canary) checkPending(ctx context.Context) error {
	if c.rechecker.Counts().Pending == 0 {
		return nil
	}
	if err := c.rechecker.Check(ctx); err != nil || c.rechecker.Counts().Pending == 0 {
		return err
	}
	return fmt.Errorf("%w: --set needs a new topic, but some messages in the earlier one are not readable yet",
		target.ErrUnavailable)
}

// retryWhileUnavailable repeats an attempt while the cluster is unavailable, and counts that time
// as an outage. With confirmMissing, it returns target.ErrNoTopic only after topicMissingTimeout.
func (c *Canary) retryWhileUnavailable(ctx context.Context, confirmMissing bool, attempt func() error) error {
	var downSince, missingSince, attemptStart time.Time
	defer func() { c.recordOutage(downSince, attemptStart) }()
	for lastReason := ""; ; {
		attemptStart = time.Now()
		err := attempt()
		topicMissing := confirmMissing && errors.Is(err, target.ErrNoTopic)
		missingSince = cmp.Or(missingSince, attemptStart)
		switch {
		case err == nil, errors.Is(err, ErrReplaced), topicMissing && time.Since(missingSince) >= topicMissingTimeout:
			return err
		case topicMissing:
		case target.IsUnavailable(err), ctx.Err() != nil:
			missingSince, c.lastDown = time.Time{}, time.Now()
		case c.lastDown.IsZero() || time.Since(c.lastDown) >= startupGrace:
			return err
		default:
			missingSince = time.Time{}
		}
		if downSince.IsZero() {
			downSince = attemptStart
			c.Counters.BeginOutage(downSince)
		}
		if reason := judge.OneLine(err); ctx.Err() == nil &&
			(lastReason == "" || reason != lastReason && time.Since(c.lastAnnounced) >= topicMissingTimeout) {
			lastReason, c.lastAnnounced = reason, time.Now()
			c.announceWait(topicMissing, reason)
		}
		_ = c.touch() // addWindow reports the error if the run directory is not writable
		timeIsUp := !topicMissing && time.Since(c.startTime) >= c.rec.Time
		if timeIsUp || !harness.Sleep(ctx, reconnectBackoff) {
			attemptStart = time.Now()
			return fmt.Errorf("%w (%s)", errStillDown, cmp.Or(lastReason, "it had not responded yet"))
		}
	}
}

func (c *Canary) announceWait(topicMissing bool, reason string) {
	if topicMissing {
		reason = "all nodes deny that the topic exists"
	}
	c.Printf("UNAVAILABLE: %s; the canary keeps trying", reason)
}

// recordOutage records the outage that retryWhileUnavailable has seen, if any.
func (c *Canary) recordOutage(from, to time.Time) {
	if from.IsZero() {
		return
	}
	c.Counters.EndOutage()
	c.waited += to.Sub(from)
	if to.Sub(from) > c.longestWait.To.Sub(c.longestWait.From) {
		c.longestWait = judge.Outage{Part: live.AllPartitions, From: from, To: to}
	}
}
