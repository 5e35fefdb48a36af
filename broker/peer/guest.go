package peer

import (
	"context"
	"fmt"
)

// Guest is a protocol that shares a port with that of its owner. Its connections say so in their
// Hello, so the owner never sees them.
type Guest struct {
	// Name tells the guests of a port apart. One may have none.
	Name string
	// Serve is Config.Serve for the guest's connections.
	Serve func(c *Conn) error

	port *Port // set by New
}

// Talk opens a connection to another node's guest, calls f with it, and closes it. ctx bounds only
// the dial. The guest must have been given to New.
func (g *Guest) Talk(ctx context.Context, node int32, f func(c *Conn) error) error {
	c, err := g.port.open(ctx, Hello{To: node, Guest: true, GuestName: g.Name}, "")
	if err != nil {
		return err
	}
	if !g.port.keep(c) {
		return errClosed
	}
	defer g.port.Drop(c)
	return f(c)
}

// serveGuest serves a connection that is meant for a guest.
func (p *Port) serveGuest(c *Conn) error {
	for _, g := range p.cfg.Guests {
		if g.Name == c.GuestName {
			return g.Serve(c)
		}
	}
	return p.refuse(c, fmt.Sprintf("node %d has other options than node %d; configure all alike", p.cfg.Node, c.From))
}
