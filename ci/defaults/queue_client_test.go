package defaults

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

// newQueueCatalog returns a client, which expects no response to a subscription if isSilent is set.
func newQueueCatalog(isSilent bool) experiment.Catalog {
	connect := func(ctx context.Context, addr string, dial systems.DialFunc) (*queueConn, error) {
		socket, err := dial(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		c := &queueConn{
			out: json.NewEncoder(socket), deliveries: make(chan delivery, maxPrefetch), responses: make(chan frame, 1),
			isSilent: isSilent,
		}
		go c.read(json.NewDecoder(socket))
		return c, nil
	}
	return systems.CatalogWith("defaults-queue", systems.WithQueue(connect))
}

// maxPrefetch is at least the server's number of unacknowledged deliveries, so they never block a response.
const maxPrefetch = 16

// queueConn is a connection to testdata/server with -queue. Like a vendor's library, it reads in the background.
type queueConn struct {
	out        *json.Encoder
	deliveries chan delivery // read closes both channels
	responses  chan frame

	isSilent, isSubscribed, confirms bool
	lastID                           int
}

type delivery struct {
	ID      int
	Payload string
}

type frame struct {
	Delivery *delivery
	Error    string
	Confirms bool
}

func (c *queueConn) read(in *json.Decoder) {
	defer close(c.deliveries)
	defer close(c.responses)
	for {
		var f frame
		switch err := in.Decode(&f); {
		case err != nil:
			return
		case f.Delivery != nil:
			c.deliveries <- *f.Delivery
		default:
			c.responses <- f
		}
	}
}

func receive[T any](ctx context.Context, from <-chan T) (value T, err error) {
	select {
	case value, isOpen := <-from:
		if !isOpen {
			return value, io.ErrUnexpectedEOF
		}
		return value, nil
	case <-ctx.Done():
		return value, ctx.Err()
	}
}

func (c *queueConn) do(ctx context.Context, r request) (frame, error) {
	if err := c.out.Encode(r); err != nil {
		return frame{}, err
	}
	f, err := receive(ctx, c.responses)
	return f, errors.Join(err, serverError(f.Error))
}

func (c *queueConn) Publish(ctx context.Context, payload string) error {
	_, err := c.do(ctx, request{Op: "publish", Value: payload})
	return err
}

func (c *queueConn) subscribe(ctx context.Context) (frame, error) {
	if c.isSilent {
		return frame{Confirms: true}, c.out.Encode(request{Op: "subscribe"})
	}
	return c.do(ctx, request{Op: "subscribe"})
}

func (c *queueConn) Receive(ctx context.Context) (string, error) {
	if !c.isSubscribed {
		f, err := c.subscribe(ctx)
		if err != nil {
			return "", err
		}
		c.isSubscribed, c.confirms = true, f.Confirms
	}
	d, err := receive(ctx, c.deliveries)
	c.lastID = d.ID
	return d.Payload, err
}

func (c *queueConn) Ack(ctx context.Context) (confirmed bool, err error) {
	ack := request{Op: "remove", ID: c.lastID}
	if !c.confirms {
		return false, c.out.Encode(ack)
	}
	_, err = c.do(ctx, ack)
	return err == nil, err
}
