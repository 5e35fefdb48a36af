// Package group is the consumer group workload. Producers send unique values to one topic. Group
// members process the messages and commit offsets while they join, leave, pause and crash. A client
// outside the group monitors the committed offsets. At the end, every partition and replica is
// read, and the group catches up.
//
// histories.Join and the related operations specify the client's behaviour. The workload does not
// test transactions or multiple groups.
package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/groups"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload, of its topic and of its group.
const Name = histories.ConsumerGroup

// The options of the workload, as in --set.
const (
	OptPartitions = "partitions"
	OptMembers    = "members"
	OptProtocol   = "protocol"
	OptStatic     = "static"
	OptChurn      = "churn"
	OptIdle       = "idle"
	OptCommit     = "commit"
	// OptSession is the session timeout. It uses Kafka's name because the brokers set the timeout
	// with histories.ProtocolConsumer. If a target has this option, it applies to both brokers and
	// members.
	OptSession = "group.consumer.session.timeout.ms"
)

// MaxSession is the largest value of OptSession.
const MaxSession = maxSessionMillis * time.Millisecond

// Target options that the workload also reads.
const (
	optAcks       = "acks" // "0": no acknowledgements
	optMinSession = "group.min.session.timeout.ms"
)

const (
	maxPartitions    = 10_000
	maxMembers       = 100
	minSessionMillis = 100
	maxSessionMillis = 60_000
)

// Config configures the workload. ParseConfig returns one with the defaults.
type Config struct {
	Partitions int
	Members    int           // the maximum number of concurrent members
	Static     int           // how many of them are static
	Protocol   string        // the rebalance protocol; see histories.Member
	Session    time.Duration // the members' session timeout
	// Churn is the mean time until a member leaves, pauses or crashes. 0: never.
	Churn time.Duration
	// Idle is the length of the periods in which a partition has no fetches or offset commits. 0
	// disables them.
	Idle time.Duration
	// CommitsFirst enables a deliberate client bug: members commit offsets before they process the
	// messages.
	CommitsFirst bool
	NoAcks       bool // sends use acks=0
	NoScans      bool // the target cannot read single replicas
}

// Options describes the options to the user. If a target has an option of the same name, the
// target's allowed values apply.
func Options() []harness.Option {
	protocols := []string{histories.ProtocolEager, histories.ProtocolCooperative, histories.ProtocolConsumer}
	return []harness.Option{
		{
			Name: OptChurn, Default: "8s", Allowed: "a duration, or never", Swarm: []string{"4s", "8s", "8s", "20s"},
			Doc: "mean time until a member leaves, pauses or crashes",
		},
		{
			Name: OptCommit, Default: "after", Values: []string{"after", "before"},
			Doc: "when members commit offsets: after processing, or before it (a deliberate bug)",
		},
		{
			Name: OptSession, Default: "6000", Allowed: fmt.Sprintf("%d to %d", minSessionMillis, maxSessionMillis),
			Swarm: []string{"6000", "6000", "9000"},
			Doc:   "session timeout of the group's members, for every rebalance protocol",
		},
		{
			Name: OptIdle, Default: "5s", Allowed: "a duration, or never", Swarm: []string{"2s", "5s", "5s", "12s"},
			Doc: "length of the idle periods, in which a partition has no fetches or offset commits",
		},
		{
			Name: OptMembers, Default: "3", Allowed: fmt.Sprintf("1 to %d", maxMembers), Swarm: []string{"2", "3", "3", "5"},
			Doc: "number of concurrent consumer group members",
		},
		{
			Name: OptPartitions, Default: "3", Allowed: fmt.Sprintf("1 to %d", maxPartitions),
			Swarm: []string{"1", "3", "3", "5"}, Doc: "number of topic partitions",
		},
		{
			Name: OptProtocol, Default: protocols[0], Values: protocols,
			Swarm: append(slices.Clone(protocols), histories.ProtocolConsumer),
			Doc:   "rebalance protocol: classic eager, classic cooperative, or the KIP-848 consumer protocol",
		},
		{
			Name: OptStatic, Default: "none", Values: []string{"none", "some", "all"},
			Swarm: []string{"none", "none", "some", "all"},
			Doc:   "which members use static membership, and so keep their assignment across restarts",
		},
	}
}

// ParseConfig reads the workload's options from the options of the run. Missing ones have their
// defaults.
func ParseConfig(options map[string]string) (Config, error) {
	r := partitions.OptionReader{Declared: Options(), Given: options}
	cfg := Config{
		Partitions: r.Number(OptPartitions, 1, maxPartitions),
		Members:    r.Number(OptMembers, 1, maxMembers), Protocol: r.Choice(OptProtocol),
		Session: time.Duration(r.Number(OptSession, minSessionMillis, maxSessionMillis)) * time.Millisecond,
		Churn:   r.Duration(OptChurn), Idle: r.Duration(OptIdle),
		CommitsFirst: r.Choice(OptCommit) == "before", NoAcks: options[optAcks] == "0",
	}
	cfg.Static = map[string]int{"some": (cfg.Members + 1) / 2, "all": cfg.Members}[r.Choice(OptStatic)]
	if brokerMin, _ := strconv.Atoi(options[optMinSession]); cfg.Protocol != histories.ProtocolConsumer && cfg.Session > 0 &&
		cfg.Session < time.Duration(brokerMin)*time.Millisecond {
		return cfg, errors.Join(r.Err(), fmt.Errorf("bad option %s=%d (want at most %s=%d, or no member could join)",
			optMinSession, brokerMin, OptSession, cfg.Session.Milliseconds()))
	}
	return cfg, r.Err()
}

// Workload is the consumer group workload, for one run.
type Workload struct {
	cfg Config

	mu             sync.Mutex // guards the fields below; held only to access them
	parts          []progress
	membersCreated int
}

// progress holds the known offsets of a partition.
type progress struct {
	ackedEnd  int64 // the offset after the most recently acknowledged message
	committed int64 // the highest committed offset seen for the group
	finalEnd  int64 // the high watermark in the final read
}

var (
	_ harness.Workload = (*Workload)(nil)
	_ harness.Acting   = (*Workload)(nil)
)

// New returns the workload.
func New(cfg Config) (*Workload, error) {
	if cfg.Partitions < 1 || cfg.Members < 1 || cfg.Session < minSessionMillis*time.Millisecond {
		return nil, fmt.Errorf("bad partitions=%d, members=%d or session of %v (want at least 1, 1 and %d ms)",
			cfg.Partitions, cfg.Members, cfg.Session, minSessionMillis)
	}
	return &Workload{cfg: cfg, parts: make([]progress, cfg.Partitions)}, nil
}

// Name implements harness.Workload.
func (*Workload) Name() string { return Name }

// Functions implements harness.Workload. It lists the operation types and their result fields.
func (w *Workload) Functions() []harness.Function {
	read := harness.FieldHW | harness.FieldMsgs | harness.FieldStart
	all := []harness.Function{
		{Name: histories.Send, Answer: harness.FieldOffset | harness.FieldMsgs | harness.FieldSeq | harness.FieldStamp | harness.FieldAcks},
		{Name: histories.Poll, ReadOnly: true, Answer: read},
		{Name: histories.Final, ReadOnly: true, Answer: read},
		{Name: histories.Join},
		{Name: histories.Heartbeat},
		{Name: histories.Leave},
		{Name: histories.Commit},
		{Name: histories.Committed, ReadOnly: true, Answer: harness.FieldOffset},
	}
	if !w.cfg.NoScans {
		all = append(all, harness.Function{Name: histories.Scan, ReadOnly: true, Answer: read})
	}
	return all
}

// Setup implements harness.Workload. A cluster that cannot create topics must have the topic.
func (w *Workload) Setup(ctx context.Context, c harness.Cluster) error {
	if maker, ok := harness.Can[harness.TopicMaker](c); ok {
		return partitions.CreateTopic(ctx, maker, harness.Topic{Name: Name, Partitions: w.cfg.Partitions})
	}
	return nil
}

// Generator implements harness.Workload. It sends at half the rate, like the workloads that use the
// other half for polls. Members poll at their own pace.
func (w *Workload) Generator(seed uint64) harness.Generator {
	acked := func(op *histories.Op) {
		w.withProgress(op.Part, func(p *progress) { p.ackedEnd = partitions.LastOffset(op) + 1 })
	}
	return &partitions.Sender{Seed: seed, Partitions: w.cfg.Partitions, OpsPerSend: 2, NoAcks: w.cfg.NoAcks, OnAck: acked}
}

// Finals implements harness.Workload. It reads each partition, and then scans each replica. The
// consumer group must catch up to the end offsets of those reads.
func (w *Workload) Finals(c harness.Cluster) [][]harness.FinalRead {
	stages := partitions.FinalReads(c, []harness.Topic{{Partitions: w.cfg.Partitions}}, !w.cfg.NoScans)
	for i, read := range stages[0] {
		stages[0][i].Next = func(req, resp histories.Op) (histories.Op, bool) {
			w.withProgress(req.Part, func(p *progress) { p.finalEnd = max(p.finalEnd, resp.HW) })
			return read.Next(req, resp)
		}
	}
	return stages
}

// withProgress calls fn on a partition's progress while holding w.mu.
func (w *Workload) withProgress(part int32, fn func(*progress)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn(&w.parts[part])
}

// Judging returns the rules for checking a history against the configuration's guarantees. It adds
// the consumer group checker to the checkers of the log workload.
func Judging(t contract.Terms) judge.Rules {
	rules := partitions.CheckerRules(t)
	rules.Checkers = append([]checker.Checker{groups.New(t)}, rules.Checkers...)
	rules.Evidence.Acknowledged = append(rules.Evidence.Acknowledged, histories.Commit)
	rules.Evidence.Answered = append(rules.Evidence.Answered, histories.Committed)
	return rules
}
