package harness

import "context"

// RequestRule selects the Kafka requests of one type that clients send to some brokers.
type RequestRule struct {
	Nodes []NodeID
	API   string // Kafka's name, such as EndTxn
	// Response applies the rule to the responses, after the broker has processed the requests.
	Response bool
	// Drop closes the connection instead of forwarding. Otherwise the rule holds one connection per
	// transactional id, and one per broker for requests without an id.
	Drop bool
}

// RequestInterceptor has a proxy between its Kafka clients and its brokers.
type RequestInterceptor interface {
	InterceptRequests(rule RequestRule) (Undo, error)
}

// TransactionCoordinated is a cluster with transactions.
type TransactionCoordinated interface {
	// TransactionCoordinator returns the coordinator of one of the workload's transactional ids. The
	// result is empty if none is known at the moment.
	TransactionCoordinator(ctx context.Context) (NodeID, error)
}

// IntrusiveAdmin is a cluster with requests that expose a broker's latent damage. They must never
// reach an existing cluster.
type IntrusiveAdmin interface {
	// MoveCoordinators makes n the workload's group and transaction coordinator, and returns how
	// many such roles n has.
	MoveCoordinators(ctx context.Context, n NodeID) (int, error)
	// RetryRequests sends recent requests of the clients to the leader n again, as if their responses
	// had been lost. It sends only those that a correct system must not apply twice. The effect
	// counts the responses.
	RetryRequests(ctx context.Context, n NodeID) Effect
	// CanDeleteRecords reports whether the run's topic and workload allow histories.Trim.
	CanDeleteRecords() bool
}
