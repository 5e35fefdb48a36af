package kafkaclient

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness/internal/pinned"
)

// routeForSend returns the route of a batch: to the node that it names, or else to the leader.
func (c *Client) routeForSend(ctx context.Context, b *outgoingBatch) (route, error) {
	if b.node == "" {
		return c.findLeader(ctx, b.part)
	}
	id, err := BrokerID(b.node)
	if err != nil {
		return route{}, err
	}
	routes, err := c.routesByTopicID(ctx, b.part)
	if err != nil {
		return route{}, err
	}
	r := routes[0]
	r.leader, r.addr = id, c.namedBrokerAddr(ctx, id)
	return r, nil
}

// namedBrokerAddr is brokerAddr for the broker in Op.Node. Metadata omits a fenced broker, such as an
// isolated former leader, which still lists itself. For a pinned op, it therefore asks every seed.
func (c *Client) namedBrokerAddr(ctx context.Context, broker int32) string {
	if !pinned.Is(ctx) {
		return c.brokerAddr(ctx, broker)
	}
	if addr := c.addrs[broker]; c.requestConns[addr].isOpen() {
		return addr
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout/2)
	var requests sync.WaitGroup
	defer requests.Wait()
	defer cancel()
	seeds := c.kgoClient.SeedBrokers()
	responses := make(chan map[int32]string, len(seeds))
	for _, seed := range seeds {
		requests.Go(func() {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{} // requests no topics; nil would request all
			var addrs map[int32]string
			if resp, err := req.RequestWith(ctx, seed); err == nil {
				addrs = BrokerAddrs(resp)
			}
			responses <- addrs
		})
	}
	for range seeds {
		if addrs := <-responses; addrs[broker] != "" {
			c.addrs = addrs
			break
		}
	}
	return c.addrs[broker]
}
