package masterslave

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// heard is the latest answer of another node of the group.
type heard struct {
	asked   time.Time // when it was asked
	joining bool      // it may have forgotten a newer epoch
}

// told notes that another node has answered. The answer was already applied.
func (b *Broker) told(node int32, h heard) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answers[node] = h
	b.answered.tell()
}

// doubted answers a batch that is out of sequence once this node is known to lead; see
// produce.OutOfSequence. The caller owns the state.
func (b *Broker) doubted(refusal error) replication.Appended {
	since, epoch, others := time.Now(), b.state.Epoch(), b.state.Witnesses()
	return replication.Appended{BaseOffset: -1, Wait: func(ctx context.Context) (int64, error) {
		if !b.leadsStill(ctx, since, epoch, others) {
			return -1, coded.Errorf(kerr.NotLeaderForPartition, "group %d may have another leader: too few nodes answer node %d", b.self.Group, b.cfg.Node)
		}
		return -1, refusal
	}}
}

// leads makes sure that this node leads its group now.
func (b *Broker) leads(ctx context.Context) bool {
	since, epoch, others := time.Now(), int32(0), 0
	err := b.do(ctx, func() {
		if b.state.Leading() {
			epoch, others = b.state.Epoch(), b.state.Witnesses()
		}
	})
	return err == nil && epoch != 0 && b.leadsStill(ctx, since, epoch, others)
}

// leadsStill waits until enough other nodes, asked after a moment, say that they know no newer
// epoch.
func (b *Broker) leadsStill(ctx context.Context, since time.Time, epoch int32, others int) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		b.mu.Lock()
		leads, sure, next := b.view.Leading && b.view.Epoch == epoch, 0, b.answered.wait()
		for _, h := range b.answers {
			if !h.joining && h.asked.After(since) {
				sure++
			}
		}
		b.mu.Unlock()
		if !leads || sure >= others {
			return leads
		}
		select {
		case <-next:
		case <-ctx.Done():
			return false
		case <-b.done:
			return false
		}
	}
}
