package service

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/harness"
)

// This file has the broker faults. Each kills one broker while all replicas are in sync, so no
// write with acks=all is lost.

// brokerTimeout limits each wait for the brokers.
const brokerTimeout = time.Minute

// failOverOutput kills a partition leader that has appended one of the service's output messages,
// but not replicated it.
func (d *driver) failOverOutput(*process) (view.RoundStatus, string) {
	var claimed atomic.Bool
	isolated := make(chan string, 1)
	d.feeder.rate = busyRate
	defer d.installHook(func(r *request) testcluster.Decision {
		if !d.isMainOutput(r) || claimed.Swap(true) {
			return testcluster.Decision{}
		}
		_, err := d.cluster.Split(d.ctx, r.node)
		d.abortOnError(err)
		if r.output.acks == 1 { // the leader responds without its followers
			return testcluster.Decision{Done: func(kmsg.Response) { isolated <- r.node }}
		}
		isolated <- r.node
		return testcluster.Decision{}
	})()
	d.await(d.triggerTimeout(), claimed.Load)
	if !claimed.Swap(true) {
		return view.RoundNotFired, reasonNoOutput
	}
	node := <-isolated
	harness.Sleep(d.ctx, 2*awaitInterval) // let the leader append the output
	d.feeder.rate = steadyRate
	return d.failOver(node, "a leader of the output")
}

func (d *driver) failOverInput(*process) (view.RoundStatus, string) {
	d.sendBurst()
	return d.failOver(fmt.Sprintf("leader:%s/%d", d.In, d.rng.IntN(d.feeder.partitions)), "a leader of the input")
}

func (d *driver) failOverCoordinator(*process) (view.RoundStatus, string) {
	members := d.cluster.Members()
	if len(members) == 0 {
		return view.RoundNotFired, "the service had left its group"
	}
	d.sendBurst()
	return d.failOver("coordinator:"+members[0].Group, "the group coordinator")
}

// removeCoordinator is like failOverCoordinator, but the broker also disappears from the metadata.
// This fault does not run by default, because it hangs correct transactional services at random:
// https://github.com/confluentinc/librdkafka/issues/5511.
func (d *driver) removeCoordinator(p *process) (view.RoundStatus, string) {
	d.cluster.ListFencedBrokers(false)
	defer d.cluster.ListFencedBrokers(true)
	return d.failOverCoordinator(p)
}

// failOver kills a broker, and restarts it once its replicated partitions have new leaders.
func (d *driver) failOver(node, role string) (view.RoundStatus, string) {
	names, err := d.cluster.Kill(d.ctx, node)
	if !d.abortOnError(err) {
		return view.RoundUnfinished, ""
	}
	d.recordEvent(faultEvent, "broker %s, %s, was killed", names[0], role)
	d.awaitPartitions(func(p testcluster.Partition) bool { return p.Leader != "" || len(p.Replicas) == 1 })
	d.wait(busyTime)
	d.abortOnError(d.cluster.Heal(d.ctx))
	d.recordEvent(otherEvent, "broker %s was restarted", names[0])
	d.awaitPartitions(func(p testcluster.Partition) bool { return p.Leader != "" && len(p.InSync) == len(p.Replicas) })
	return view.RoundFired, ""
}

func (d *driver) awaitPartitions(ready func(testcluster.Partition) bool) {
	allReady := func() bool {
		all, err := d.cluster.Partitions(d.ctx)
		return err == nil && !slices.ContainsFunc(all, func(p testcluster.Partition) bool { return !ready(p) })
	}
	if !d.await(brokerTimeout, allReady) {
		d.abort(errors.New("the brokers did not recover from a failover"))
	}
}
