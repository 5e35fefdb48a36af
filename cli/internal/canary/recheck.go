// A canary is a long-running check of an existing cluster. After its own restart, it uses a
// Rechecker to read back the messages that were acknowledged earlier. A message is pending until a
// read shows whether it still exists.

package canary

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const (
	// retryInterval is the time between two passes while any message is pending.
	retryInterval = 10 * time.Second
	// unsavedBytes allows for the sends that were in progress when a canary was killed.
	unsavedBytes = 4 << 20
)

// RecheckConfig connects a Rechecker to a canary.
type RecheckConfig struct {
	State *State
	// Cluster needs only its target, mode and Remote. Remote.Topic is set only if the user supplied
	// the topic.
	Cluster external.Config
	// Lost receives a history of the lost messages, to check and report it.
	Lost     func(*live.Window)
	Counters *live.Counters
}

// RecheckCounts counts the messages of earlier canary processes by the result of their first
// conclusive check.
type RecheckCounts struct {
	Intact, Lost int
	Expired      int // removed, as retention allows
	Deleted      int // removed, perhaps by the topic's owner or by an unknown retention
	Abandoned    int // not checked, because other partitions of their topic were lost
	Pending      int
}

// Rechecker reads back the sends that earlier canary processes saved in a State. It discards a lost
// send only after reporting it, so killing the canary cannot hide a loss. Unlike a Monitor, it
// skips the offsets between the sends, which other producers may have filled for days. It is not
// safe for concurrent use.
type Rechecker struct {
	cfg       RecheckConfig
	topicInfo TopicInfo // as the previous process saved it
	began     time.Time
	counts    RecheckCounts
	verified  map[*ackedSend]bool // found intact by this process
	// shortLogSince holds, by partition, the time since which the log has ended before a tracked
	// message although all replicas were in sync.
	shortLogSince map[int32]time.Time
	hasPending    bool // the last pass left a send undecided
}

// NewRechecker returns a Rechecker for the topic that is saved in the state.
func NewRechecker(cfg RecheckConfig) *Rechecker {
	return &Rechecker{cfg: cfg, topicInfo: cfg.State.TopicInfo(), began: time.Now(), verified: make(map[*ackedSend]bool)}
}

// Counts returns the outcomes so far.
func (r *Rechecker) Counts() RecheckCounts {
	counts := r.counts
	for _, acks := range r.cfg.State.inheritedSends() {
		for _, a := range acks {
			if !r.verified[a] {
				counts.Pending += len(a.Values)
			}
		}
	}
	return counts
}

// ErrReplaced is returned by Rechecker.Check when the canary's own topic has a new id, and none
// of its messages.
var ErrReplaced = errors.New("a new topic has its name")

// Check reads the messages. If a log ends too early, it waits for a lagging high watermark. Messages
// that it cannot read stay pending. It returns the errors of external.Connect, and ErrReplaced.
func (r *Rechecker) Check(ctx context.Context) error {
	cfg := r.cfg.Cluster
	cfg.Remote.Topic, cfg.Remote.SavedTopicID = r.topicInfo.Topic.Name, r.topicInfo.Topic.ID
	attached, found, err := external.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer attached.Close()
	id, saved := attached.TopicID(), r.topicInfo.Topic.ID
	t := &topicReader{attached: attached, partitions: found.Partitions, replaced: id != "" && saved != "" && id != saved}
	if t.replaced && !r.isUserTopic() {
		if err := t.findAnySend(ctx, r.cfg.State.inheritedSends()); err != nil {
			return err
		}
		t.replaced = false
	}
	t.retention, t.retentionKnown = currentRetention(&cfg, &found)
	r.shortLogSince = make(map[int32]time.Time)
	var lost []*ackedSend
	for deadline := time.Now().Add(live.FinalReadTimeout); ; {
		lost = r.checkOnce(ctx, t)
		if !r.isWaitingForLogEnd() || time.Now().After(deadline) || !harness.Sleep(ctx, 2*live.ReadInterval) {
			break
		}
	}
	note := ""
	if t.replaced {
		note = histories.NoteTopicReplaced
	}
	r.reportLost(lost, note)
	if !r.hasPending { // the remaining messages are in this topic
		r.topicInfo.Topic.ID = id
	}
	return nil
}

func (r *Rechecker) isUserTopic() bool { return r.cfg.Cluster.Remote.Topic != "" }

func (r *Rechecker) isWaitingForLogEnd() bool { return r.hasPending && len(r.shortLogSince) > 0 }

// currentRetention returns the current retention of a topic, if the cluster has reported all its
// settings.
func currentRetention(cfg *external.Config, found *target.Found) (r contract.Retention, known bool) {
	guarantees, err := cfg.Target.Promise(target.Config{Mode: cfg.Config.Mode, Nodes: len(found.Nodes), Options: found.Options})
	assumed := found.Sources["retention.ms"] == histories.SourceAssumed ||
		found.Sources["retention.bytes"] == histories.SourceAssumed
	return guarantees.Retention, err == nil && guarantees.Retention.Removes && !assumed
}

// Watch repeats the check until ctx ends or no send is left.
func (r *Rechecker) Watch(ctx context.Context) {
	for len(r.cfg.State.inheritedSends()) > 0 {
		pause := live.MaxWindowInterval
		if r.hasPending {
			pause = retryInterval
		}
		if !harness.Sleep(ctx, pause) {
			return
		}
		_ = r.Check(ctx) // the Monitor reports outages and a lost topic
	}
}

// Finish checks the remaining sends once more.
func (r *Rechecker) Finish(ctx context.Context) {
	if len(r.cfg.State.inheritedSends()) > 0 {
		ctx, cancel := context.WithTimeout(ctx, live.FinalReadTimeout)
		defer cancel()
		_ = r.Check(ctx) // Counts reports unread messages as pending
	}
}

// ReportTopicLost reports the messages of some partitions as lost, or those of all if none is given.
// The topic is abandoned, so any other pending messages are unverified. note is
// histories.NoteTopicGone or NoteTopicReplaced.
func (r *Rechecker) ReportTopicLost(note string, parts []int32) {
	var lost []*ackedSend
	for part, acks := range r.cfg.State.inheritedSends() {
		if len(parts) == 0 || slices.Contains(parts, part) {
			lost = append(lost, acks...)
		}
	}
	r.reportLost(lost, note)
	pending := r.Counts().Pending
	r.counts.Abandoned += pending
	r.cfg.Counters.AddUnverified(pending)
}

// reportLost reports lost messages, and then forgets their sends.
func (r *Rechecker) reportLost(lost []*ackedSend, note string) {
	if len(lost) == 0 {
		return
	}
	r.cfg.Lost(lossWindow(lost, r.began, note))
	values, forgotten := make(map[int64]bool), make(map[int64]bool)
	for _, a := range lost {
		values[a.Values[0]] = true
		r.counts.Lost += len(a.Values)
	}
	for _, acks := range r.cfg.State.inheritedSends() {
		for _, a := range acks { // a lost message may be a part of a send
			forgotten[a.Values[0]] = slices.ContainsFunc(a.Values, func(v int64) bool { return values[v] })
		}
	}
	r.cfg.State.forget(forgotten)
}

// checkOnce reads all sends once. It returns the sends that lost messages, reduced to those
// messages.
func (r *Rechecker) checkOnce(ctx context.Context, t *topicReader) (lost []*ackedSend) {
	inherited := r.cfg.State.inheritedSends()
	logs, forgotten := t.readAll(ctx, inherited), make(map[int64]bool)
	r.hasPending = false
	for part, acks := range inherited {
		log := logs[part]
		r.trackLogEnd(part, log)
		var kept, waiting []*ackedSend
		for _, a := range acks {
			switch state, missing := r.stateOf(t, log, a); state {
			case live.Lost:
				lost = append(lost, missing)
			case live.Pending:
				r.hasPending, waiting = true, append(waiting, a)
			case live.Intact:
				r.countOnce(a, &r.counts.Intact)
				r.verified[a], kept = true, append(kept, a)
			case live.Expired:
				r.countOnce(a, &r.counts.Expired)
				forgotten[a.Values[0]] = true
			case live.BelowLogStart:
				r.counts.Deleted += len(a.Values)
				r.cfg.Counters.AddUnverified(len(a.Values))
				forgotten[a.Values[0]] = true
			}
		}
		for _, a := range r.surplusSends(kept, len(inherited)) {
			forgotten[a.Values[0]] = true
		}
		for _, a := range waiting[:max(0, len(waiting)-live.MaxSends/len(inherited))] {
			r.cfg.Counters.AddUnverified(len(a.Values))
			forgotten[a.Values[0]] = true
		}
	}
	if len(forgotten) > 0 {
		maps.DeleteFunc(r.verified, func(a *ackedSend, _ bool) bool { return forgotten[a.Values[0]] })
		r.cfg.State.forget(forgotten)
	}
	return lost
}

func (r *Rechecker) countOnce(a *ackedSend, count *int) {
	if !r.verified[a] {
		*count += len(a.Values)
	}
}

// trackLogEnd decides whether the messages beyond the end of a log can still appear.
func (r *Rechecker) trackLogEnd(part int32, log *logContent) {
	switch since, waiting := r.shortLogSince[part]; {
	case log.endOffset == unknownLogEnd || !log.inSync:
		delete(r.shortLogSince, part)
	case !waiting:
		r.shortLogSince[part] = time.Now()
	default:
		log.endIsFinal = time.Since(since) >= live.FinalLogEndTimeout
	}
}

// stateOf returns the state of a send. If it is live.Lost, missing has its lost messages.
func (r *Rechecker) stateOf(t *topicReader, log *logContent, a *ackedSend) (result live.SendState, missing *ackedSend) {
	result, missing = live.Intact, &ackedSend{Part: a.Part, Sent: a.Sent, Acked: a.Acked, Node: a.Node}
	for i, offset := range a.Offsets {
		state := live.Lost
		switch value, read := log.values[offset]; {
		case read && value == a.Values[i]:
			continue
		case offset >= log.endOffset && !log.endIsFinal && !t.replaced, log.isUndecided(offset):
			return live.Pending, nil
		case !read && offset < log.logStartOffset && !t.replaced:
			state = r.stateOfRemoved(t, log, a)
		}
		result = state
		if state == live.Lost {
			missing.Offsets, missing.Values = append(missing.Offsets, offset), append(missing.Values, a.Values[i])
		}
	}
	if len(missing.Values) > 0 {
		return live.Lost, missing
	}
	return result, nil
}

// stateOfRemoved returns the state of a send below the log start offset. The retention may have
// changed while the canary was down, so the old and the current one can both explain it.
func (r *Rechecker) stateOfRemoved(t *topicReader, log *logContent, a *ackedSend) live.SendState {
	allows := func(rule contract.Retention) bool {
		old := rule.Age >= 0 && time.Since(time.Unix(0, a.Sent)) >= rule.Age
		filled := r.isUserTopic() ||
			(r.cfg.State.bytesSentSince(a)+unsavedBytes)*int64(1+max(0, r.topicInfo.Retention.Repeats)) >= rule.Bytes
		return rule.Removes && (old || rule.Bytes == 0 || rule.Bytes > 0 && filled && !log.empty)
	}
	switch {
	case allows(r.topicInfo.Retention), t.retentionKnown && allows(t.retention):
		return live.Expired
	case r.isUserTopic(), !t.retentionKnown:
		return live.BelowLogStart
	}
	return live.Lost
}

// surplusSends returns the intact sends of a partition that need no further checks. It keeps the
// newest sends until live.OverlapTime has passed since the restart, and a few older ones at evenly
// spaced offsets.
func (r *Rechecker) surplusSends(acks []*ackedSend, partitions int) (surplus []*ackedSend) {
	if time.Since(r.began) < live.OverlapTime {
		acks = acks[:max(0, len(acks)-live.OverlapSends/partitions)]
	}
	samples := max(live.MinPerPartition, live.MaxSamples/partitions)
	if len(acks) <= samples {
		return nil
	}
	first, last := acks[0].Offsets[0], acks[len(acks)-1].Offsets[0]
	step, next := max(0, last-first)/int64(samples-1)+1, first
	for _, a := range acks[:len(acks)-1] {
		if a.Offsets[0] < next {
			surplus = append(surplus, a)
		} else {
			next = a.Offsets[0] + step
		}
	}
	return surplus
}
