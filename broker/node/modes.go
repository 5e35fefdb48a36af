package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/dledger"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/broker/replication/options"
)

// Only this file and disk.go contain code that is specific to a replication mode.

// The replication modes.
const (
	ModeMasterSlave = "master-slave"
	ModeDLedger     = "dledger"
	ModeISR         = "isr"
)

// modeConfig is the validated, mode-specific part of a configuration.
type modeConfig struct {
	optionValues  map[string]string // effective value of every option
	topicConfigs  map[string]string // topic defaults that the options imply, by Kafka config name
	serverOptions options.Server
	autoCreate    bool // auto.create.topics.enable
	followerReads bool // followers serve consumers while their leader is down
	open          func(cfg replication.Config) (replication.Broker, error)
}

// parseMode validates the mode's name and options, and checks that the node list is compatible with
// them.
func (c Config) parseMode() (modeConfig, error) {
	switch c.Mode {
	case ModeMasterSlave:
		return c.parseMasterSlave()
	case ModeDLedger:
		return c.parseDLedger()
	case ModeISR:
		return c.parseISR()
	}
	return modeConfig{}, fmt.Errorf("unknown mode %q (want %s, %s or %s)", c.Mode, ModeMasterSlave, ModeDLedger, ModeISR)
}

// groupSize returns the number of brokers in this node's replication group.
func (c Config) groupSize() int {
	var group int32
	sizes := make(map[int32]int)
	for _, m := range c.Nodes {
		if m.ID == c.ID {
			group = m.Group
		}
		if !m.Controller {
			sizes[m.Group]++
		}
	}
	return sizes[group]
}

func (c Config) parseISR() (modeConfig, error) {
	opts, err := isr.ParseOptions(c.Options)
	if err != nil {
		return modeConfig{}, err
	}
	// Suit validates the node list against the options.
	return newISRModeConfig(opts), opts.Suit(c.Nodes)
}

// parseControllerFailover parses master-slave mode with failover=controller, which package isr
// implements.
func (c Config) parseControllerFailover() (modeConfig, error) {
	f, err := isr.ParseFailover(c.Options)
	if err != nil {
		return modeConfig{}, err
	}
	if stated, ok := c.Options["min-in-sync"]; ok && f.Defaults.MinISR > max(1, c.groupSize()) {
		return modeConfig{}, fmt.Errorf("bad option min-in-sync=%s (want at most %d, the number of nodes)", stated, c.groupSize())
	}
	// For derives the equivalent isr mode options.
	opts, err := f.For(c.Nodes)
	return newISRModeConfig(opts), err
}

func newISRModeConfig(opts isr.Options) modeConfig {
	return modeConfig{
		optionValues: opts.Values, serverOptions: opts.Server, topicConfigs: opts.OfTopics(), autoCreate: opts.AutoCreate,
		open: func(cfg replication.Config) (replication.Broker, error) {
			return isr.Open(isr.Config{Config: cfg, Options: opts})
		},
	}
}

func (c Config) parseMasterSlave() (modeConfig, error) {
	// Fails reports whether the options enable automatic failover.
	controllerFailover, otherOptions, err := isr.Fails(c.Options)
	if err != nil {
		return modeConfig{}, err
	}
	if controllerFailover {
		return c.parseControllerFailover()
	}
	// Only here do the defaults follow the node list. The other modes can grow while the node runs.
	opts, err := masterslave.ParseOptions(options.ForReplicas(masterslave.OptionTable(), otherOptions, c.groupSize()))
	if err != nil {
		return modeConfig{}, err
	}
	return modeConfig{
		optionValues: opts.Values, serverOptions: opts.Log.Server,
		topicConfigs: map[string]string{"min.insync.replicas": strconv.Itoa(opts.Copies)}, autoCreate: opts.Log.AutoCreate,
		followerReads: opts.FollowerRead,
		open: func(cfg replication.Config) (replication.Broker, error) {
			return masterslave.Open(masterslave.Config{Config: cfg, Options: opts})
		},
	}, opts.Suit(c.Nodes, c.ID)
}

func (c Config) parseDLedger() (modeConfig, error) {
	opts, err := dledger.ParseOptions(c.Options)
	if err != nil {
		return modeConfig{}, err
	}
	return modeConfig{
		optionValues: opts.Values, serverOptions: opts.Log.Server,
		topicConfigs: map[string]string{"min.insync.replicas": strconv.Itoa(c.groupSize()/2 + 1)}, autoCreate: opts.Log.AutoCreate,
		open: func(cfg replication.Config) (replication.Broker, error) {
			return dledger.Open(dledger.Config{Config: cfg, Options: opts})
		},
	}, opts.Suit(c.Nodes)
}

// Admin types for master-slave mode.
type (
	// PromoteRequest requests a manual failover in a replication group.
	PromoteRequest = protocol.PromoteRequest
	// PromoteResult is the outcome of a manual failover.
	PromoteResult = protocol.PromoteResult
	// GroupStatus is the status that a master-slave node reports.
	GroupStatus = protocol.Status
)

// ErrUnsafe is returned when a promotion could lose acknowledged messages.
var ErrUnsafe = protocol.ErrUnsafe

// errUnsupportedInMode is returned for an admin operation that the cluster's mode does not support.
var errUnsupportedInMode = errors.New("operation not supported in this replication mode")

// Promote performs a manual failover in a replication group. c may be the configuration of any
// node.
func (c Config) Promote(ctx context.Context, req PromoteRequest, dial peer.DialFunc) (PromoteResult, error) {
	if !c.Promoted() {
		return PromoteResult{}, fmt.Errorf("promote: %w (leaders are elected; use transfer)", errUnsupportedInMode)
	}
	return masterslave.Promote(ctx, req, c.Nodes, dial)
}

// Promoted reports whether the cluster uses manual failover instead of leader elections.
func (c Config) Promoted() bool { return c.Mode == ModeMasterSlave && !c.usesControllers() }

// GroupStatuses queries every node of a cluster that uses manual failover. It returns the statuses
// of the nodes that respond, by node id.
func (c Config) GroupStatuses(ctx context.Context, dial peer.DialFunc) map[int32]GroupStatus {
	results := make(chan GroupStatus, len(c.Nodes))
	for _, m := range c.Nodes {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
			defer cancel()
			s, _ := masterslave.QueryStatus(ctx, dial, m.Peer) // on an error, Incarnation is 0
			results <- s
		}()
	}
	statuses := make(map[int32]GroupStatus)
	for range c.Nodes {
		if s := <-results; s.Incarnation != 0 {
			statuses[s.Node] = s
		}
	}
	return statuses
}

// Admin types for dledger mode.
type (
	// Operator is the admin client for dledger mode.
	Operator = dledger.Operator
	// Status is the status that a dledger node reports.
	Status = dledger.Status
)

// Admin types for isr mode, for operations that Kafka's admin API does not offer.
type (
	// PartitionOperator is the admin client for isr mode.
	PartitionOperator = isr.Operator
	// PartitionStatus is the status that an isr node reports.
	PartitionStatus = isr.Status
	// Partition is a partition's replica assignment.
	Partition = isr.Part
)

// Placed returns the replica assignment of every partition, taken from the node with the newest
// metadata for it.
func Placed(statuses []PartitionStatus) []Partition { return isr.Placed(statuses) }

// AllTopics is the wildcard that selects every topic.
const AllTopics = isr.AllTopics

// usesControllers reports whether controllers elect the partition leaders.
func (c Config) usesControllers() bool {
	// Fails reports whether the options enable automatic failover.
	controllerFailover, _, _ := isr.Fails(c.Options)
	return c.Mode == ModeISR || c.Mode == ModeMasterSlave && controllerFailover
}

// PartitionOperator returns an admin client for a cluster in which controllers elect the partition
// leaders, or nil for any other cluster. c may be the configuration of any node.
func (c Config) PartitionOperator(dial peer.DialFunc) *PartitionOperator {
	if !c.usesControllers() {
		return nil
	}
	return &PartitionOperator{Members: c.Nodes, Dial: dial}
}

// Operator returns an admin client for a cluster in dledger mode. c may be the configuration of any
// node.
func (c Config) Operator(dial peer.DialFunc) (*Operator, error) {
	if c.Mode != ModeDLedger {
		return nil, fmt.Errorf("%w: %s mode uses manual failover (assay admin promote)", errUnsupportedInMode, c.Mode)
	}
	return &Operator{Members: c.Nodes, Dial: dial}, nil
}
