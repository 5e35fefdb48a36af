package txn

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// maxPeerRequests bounds the requests of one connection that are handled at a time.
const maxPeerRequests = 8192

// ServePeer handles the requests of another node until its connection ends. They run concurrently,
// so an unavailable partition delays only its own transactions.
func (c *Coordinator) ServePeer(conn *peer.Conn) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	responses, slots := newOutbox(), make(chan struct{}, maxPeerRequests)
	wg.Go(func() { responses.send(ctx, conn) })
	for {
		kind, body, err := conn.Borrow(requestLimit)
		if err != nil {
			return err
		}
		for r := (kbin.Reader{Src: body}); len(r.Src) > 0; {
			number := r.Uint32()
			q, err := readRequest(kind, &r)
			if err != nil || !task.Send(slots, struct{}{}, ctx.Done()) {
				return err
			}
			wg.Go(func() {
				results := c.handle(ctx, q)
				responses.put(MsgResults, number, func(b []byte) []byte { return appendResults(b, results) })
				<-slots
			})
		}
	}
}

func requestLimit(kind byte) int {
	if kind == MsgMarkers || kind == MsgVerify || kind == msgExists {
		return maxMessageBytes
	}
	return 0
}

// handle returns the result for each partition of a request.
func (c *Coordinator) handle(ctx context.Context, q *request) []error {
	ctx, cancel := context.WithTimeout(ctx, handleTimeout)
	defer cancel()
	switch q.kind {
	case MsgMarkers:
		return c.writeMarker(ctx, q.marker, q.partitions)
	case MsgVerify:
		return c.verify(ctx, q.claim, q.partitions)
	}
	errs := make([]error, len(q.partitions))
	for i, p := range q.partitions {
		if !c.exists(p) {
			errs[i] = kerr.UnknownTopicOrPartition
		}
	}
	return errs
}
