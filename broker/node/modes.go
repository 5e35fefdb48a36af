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

// Only this file and disk.go know the modes of replication.

// The modes of replication.
const (
	ModeMasterSlave = "master-slave"
	ModeDLedger     = "dledger"
	ModeISR         = "isr"
)

// mode is a mode's part of a configuration, checked.
type mode struct {
	values     map[string]string // all options in force
	topic      map[string]string // what follows from them for each topic, by the names of Kafka's configs
	limits     options.Server
	autoCreate bool // an unknown topic is created when a client asks for it
	acts       bool // followers serve consumers while their leader is down
	open       func(cfg replication.Config) (replication.Broker, error)
}

// parseMode checks the mode's name, its options, and whether the nodes suit them.
func (c Config) parseMode() (mode, error) {
	switch c.Mode {
	case ModeMasterSlave:
		return c.masterSlave()
	case ModeDLedger:
		return c.dledger()
	case ModeISR:
		return c.isr()
	}
	return mode{}, fmt.Errorf("unknown mode %q (want %s, %s or %s)", c.Mode, ModeMasterSlave, ModeDLedger, ModeISR)
}

func (c Config) isr() (mode, error) {
	opts, err := isr.ParseOptions(c.Options)
	if err != nil {
		return mode{}, err
	}
	return byPartition(opts), opts.Suit(c.Nodes)
}

// controlled is masterSlave where controllers choose the leader.
func (c Config) controlled() (mode, error) {
	f, err := isr.ParseFailover(c.Options)
	if err != nil {
		return mode{}, err
	}
	opts, err := f.For(c.Nodes)
	return byPartition(opts), err
}

func byPartition(opts isr.Options) mode {
	return mode{
		values: opts.Values, limits: opts.Server, topic: opts.OfTopics(), autoCreate: opts.AutoCreate,
		open: func(cfg replication.Config) (replication.Broker, error) {
			return isr.Open(isr.Config{Config: cfg, Options: opts})
		},
	}
}

func (c Config) masterSlave() (mode, error) {
	controlled, rest, err := isr.Fails(c.Options)
	if err != nil {
		return mode{}, err
	}
	if controlled {
		return c.controlled()
	}
	opts, err := masterslave.ParseOptions(rest)
	if err != nil {
		return mode{}, err
	}
	return mode{
		values: opts.Values, limits: opts.Log.Server, topic: map[string]string{"min.insync.replicas": strconv.Itoa(opts.Copies)}, autoCreate: opts.Log.AutoCreate,
		acts: opts.FollowerRead,
		open: func(cfg replication.Config) (replication.Broker, error) {
			return masterslave.Open(masterslave.Config{Config: cfg, Options: opts})
		},
	}, opts.Suit(c.Nodes)
}

func (c Config) dledger() (mode, error) {
	opts, err := dledger.ParseOptions(c.Options)
	if err != nil {
		return mode{}, err
	}
	size := 0
	for _, m := range c.Nodes {
		if m.Group == 0 {
			size++
		}
	}
	return mode{
		values: opts.Values, limits: opts.Log.Server, topic: map[string]string{"min.insync.replicas": strconv.Itoa(size/2 + 1)}, autoCreate: opts.Log.AutoCreate,
		open: func(cfg replication.Config) (replication.Broker, error) {
			return dledger.Open(dledger.Config{Config: cfg, Options: opts})
		},
	}, opts.Suit(c.Nodes)
}

// What an operator can do to a cluster in mode master-slave.
type (
	// PromoteRequest says which node becomes the leader of a group.
	PromoteRequest = protocol.PromoteRequest
	// PromoteResult says what a promotion did.
	PromoteResult = protocol.PromoteResult
	// GroupStatus is what a node of such a cluster says of itself.
	GroupStatus = protocol.Status
)

// ErrUnsafe is returned when a promotion could lose acknowledged messages.
var ErrUnsafe = protocol.ErrUnsafe

// errMode is returned for an operation that the cluster's mode does not have.
var errMode = errors.New("the mode does not have this operation")

// Promote gives a group of the cluster a new leader. The configuration of any node will do.
func (c Config) Promote(ctx context.Context, req PromoteRequest, dial peer.DialFunc) (PromoteResult, error) {
	if !c.Promoted() {
		return PromoteResult{}, fmt.Errorf("promote: %w (leaders are elected; use transfer)", errMode)
	}
	return masterslave.Promote(ctx, req, c.Nodes, dial)
}

// Promoted reports whether an operator says who leads a group of the cluster.
func (c Config) Promoted() bool { return c.Mode == ModeMasterSlave && !c.placed() }

// GroupStatuses asks every node of a cluster whose leaders an operator promotes, and returns those
// that answer.
func (c Config) GroupStatuses(ctx context.Context, dial peer.DialFunc) map[int32]GroupStatus {
	answers := make(chan GroupStatus, len(c.Nodes))
	for _, m := range c.Nodes {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
			defer cancel()
			s, _ := masterslave.QueryStatus(ctx, dial, m.Peer) // one that does not answer has no incarnation
			answers <- s
		}()
	}
	all := make(map[int32]GroupStatus)
	for range c.Nodes {
		if s := <-answers; s.Incarnation != 0 {
			all[s.Node] = s
		}
	}
	return all
}

// What an operator can do to a cluster in mode dledger.
type (
	// Operator sends an operator's requests to the nodes.
	Operator = dledger.Operator
	// Status is what a node reports of itself.
	Status = dledger.Status
)

// What an operator can do to a cluster in mode isr, besides what Kafka's admin clients can.
type (
	// PartitionOperator sends an operator's requests to the nodes.
	PartitionOperator = isr.Operator
	// PartitionStatus is what a node reports of itself.
	PartitionStatus = isr.Status
	// Partition says where a partition's replicas are.
	Partition = isr.Part
)

// Placed returns every partition as reported by the node with the newest metadata about it.
func Placed(all []PartitionStatus) []Partition { return isr.Placed(all) }

// AllTopics stands for every topic.
const AllTopics = isr.AllTopics

// placed reports whether controllers say who leads each partition.
func (c Config) placed() bool {
	controlled, _, _ := isr.Fails(c.Options)
	return c.Mode == ModeISR || c.Mode == ModeMasterSlave && controlled
}

// PartitionOperator returns the operator of a cluster in which controllers choose the leader of
// each partition. It returns nil for any other cluster. The configuration of any node will do.
func (c Config) PartitionOperator(dial peer.DialFunc) *PartitionOperator {
	if !c.placed() {
		return nil
	}
	return &PartitionOperator{Members: c.Nodes, Dial: dial}
}

// Operator returns the operator of a cluster in mode dledger. The configuration of any node will
// do.
func (c Config) Operator(dial peer.DialFunc) (*Operator, error) {
	if c.Mode != ModeDLedger {
		return nil, fmt.Errorf("%w: in mode %s an operator promotes (assay admin promote)", errMode, c.Mode)
	}
	return &Operator{Members: c.Nodes, Dial: dial}, nil
}
