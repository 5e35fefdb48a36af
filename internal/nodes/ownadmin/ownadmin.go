// Package ownadmin connects the optional methods of a protocol that a user wrote to the operator of a
// target file. It only defines their types. Nodes are identified by their names.
package ownadmin

import "context"

// Client is the admin client of a protocol that a user wrote.
type Client interface {
	// Bind tells the client how to describe a node to the user's code, and returns that code's
	// optional methods. It is called once, before any connection is made.
	Bind(describe func(string) Node) Calls
}

// Calls are a user's optional methods. Each may be nil. They obey their context, and their errors
// name the method.
type Calls struct {
	Setup    func(ctx context.Context, on string, joining []string) error
	Promote  func(ctx context.Context, n string) error
	Snapshot func(ctx context.Context, n string) error
	// AddMember and RemoveMember are called on the leader. Both or neither are nil.
	AddMember, RemoveMember func(ctx context.Context, on, n string) error
}

// Node describes a node that stores data, with the values that its templates have.
type Node struct {
	Name     string         // such as n1
	Host     string         // its IP address
	Addr     string         // the host and the port named "client"
	Observer bool           // its copy does not count
	Ports    map[string]int // by name
	Peers    []Node         // the other nodes, whose own Peers are nil
	Options  map[string]string
	Secret   string
	// ConfigDir returns a directory on this machine with a copy of the node's rendered files. It is
	// removed after the run.
	ConfigDir func() (string, error)
}

type nodeKey struct{}

// WithNode returns the context for a connection to a node. describe is called on demand.
func WithNode(ctx context.Context, describe func() Node) context.Context {
	return context.WithValue(ctx, nodeKey{}, describe)
}

// NodeOf returns the node of WithNode, or the zero Node if ctx has none.
func NodeOf(ctx context.Context) Node {
	describe, ok := ctx.Value(nodeKey{}).(func() Node)
	if !ok {
		return Node{}
	}
	return describe()
}
