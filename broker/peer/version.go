package peer

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// versionError is a peer's protocol version, if it differs from this node's.
type versionError byte

func (v versionError) Error() string {
	if v < version {
		return fmt.Sprintf("it speaks protocol %d, that of an earlier version of assay (want %d): stop all nodes, and start them with this version", v, version)
	}
	return fmt.Sprintf("it speaks protocol %d, that of a later version of assay (want %d): start this node with that version, too", v, version)
}

// Unwrap makes it a kind of ErrProtocol.
func (versionError) Unwrap() error { return ErrProtocol }

// isVersion reports whether a byte can be a version. Others come from programs that speak something
// else.
func isVersion(b byte) bool { return 0 < b && b < ' ' }

// understood reports whether this version can read a message of another version. Refusals have one
// form from version 2 on, so all can read why they are refused.
func understood(of, typ byte) bool {
	return of == version || of > version && isVersion(of) && typ == typeRefusal
}

// misfit returns err. If the peer speaks another version of the protocol, it tells the peer this
// node's version first.
func (p *Port) misfit(c *Conn, err error) error {
	var other versionError
	if errors.As(err, &other) {
		_ = p.refuse(c, fmt.Sprintf("node %d speaks protocol %d (want %d): run one version of assay on all nodes", p.cfg.Node, version, other))
	}
	return err
}

// complaints bounds how often the same error of a host is logged: a peer that breaks the protocol
// tries again for ever. The zero value is ready.
type complaints struct {
	mu   sync.Mutex // guards last; held for in-memory work only
	last map[string]time.Time
}

const (
	complainEvery  = time.Minute
	mostComplaints = 100 // that are remembered
)

// due reports whether the log should have an error of a peer now.
func (c *complaints) due(from net.Addr, err error) bool {
	host, _, splitErr := net.SplitHostPort(from.String())
	if splitErr != nil {
		host = from.String()
	}
	key, now := host+" "+err.Error(), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if at, known := c.last[key]; known && now.Sub(at) < complainEvery {
		return false
	}
	if c.last == nil || len(c.last) >= mostComplaints {
		c.last = make(map[string]time.Time)
	}
	c.last[key] = now
	return true
}
