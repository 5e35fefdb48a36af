package systems

// This file has the optional methods with which a user's own protocol reads one replica's state.

import (
	"context"

	"github.com/assay-project/assay/systems/internal/ownclient"
)

// LocalLogConn is a connection on which any node serves its own copy of the log.
type LocalLogConn interface {
	// ReadLocal is like LogConn.Read, but returns what this node has applied, without asking other nodes.
	ReadLocal(ctx context.Context, partition int, from int64) (entries []Entry, end int64, err error)
}

// WithLocalRead makes every run of a log compare the replicas. It needs WithStatus. See WithLog for connect.
func WithLocalRead[C LocalLogConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.LocalLog = adapt(connect, func(c C) ownclient.Log { return ownclient.Log{Read: adaptRead(c.ReadLocal)} })
	}}
}

// LocalRegisterConn is a connection on which any node serves its own copy of the registers.
type LocalRegisterConn interface {
	// GetLocal is like RegisterConn.Get, but returns what this node has applied, without asking other nodes.
	GetLocal(ctx context.Context, key string) (value string, err error)
}

// WithLocalGet is WithLocalRead for registers.
func WithLocalGet[C LocalRegisterConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.LocalRegister = adapt(connect, func(c C) ownclient.Register { return ownclient.Register{Get: c.GetLocal} })
	}}
}
