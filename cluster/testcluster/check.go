package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
)

const (
	// minCheckInterval is the minimum time between two passes over the ledger, which records the
	// clients' sends, fetches and offset commits. Each pass holds the ledger's lock, which blocks
	// client requests.
	minCheckInterval = 50 * time.Millisecond
	// maxListedMessages limits the messages listed in Verdict.Text. Verdict.Missing lists them all.
	maxListedMessages = 20
)

// check is the state of one pass over the ledger. run takes the ledger's lock, and the methods that
// it calls rely on that.
type check struct {
	*ledger
	topics []string    // empty means all topics
	group  string      // empty means all groups
	logs   logSnapshot // may omit some partitions
	// cutoff excludes messages that were sent or acknowledged later. It is measured from the
	// cluster's start, and 0 means no cutoff.
	cutoff          time.Duration
	idleTimeout     time.Duration
	waitStart       timestamp // when the test began to wait; zero if the check does not wait
	requireAllSends bool      // every send must be stored, even if its producer was told that it failed
	lacksReports    bool      // the check needs reports, and the test has made none
	Verdict
	txnCheck
	blockedUntil  time.Time // when the session of the last disconnected member expires
	unknownReport string    // the first ID passed to Handled, if none of them matches a message
	inFlight      bool      // a message may still be acknowledged
	hints         []string
	byID          map[uint64][]*message
	appended      map[partition]bool       // caches allAppended
	keys          map[recordKey]keyHistory // built by keyHistory
	maxCommits    map[groupPartition][]commit
}

// goal is the state of each message that a check waits for.
type goal int

const (
	stored    goal = iota // in the brokers' logs
	committed             // fetched, and then committed by each consumer group of its topic
	handled               // reported by the test
)

type groupPartition struct {
	group string
	partition
}

// Stored waits until the brokers' logs contain every message in the scope that a producer tried to
// send.
func (c *Cluster) Stored(ctx context.Context, scope Scope) Verdict {
	return c.awaitCheck(ctx, scope, stored, "not stored", (*check).checkStored)
}

// awaitCheck repeats a check until no message is missing, or until there has been no progress for
// Config.Patience. That timeout does not start before the sessions of killed group members have
// expired. Unless the goal is stored or there are transactions, the logs are read only once progress
// stalls.
func (c *Cluster) awaitCheck(ctx context.Context, scope Scope, until goal, problem string, checkMessage func(*check, *message)) Verdict {
	var cutoff time.Duration
	c.ledger.mu.Lock()
	waitStart := c.ledger.now()
	c.ledger.mu.Unlock()
	runCheck := func(withLogs bool) *check {
		k := &check{ledger: c.ledger, topics: scope.Topics, group: scope.Group, cutoff: cutoff, idleTimeout: c.cfg.Patience}
		k.waitStart, k.requireAllSends = waitStart, until == stored
		k.lacksReports = until == handled && !c.ledger.isReportingEnabled()
		k.CommitsOnly = until == committed || k.lacksReports // commits can still prove that a message was skipped
		if withLogs || c.ledger.hasTransactions() {
			k.logs = c.readLogs(ctx, scope.Topics)
		}
		k.run(checkMessage)
		return k
	}
	// The hard deadline ends the check even if a producer never stops. The cutoff then excludes the
	// newest messages, which have had no time to be processed.
	maxPassed, lastProgress, hardDeadline := -1, time.Now(), time.Now().Add(30*c.cfg.Patience)
	for deadline := hardDeadline; ; {
		began := time.Now()
		k := runCheck(until == stored || time.Since(lastProgress) > c.cfg.Patience/10)
		if passed := k.Messages - len(k.Missing); passed > maxPassed {
			maxPassed, lastProgress, deadline = passed, time.Now(), time.Now().Add(c.cfg.Patience)
		}
		if k.Messages > 0 && len(k.Missing) == 0 && !k.inFlight && !k.lacksReports {
			return k.buildVerdict(problem)
		}
		if rebalanceDeadline := k.blockedUntil.Add(c.cfg.Patience); rebalanceDeadline.After(deadline) {
			deadline = rebalanceDeadline
		}
		if now := time.Now(); now.After(deadline) || now.After(hardDeadline) || ctx.Err() != nil {
			if now.After(hardDeadline) && now.Sub(lastProgress) < c.cfg.Patience {
				cutoff = now.Sub(c.ledger.start) - c.cfg.Patience
			}
			return runCheck(true).buildVerdict(problem)
		}
		select {
		case <-time.After(max(minCheckInterval, 3*time.Since(began))):
		case <-ctx.Done():
		}
	}
}

// run makes one pass over the ledger. It applies checkMessage to each message in scope that was
// sent outside a transaction or in a committed one. It then checks the transactions, and the
// messages that the test declared with Expect.
func (k *check) run(checkMessage func(*check, *message)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.Missing, k.byID, k.maxCommits = []Missing{}, map[uint64][]*message{}, map[groupPartition][]commit{}
	k.appended = map[partition]bool{}
	var scoped []*message
	k.resolveTransactions()
	for _, m := range k.required {
		if k.inScope(m.topic) {
			scoped = append(scoped, m)
			for _, id := range m.ids {
				k.byID[id] = append(k.byID[id], m)
			}
		}
	}
	for _, m := range scoped {
		if !m.lacksID {
			checkMessage(k, m)
			continue
		}
		k.Messages++
		k.addMissing(m, nil, "it cannot be checked, because no ID rule matches it")
		k.addHint("Add an --id rule for these messages, or specify the topics to check.")
	}
	if k.idleTimeout > 0 && !k.requireAllSends {
		if !k.CommitsOnly {
			k.unknownReport = k.firstUnknownReport()
		}
		k.findDeadMembers()
	}
	if k.idleTimeout > 0 { // a non-waiting check runs after a waiting one, which has done this
		k.checkTransactions()
	}
	for _, e := range k.expectations {
		if len(k.byID[e.id]) == 0 {
			k.Messages++
			reason := "it never reached a broker"
			if len(k.topics) > 0 {
				reason += " for " + harness.OneOf(k.topics)
			}
			reason = fmt.Sprintf("the test expected it at %s, but %s",
				k.describeTime(e.timestamp), cmp.Or(k.explainNeverCommitted(e.id), reason))
			k.Missing = append(k.Missing, Missing{Message: e.name, Partition: -1, Offset: -1, Why: reason})
		}
	}
}

// addMissing records that a message failed the check, unless it is newer than the cutoff. s is its
// acknowledged record, or nil.
func (k *check) addMissing(m *message, s *storedRecord, reason string) {
	if k.cutoff > 0 && (m.sentAt.at > k.cutoff || s != nil && s.ackedAt.at > k.cutoff) {
		k.Messages--
		return
	}
	entry := Missing{Message: m.name, Topic: m.topic, Partition: -1, Offset: -1, Why: reason}
	if s != nil {
		entry.Partition, entry.Offset = int(s.index), s.offset
		acks := map[int16]string{1: " with acks=1"}[s.acks]
		entry.Why = fmt.Sprintf("%s acknowledged it%s at %s; %s", s.node, acks, k.describeTime(s.ackedAt), reason)
	}
	k.Missing = append(k.Missing, entry)
}

func (k *check) addHint(text string) {
	if !slices.Contains(k.hints, text) {
		k.hints = append(k.hints, text)
	}
}

// addFailedSend records a failure for a message that was neither acknowledged nor stored.
func (k *check) addFailedSend(m *message) {
	if m.lastAttemptEnd.seq == 0 {
		k.addMissing(m, nil, "it was sent at "+k.describeTime(m.sentAt)+", and has no response yet")
		return
	}
	status, attempts := "gave up after", text.CountOf(m.attempts-m.pendingAttempts, "attempt", "attempts")
	if m.pendingAttempts > 0 || time.Since(k.start)-m.lastAttemptEnd.at < k.idleTimeout/2 { // the producer may still be retrying
		status = "has not succeeded after"
	}
	k.addMissing(m, nil, fmt.Sprintf("its producer %s %s; the last %s at %s",
		status, attempts, m.lastFailure, k.describeTime(m.lastAttemptEnd)))
}

// anyAttempt reports whether the predicate is true for m or for another attempt to send it. With a
// custom ID function, attempts share only their topic and ID, and may differ in content such as a
// timestamp.
func (k *check) anyAttempt(m *message, predicate func(*message) bool) bool {
	return predicate(m) || k.extractID != nil && slices.ContainsFunc(k.byID[m.ids[0]], func(o *message) bool {
		return o.topic == m.topic && predicate(o)
	})
}

func isAcked(m *message) bool { return len(m.ackedRecords) > 0 }

// checkStored checks one message for Stored.
func (k *check) checkStored(m *message) {
	if !isAcked(m) {
		if k.anyAttempt(m, isAcked) {
			return // the acknowledged attempt is checked instead
		}
		k.Messages++
		if !k.anyAttempt(m, k.isStored) {
			k.addFailedSend(m)
		}
		return
	}
	// Without a custom ID, identical messages are indistinguishable from retries, so every
	// acknowledged record must be stored.
	for _, s := range m.ackedRecords {
		k.Messages++
		reason := k.explainNotStored(s)
		if reason == "" || k.extractID != nil && k.anyAttempt(m, k.isStored) {
			continue
		}
		k.addMissing(m, s, reason+k.nextFaultSuffix(s.ackedAt))
		if k.isStored(m) {
			k.addHint("An identical message is stored, but each acknowledged send needs its own record.")
		}
	}
}

// checkedGroups returns the checked groups that must process a topic.
func (k *check) checkedGroups(topic string) []string {
	if k.group != "" {
		return []string{k.group}
	}
	return k.subscribers(topic)
}

// inScope reports whether a topic is checked. A scope with a group but no topics covers that
// group's subscriptions.
func (k *check) inScope(topic string) bool {
	if len(k.topics) > 0 {
		return slices.Contains(k.topics, topic)
	}
	return len(k.groups[k.group]) == 0 || k.groups[k.group][topic] != nil
}

// subscribers returns all groups that read a topic.
func (k *check) subscribers(topic string) (groups []string) {
	for group, topics := range k.groups {
		if topics[topic] != nil {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return groups
}
