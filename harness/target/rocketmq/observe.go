package rocketmq

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/observe"
	"github.com/assay-project/assay/histories"
)

// This file samples leaders, epochs, end offsets and settings through the brokers' admin API.

var (
	_ harness.PartitionObserver = (*cluster)(nil)
	_ harness.SettingsObserver  = (*system)(nil)
)

// observedReplica is one broker's part of an observation.
type observedReplica struct {
	brokerState
	// queueEnds are the end offsets of the broker's consume queues. These index the commit log
	// asynchronously, so the broker may hold more messages.
	queueEnds  map[queue]int64
	term       *term           // nil if unknown
	termStarts map[queue]int64 // masters only: the first offset of the term in each queue, where known
}

// ObservePartitions returns an observation of each queue: a snapshot of its master, epoch,
// SyncStateSet and replica end offsets. It implements harness.PartitionObserver.
func (c *cluster) ObservePartitions(ctx context.Context) (all []histories.Observation) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var (
		wg       sync.WaitGroup
		sets     map[string]syncState
		replicas = make([][]observedReplica, len(c.groups))
	)
	wg.Go(func() { sets, _ = c.fetchSyncStates(ctx) }) // after an error, the ISR is not observed
	for group, members := range c.groups {
		replicas[group] = make([]observedReplica, len(members))
		for i, n := range members {
			if !slices.Contains(harness.Silent(ctx), n) {
				wg.Go(func() { replicas[group][i] = c.observeReplica(ctx, group, n) })
			}
		}
	}
	wg.Wait()
	for _, t := range c.knownTopics() {
		for i := range t.Partitions {
			q := c.topicQueue(t, i)
			o := buildObservation(q, replicas[q.group])
			o.Part = t.First + int32(i)
			o.Replicas = observe.NodeNames(c.groups[q.group])
			if set, ok := sets[c.groupNames[q.group]]; ok {
				c.addSyncState(&o, set)
			}
			all = append(all, o)
		}
	}
	return all
}

// observeReplica queries one broker. After an error, it returns the state collected so far.
func (c *cluster) observeReplica(ctx context.Context, group int, n harness.NodeID) (r observedReplica) {
	cn, err := c.connect(ctx, c.address(n))
	if err != nil {
		return r
	}
	defer cn.Close()
	if r.brokerState, err = fetchBrokerState(ctx, cn); err != nil {
		return observedReplica{}
	}
	r.node, r.queueEnds = n, make(map[queue]int64)
	for _, q := range c.groupQueues(group) {
		end, err := cn.fetchMaxOffset(ctx, q)
		if err != nil {
			return r
		}
		r.queueEnds[q] = end
		r.logEnd += end
	}
	if r.term = c.termOf(ctx, cn, r.brokerState); r.term != nil {
		r.epoch = r.term.epoch
		if r.isMaster() {
			r.termStarts = c.findTermStarts(ctx, cn, *r.term, r.queueEnds)
		}
	}
	return r
}

// buildObservation combines what the brokers of a group report about a queue.
func buildObservation(q queue, replicas []observedReplica) (o histories.Observation) {
	var brokers []brokerState
	for _, r := range replicas {
		brokers = append(brokers, r.brokerState)
	}
	master := newestMaster(brokers).node
	for _, r := range replicas {
		var epoch *int64
		if r.term != nil {
			epoch = &r.term.epoch
		}
		if end, ok := r.queueEnds[q]; ok {
			o.Logs = append(o.Logs, histories.ReplicaLog{Node: string(r.node), End: end, AtLeast: true, Epoch: epoch, Leads: r.isMaster()})
		}
		if r.node != master {
			continue
		}
		o.Leader, o.Epoch = string(master), epoch
		if start, ok := r.termStarts[q]; ok {
			o.Terms = []histories.TermStart{{Epoch: r.epoch, Start: start, Leader: o.Leader}}
		}
	}
	return o
}

// addSyncState adds the controller's view, which overrides that of a deposed master.
func (c *cluster) addSyncState(o *histories.Observation, set syncState) {
	if o.Epoch != nil && *o.Epoch > set.MasterEpoch {
		return // an election came between the two responses
	}
	o.Leader, o.Leaderless, o.Epoch = "", set.MasterAddress == "", &set.MasterEpoch
	isr := []string{}
	for _, n := range o.Replicas {
		address := c.address(harness.NodeID(n))
		if address == set.MasterAddress {
			o.Leader = n
		}
		if slices.Contains(set.InSyncReplicas, syncMember{address}) {
			isr = append(isr, n)
		}
	}
	if len(isr) == len(set.InSyncReplicas) { // otherwise the set contains a broker that is unknown to this run
		o.ISR = isr
	}
}

// ObserveSettings returns the durability settings that the master and the controller report, or
// else their configured values. It implements harness.SettingsObserver.
func (s *system) ObserveSettings(ctx context.Context) (all []histories.EffectiveSetting) {
	reported := s.reportedSettings(ctx, newestMaster(s.queryGroup(ctx, 0, true)).config)
	for _, o := range durabilityOptions(s.mode) {
		setting := histories.EffectiveSetting{Name: o.Name, Value: s.config.Options[o.Name], Source: histories.SourceStated}
		if value := reported[o.Name]; value != "" {
			setting.Value, setting.Source = value, histories.SourceRead
		}
		all = append(all, setting)
	}
	return all
}

// fileParts returns the partitions whose data is in a file, for target.System.FileParts. unrelated
// means that the file matters to none of them. All partitions share the commit log and the
// checkpoints.
func (c *cluster) fileParts(file string) (parts []int32, unrelated bool) {
	_, inQueues, isQueue := strings.Cut(file, "/consumequeue/")
	if !isQueue {
		keyIndex, _ := path.Match("store-*/index/*", file) // the index serves only lookups by key
		return nil, keyIndex || strings.HasPrefix(file, "logs/") || path.Ext(file) == ".so"
	}
	for _, t := range c.knownTopics() {
		for i := range t.Partitions {
			dir := t.Name + "/" + strconv.Itoa(c.topicQueue(t, i).id) + "/"
			if inQueues == t.Name || strings.HasPrefix(inQueues+"/", dir) {
				parts = append(parts, t.First+int32(i))
			}
		}
	}
	return parts, len(parts) == 0
}
