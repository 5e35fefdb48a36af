//go:build !linux

package room

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
)

// Room needs Linux.
type Room struct{ *caller }

// Possible returns why this system can have no room.
func Possible() error {
	return fmt.Errorf("it needs Linux namespaces, and this is %s: use --env docker, or a Linux virtual machine", runtime.GOOS)
}

// Open needs Linux.
func Open(context.Context, string, Config) (*Room, error) { return nil, Possible() }

// Probe needs Linux.
func Probe(context.Context, string, bool) ([]string, error) { return nil, Possible() }

// Supervise needs Linux.
func Supervise() error { return Possible() }

// Dial needs Linux.
func (*Room) Dial(context.Context, netip.Addr, string, string) (net.Conn, error) {
	return nil, Possible()
}

// Close needs Linux.
func (*Room) Close(context.Context) error { return Possible() }
