// A canary saves its topic and acknowledged sends in a state file, so that it can read those messages
// back after its own restart. This file keeps that state consistent with the topic.

package canary

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/workloads/log"
)

// restartState is the part of a canary that concerns restarts. It is zero with --compose.
type restartState struct {
	cluster   external.Config // before any inspection
	found     target.Found    // by the latest inspection
	state     *State
	rechecker *Rechecker
	// resumed describes the earlier messages in the current topic.
	resumed live.Resumed

	waited                  time.Duration // total time spent waiting for the cluster
	longestWait             judge.Outage
	lastDown, lastAnnounced time.Time
}

// openState opens the canary's state file for a cluster that has not been inspected.
func (c *Canary) openState() (err error) {
	if c.cluster, err = c.rec.ExternalConfig(); err != nil {
		return err
	}
	c.cluster.Remote.Canary = true
	dir, err := external.CanaryDir()
	if err != nil {
		return err
	}
	c.state, err = OpenState(dir, Identity{
		Target: c.rec.TargetDef().Name, Bootstrap: c.cluster.Remote.Bootstrap, Topic: c.rec.Remote.Topic, Prefix: c.rec.Remote.TopicPrefix,
		Settings: fmt.Sprintf("%v %q %q", c.rec.Options, c.rec.Remote.Metrics, c.cluster.Remote.ClientConfig),
	})
	if err != nil {
		return fmt.Errorf("cannot save the canary's state: %w (set XDG_STATE_HOME to use another directory)", err)
	}
	c.state.OnWriteError = func(err error) {
		c.Printf("cannot save the canary's state, so a restart would not check the latest messages: %s", judge.OneLine(err))
	}
	c.servedState.Store(c.state)
	if c.state.Damage != "" {
		c.Printf("%s", c.describeDamage())
	}
	readConfig := c.cluster // rechecking must work even if the options have changed
	readConfig.Config.Options, readConfig.Remote.Partitions = nil, 0
	c.rechecker = NewRechecker(RecheckConfig{
		State: c.state, Cluster: readConfig, Counters: c.Counters, Lost: func(w *live.Window) { c.checkWindow(w) },
	})
	return nil
}

// closeState closes the state file, if there is one.
func (c *Canary) closeState() {
	if c.state == nil {
		return
	}
	if err := c.state.Close(); err != nil {
		c.Printf("cannot close the canary's state: %s", judge.OneLine(err))
	}
}

func (c *Canary) describeDamage() string {
	return fmt.Sprintf("the state file %s was damaged (%s), so some earlier messages cannot be checked",
		c.state.Path(), c.state.Damage)
}

// resumeWorkload makes the workload continue after the message values and offsets that earlier
// canary processes used in the topic.
func (c *Canary) resumeWorkload(workload harness.Workload) {
	c.resumed = live.Resumed{}
	if w, ok := workload.(*log.Workload); ok && c.state.TopicInfo().Topic.Name != "" {
		c.resumed = live.Resumed{FirstValue: c.state.ReserveValues(), Ends: c.found.Ends}
		w.Resume(c.resumed.FirstValue, c.resumed.Ends)
	}
}

// saveTopic saves the topic of a started cluster, before the first send.
func (c *Canary) saveTopic(cluster harness.Cluster) error {
	started, ok := cluster.(*external.Cluster)
	if !ok || c.state == nil {
		return nil
	}
	topic, err := started.Retain(c.state.Path())
	if err != nil {
		return err
	}
	if topic.Name == "" {
		c.warn(fmt.Sprintf("with target %s, a restarted canary does not check the messages of this one", c.rec.TargetDef().Name))
	}
	c.state.SetTopicInfo(TopicInfo{
		Topic: topic, Addrs: c.found.Addrs, Nodes: c.rec.Nodes,
		Options: maps.Clone(c.rec.EffectiveOptions()), Retention: c.rec.Guarantee().Retention,
	})
	return nil
}

// abandonLostTopic handles a topic that has vanished or was replaced. It reports the messages from
// before the restart as lost, and removes what is left of the topic. If parts is not empty, only
// those partitions have vanished.
func (c *Canary) abandonLostTopic(ctx context.Context, note string, parts []int32) {
	if c.state != nil {
		c.rechecker.ReportTopicLost(note, parts)
	}
	c.abandonTopic(ctx, false)
}

// abandonTopic forgets the current topic, and deletes it unless it is the user's or is to be kept.
func (c *Canary) abandonTopic(ctx context.Context, keep bool) {
	id := experiment.RunID(c.rec.Dir)
	if c.state != nil {
		id = cmp.Or(c.state.TopicInfo().Topic.RunID, id)
		c.state.SetTopicInfo(TopicInfo{})
	}
	if _, err := external.Release(context.WithoutCancel(ctx), c.rec.TargetDef(), id, keep); err != nil {
		c.warn("parts of an earlier topic may remain: " + judge.OneLine(err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepTopic = false
}

// retainsTopic reports whether the canary has created a topic that its next start will use.
func (c *Canary) retainsTopic() bool {
	return c.state != nil && c.rec.Remote.Topic == "" && c.state.TopicInfo().Topic.Name != ""
}

// warn prints a line now, and again with the verdict.
func (c *Canary) warn(line string) {
	if !slices.Contains(c.warnings, line) {
		c.warnings = append(c.warnings, line)
		c.Printf("%s", line)
	}
}

// reportState adds the outcome of the earlier messages to a result.
func (c *Canary) reportState(res *experiment.Result) {
	counts := c.rechecker.Counts()
	if counts != (RecheckCounts{}) {
		res.Warnings = append(res.Warnings, describeRecheck(counts))
	}
	if counts.Pending > 0 {
		res.MarkInconclusive(judge.ReasonMissingEvidence,
			text.Count(counts.Pending, "message")+" from before the restart could not be checked; the next start tries again")
	}
	if c.state.Damage != "" {
		res.MarkInconclusive(judge.ReasonMissingEvidence, c.describeDamage())
	}
	if c.state.Failing() {
		res.Warnings = append(res.Warnings, "the state could not be saved, so a restart will not check the latest messages")
	}
	if c.retainsTopic() {
		res.Warnings = append(res.Warnings, fmt.Sprintf("topic %s is kept for the canary's next start, until assay clean %[1]s deletes it",
			c.state.TopicInfo().Topic.Name))
	}
}

func describeRecheck(n RecheckCounts) string {
	line := fmt.Sprintf("messages from before the restart: %s found, %s lost", text.Thousands(n.Intact), text.Thousands(n.Lost))
	add := func(count int, outcome string) {
		if count > 0 {
			line += ", " + text.Thousands(count) + " " + outcome
		}
	}
	add(n.Expired, "removed by retention")
	add(n.Deleted, "removed for an unknown reason, such as DeleteRecords")
	add(n.Abandoned, "not checked in the rest of the topic")
	add(n.Pending, "not readable yet")
	return line
}
