// Package keyed is the keyed-message workload. Each key's messages are sent sequentially to the
// partition that the key hashes to, and consumers read all partitions. An option controls producer
// behaviour while that partition is unavailable. For batches, large values and topic deletion, use
// the log workload.
package keyed

import (
	"context"
	"fmt"
	"strconv"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/keys"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload and of its topic.
const Name = "keyed"

// The options of the workload, as in --set.
const (
	OptPartitions = "partitions"
	OptOrder      = "order"
	OptAcks       = "acks" // a target option; "0": no acknowledgements
)

// The values of OptOrder, named as in RocketMQ's documentation.
const (
	Normal = "normal"
	Strict = "strict"
)

const (
	defaultPartitions = 3
	maxPartitions     = 10_000
)

// Config configures the workload. The zero Config has 3 partitions and normal order.
type Config struct {
	Partitions int // 0 means 3
	// Strict keeps a key's messages in its home partition, so they wait while it is unavailable.
	// Otherwise they are rerouted to another partition.
	Strict  bool
	NoAcks  bool // sends use acks=0
	NoScans bool // the target cannot read single replicas
}

// Options describes the options to the user. If a target has an option of the same name, the
// target's allowed values apply.
func Options() []harness.Option {
	return []harness.Option{
		{
			Name: OptOrder, Default: Normal, Values: []string{Normal, Strict}, Swarm: []string{Normal, Normal, Strict},
			Doc: "producer behaviour while a key's partition has no leader; " +
				"normal: reroute to another replication group, as RocketMQ does; strict: wait",
		},
		{
			Name: OptPartitions, Default: strconv.Itoa(defaultPartitions), Allowed: fmt.Sprintf("1 to %d", maxPartitions),
			Swarm: []string{"1", "3", "3", "5"}, Doc: "number of topic partitions",
		},
	}
}

// ParseConfig reads the workload's options from the options of the run. Missing ones have their
// defaults.
func ParseConfig(options map[string]string) (Config, error) {
	cfg := Config{Strict: options[OptOrder] == Strict, NoAcks: options[OptAcks] == "0"}
	if text, ok := options[OptPartitions]; ok {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxPartitions {
			return Config{}, fmt.Errorf("bad option %s=%q (want 1 to %d)", OptPartitions, text, maxPartitions)
		}
		cfg.Partitions = n
	}
	return cfg, nil
}

// Workload is the keyed workload.
type Workload struct {
	cfg        Config
	groups     int // the number of replication groups; set by the first Setup
	groupsOnce sync.Once
}

var _ harness.Workload = (*Workload)(nil)

// New returns the workload.
func New(cfg Config) (*Workload, error) {
	if cfg.Partitions == 0 {
		cfg.Partitions = defaultPartitions
	}
	if cfg.Partitions < 1 || cfg.Partitions > maxPartitions {
		return nil, fmt.Errorf("bad partitions=%d (want 1 to %d)", cfg.Partitions, maxPartitions)
	}
	return &Workload{cfg: cfg, groups: 1}, nil
}

// Name implements harness.Workload.
func (*Workload) Name() string { return Name }

// Functions implements harness.Workload. It lists the operation types and their result fields.
func (w *Workload) Functions() []harness.Function {
	read := harness.FieldHW | harness.FieldMsgs | harness.FieldStart
	all := []harness.Function{
		{Name: histories.Send, Answer: harness.FieldOffset | harness.FieldSeq | harness.FieldStamp | harness.FieldAcks},
		{Name: histories.Poll, ReadOnly: true, Answer: read},
		{Name: histories.Final, ReadOnly: true, Answer: read},
	}
	if !w.cfg.NoScans {
		all = append(all, harness.Function{Name: histories.Scan, ReadOnly: true, Answer: read})
	}
	return all
}

// Setup implements harness.Workload. It creates the topic. If a cluster cannot create topics, it
// must already have it.
func (w *Workload) Setup(ctx context.Context, c harness.Cluster) error {
	w.groupsOnce.Do(func() { w.groups = len(harness.GroupsOf(c)) })
	maker, ok := harness.Can[harness.TopicMaker](c)
	if !ok {
		return nil
	}
	return partitions.CreateTopic(ctx, maker, w.topic())
}

func (w *Workload) topic() harness.Topic {
	return harness.Topic{Name: Name, Partitions: w.cfg.Partitions}
}

// Generator implements harness.Workload. Its values are unique within a run, and for most pairs of
// seeds also across runs.
func (w *Workload) Generator(seed uint64) harness.Generator {
	return newGenerator(&w.cfg, w.groups, seed)
}

// Finals implements harness.Workload. It reads each partition, and then scans each replica.
func (w *Workload) Finals(c harness.Cluster) [][]harness.FinalRead {
	t := w.topic()
	t.Name = "" // ops omit the name when there is only one topic
	return partitions.FinalReads(c, []harness.Topic{t}, !w.cfg.NoScans)
}

// Judging returns the rules for checking a history against the configuration's guarantees.
func Judging(t contract.Terms) judge.Rules {
	rules := partitions.CheckerRules(t)
	rules.Checkers = append([]checker.Checker{keys.New()}, rules.Checkers...)
	rules.Permits = exemptionFor
	return rules
}

// exemptionFor returns the reason why an anomaly is allowed, or "" if it is not. It allows
// reordering and duplicates that the producer caused by sending a key to several partitions. Strict
// ordering never causes these, and a message found outside the partition that it was sent to is a
// different anomaly.
func exemptionFor(a *checker.Anomaly) string {
	// keys.Apart reports whether the anomaly spans several partitions.
	switch {
	case !keys.Apart(a):
		return ""
	case a.Class == checker.NonmonotonicKey:
		return "the producer sent the key to another partition, and order is guaranteed only within a partition" // VMS-20
	case a.Class == checker.Duplicate:
		return "the producer retried an indeterminate send on another partition, which cannot deduplicate it" // VMS-15
	}
	return ""
}
