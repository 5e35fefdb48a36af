// Package controller manages the leader and the in-sync replicas (ISR) of each partition. It
// follows Kafka's KRaft controller, including KIP-497, KIP-841, KIP-903 and KIP-966.
//
// The metadata is a Cluster: a deterministic state machine whose commands are replicated by package
// consensus. Every controller and broker that has applied the same commands has the same Cluster.
//
// Messages are replicated by the brokers, not by this package.
package controller

import (
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/peer"
)

// Cluster is the state of all decisions. It never changes: Apply returns a new one, which shares
// its unchanged parts.
type Cluster struct {
	// ID is the disk of the controller that registered the first broker. It differs if the cluster
	// began again because every controller had lost its disk.
	ID       string               `json:"id"`
	Defaults Defaults             `json:"defaults"`
	Brokers  map[int32]Broker     `json:"brokers"`
	Topics   map[uuid.UUID]*Topic `json:"topics"`
	// Deleted are the latest topics that were deleted; see Knows.
	Deleted []uuid.UUID `json:"deleted,omitempty"`
	// Removed are the nodes that an operator has removed, ascending. Apply must not depend on them;
	// see removed.go.
	Removed []int32 `json:"removed,omitempty"`
}

// Defaults are the settings of the cluster, and of topics that do not have their own.
type Defaults struct {
	// MinISR is min.insync.replicas, and Unclean unclean.leader.election.enable.
	MinISR  int  `json:"min_isr"`
	Unclean bool `json:"unclean"`
	// Eligible keeps replicas eligible as leaders if they left the ISR while it was too small:
	// eligible.leader.replicas.enable (KIP-966).
	Eligible bool `json:"eligible"`
	// Alone makes a new leader the only replica in sync until others have caught up with it.
	// RocketMQ's controller does this. Kafka's keeps the replicas that were in sync.
	Alone bool `json:"alone,omitempty"`
}

// Broker is a registered broker.
type Broker struct {
	// Epoch is greater than that of every earlier registration. Requests of a broker count only
	// with the epoch of its present process.
	Epoch   int64  `json:"epoch"`
	Process string `json:"process"` // drawn by each process
	Disk    string `json:"disk"`    // drawn for each disk; a new disk has nothing of the old one
	Fenced  bool   `json:"fenced"`  // it leads nothing, and is in an ISR only if it is the last one there
	Leaving bool   `json:"leaving"` // it is about to stop
	// At is where the broker is, by its own configuration; empty: it has not said so yet.
	At peer.Contact `json:"at,omitzero"`
}

// Topic is a topic with its partitions.
type Topic struct {
	ID   uuid.UUID `json:"id"`
	Name string    `json:"name"`
	// Partitions are changed only by edit, because older clusters share them.
	Partitions []*Partition      `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"`
}

// Partition is the state of a partition. Its lists are replaced, never changed.
type Partition struct {
	Replicas []int32 `json:"replicas"` // the preferred leader first
	ISR      []int32 `json:"isr"`
	// ELR are the replicas that left the ISR while it was smaller than min.insync.replicas. Nothing
	// was committed from then on, so they have everything that is committed.
	ELR []int32 `json:"elr,omitempty"`
	// Last is the last leader. If ISR and ELR are empty, it has everything that is committed,
	// unless it lost its page cache. 0: it has lost its disk.
	Last        int32 `json:"last,omitempty"`
	Leader      int32 `json:"leader"` // -1: there is none
	LeaderEpoch int32 `json:"leader_epoch"`
	Epoch       int32 `json:"epoch"` // grows with every change of the partition
	// Unclean is the latest epoch whose leader was elected although it may have lacked committed
	// messages. 0: none.
	Unclean int32 `json:"unclean,omitempty"`
	// Target has the replicas after a reassignment that is not finished, and Origin those before
	// it.
	Target []int32 `json:"target,omitempty"`
	Origin []int32 `json:"origin,omitempty"`
}

// New returns a cluster without brokers and topics.
func New() *Cluster {
	return &Cluster{Defaults: Defaults{MinISR: 1}, Brokers: map[int32]Broker{}, Topics: map[uuid.UUID]*Topic{}}
}

// clone returns a copy whose maps may be changed.
func (c *Cluster) clone() *Cluster {
	return &Cluster{ID: c.ID, Defaults: c.Defaults, Brokers: maps.Clone(c.Brokers), Topics: maps.Clone(c.Topics), Deleted: c.Deleted, Removed: c.Removed}
}

// change returns a copy of a topic that takes the old one's place in c, and whose partitions may be
// edited.
func (c *Cluster) change(t *Topic) *Topic {
	n := *t
	n.Partitions = slices.Clone(t.Partitions)
	c.Topics[n.ID] = &n
	return &n
}

// edit returns a partition to be changed, of a topic that change has returned.
func (t *Topic) edit(index int) *Partition {
	p := *t.Partitions[index]
	t.Partitions[index] = &p
	return &p
}

// TopicByName returns nil if there is no such topic.
func (c *Cluster) TopicByName(name string) *Topic {
	for _, t := range c.Topics {
		if t.Name == name {
			return t
		}
	}
	return nil
}

// Sorted returns the topics, sorted by name.
func (c *Cluster) Sorted() []*Topic {
	all := slices.Collect(maps.Values(c.Topics))
	slices.SortFunc(all, func(a, b *Topic) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return all
}

// Alive says whether a broker may lead, and be in an ISR.
func (c *Cluster) Alive(broker int32) bool {
	b, ok := c.Brokers[broker]
	return ok && !b.Fenced && !b.Leaving
}

// MinISR returns how many replicas must be in sync before a partition commits anything. It is the
// configured number, but at most the number of replicas.
func (c *Cluster) MinISR(t *Topic, p *Partition) int {
	return min(c.settings(t).MinISR, len(p.Replicas))
}

// settings are those in force for a topic.
func (c *Cluster) settings(t *Topic) Defaults {
	d := c.Defaults
	if n, err := parseMinISR(t.Configs[ConfigMinISR]); err == nil {
		d.MinISR = n
	}
	if v, ok := t.Configs[ConfigUnclean]; ok {
		d.Unclean = v == "true"
	}
	return d
}
