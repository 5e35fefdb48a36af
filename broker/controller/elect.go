package controller

import "slices"

// sync gives a partition another ISR. If eligible replicas are enabled, a replica that leaves an
// ISR below its minimum size stays eligible: nothing is committed from then on.
func (c *Cluster) sync(t *Topic, p *Partition, isr []int32) {
	left := slices.Concat(p.ISR, p.ELR)
	p.ISR, p.ELR = isr, nil
	if c.Defaults.Eligible && len(isr) < c.MinISR(t, p) {
		for _, r := range left {
			if !slices.Contains(isr, r) && !slices.Contains(p.ELR, r) {
				p.ELR = append(p.ELR, r)
			}
		}
	}
	p.Epoch++
}

// left is what a broker has of its logs when it is gone.
type left uint8

const (
	whole   left = iota
	unclean      // everything, if only its process has ended; else a part of it
	emptied
)

// gone takes a broker out of every ISR, and elects other leaders. The last member of an ISR stays,
// because only it may have everything. It leaves too if it may have lost data.
func (c *Cluster) gone(broker int32, has left) {
	lost := has != whole
	for _, old := range c.Sorted() {
		var t *Topic
		for i := range old.Partitions {
			p := old.Partitions[i]
			in := slices.Contains(p.ISR, broker)
			if !in && p.Leader != broker && p.Last != broker && (!lost || !slices.Contains(p.ELR, broker)) {
				continue
			}
			if t == nil {
				t = c.change(old)
			}
			p = t.edit(i)
			isr := without(p.ISR, broker)
			if in && (lost || c.Defaults.Eligible || len(isr) > 0) {
				c.sync(t, p, isr)
			}
			if lost {
				p.ELR = without(p.ELR, broker)
			}
			if has == emptied && p.Last == broker {
				p.Last = 0
			}
			if p.Leader == broker {
				p.lead(-1)
			}
			p.Epoch++
			c.settle(t, p)
		}
	}
}

func without(all []int32, broker int32) []int32 {
	return slices.DeleteFunc(slices.Clone(all), func(r int32) bool { return r == broker })
}

// resettle elects leaders for partitions without one, after brokers or settings have changed.
func (c *Cluster) resettle() {
	for _, old := range c.Sorted() {
		var t *Topic
		for i, p := range old.Partitions {
			forgets := len(p.ELR) > 0 && len(p.ISR) >= c.MinISR(old, p)
			if p.Leader >= 0 && !forgets {
				continue
			}
			if t == nil {
				t = c.change(old)
			}
			p = t.edit(i)
			if forgets { // the leader may commit by itself from here on
				p.ELR = nil
				p.Epoch++
			}
			c.settle(t, p)
		}
	}
}

// settle gives a partition a leader, if it needs one: the first replica that is alive and in the
// ISR, or else in the ELR, or else, if that is allowed, any that is alive.
func (c *Cluster) settle(t *Topic, p *Partition) {
	if p.Leader >= 0 && c.Alive(p.Leader) && slices.Contains(p.ISR, p.Leader) {
		return
	}
	for _, r := range p.Replicas {
		if c.Alive(r) && slices.Contains(p.ISR, r) {
			c.follow(p, r)
			return
		}
	}
	for _, r := range p.Replicas {
		if c.Alive(r) && slices.Contains(p.ELR, r) {
			c.sync(t, p, append(slices.Clone(p.ISR), r))
			p.lead(r)
			return
		}
	}
	if len(p.ISR)+len(p.ELR) == 0 && p.Last != 0 && c.unclean(p, p.Last) {
		return
	}
	if c.settings(t).Unclean && c.unclean(p, 0) {
		return
	}
	if p.Leader >= 0 {
		p.lead(-1)
		p.Epoch++
	}
}

// follow has a replica in sync lead.
func (c *Cluster) follow(p *Partition, broker int32) {
	if c.Defaults.Alone && p.LeaderEpoch > 0 { // in a new partition, all replicas have everything
		p.ISR = []int32{broker}
	}
	p.lead(broker)
	p.Epoch++
}

// unclean elects a live replica, whatever it lacks: the given broker, or any for 0. The others copy
// from it.
func (c *Cluster) unclean(p *Partition, broker int32) bool {
	for _, r := range p.Replicas {
		if c.Alive(r) && (broker == 0 || broker == r) {
			p.ISR, p.ELR = []int32{r}, nil
			p.lead(r)
			p.Unclean = p.LeaderEpoch
			p.Epoch++
			return true
		}
	}
	return false
}

// lead makes a broker the leader, in a new epoch; -1: nobody.
func (p *Partition) lead(broker int32) {
	p.Leader = broker
	p.LeaderEpoch++
	if broker >= 0 {
		p.Last = broker
	}
}

// leap raises all epochs, so that none is given twice: brokers may know greater ones than the
// controllers do.
func (c *Cluster) leap(by int32) {
	for _, old := range c.Sorted() {
		t := c.change(old)
		for i := range t.Partitions {
			p := t.edit(i)
			p.LeaderEpoch, p.Epoch = p.LeaderEpoch+by, p.Epoch+by
		}
	}
}

// finishReassignment ends a reassignment when all of the new replicas are in sync.
func (c *Cluster) finishReassignment(t *Topic, p *Partition) {
	if p.Target == nil || slices.ContainsFunc(p.Target, func(r int32) bool { return !slices.Contains(p.ISR, r) && !slices.Contains(p.Origin, r) }) {
		return
	}
	stays := func(all []int32) []int32 {
		return slices.DeleteFunc(slices.Clone(all), func(r int32) bool { return !slices.Contains(p.Target, r) })
	}
	isr := stays(p.ISR)
	// The replicas that stay may be down, and those that leave may be the only other complete ones.
	if len(isr) == 0 || len(isr) < len(p.ISR) && len(isr) < min(c.settings(t).MinISR, len(p.Target)) {
		return
	}
	if p.Leader >= 0 && len(stays(p.Replicas)) < len(p.Replicas) {
		// A late fetch must not speak for the copy that a replica may get here later (as Kafka's
		// PartitionChangeBuilder does).
		p.lead(p.Leader)
	}
	p.Replicas, p.Target, p.Origin = p.Target, nil, nil
	c.sync(t, p, isr)
	p.ELR = slices.DeleteFunc(p.ELR, func(r int32) bool { return !slices.Contains(p.Replicas, r) })
}
