package harness

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/assay-project/assay/histories"
)

// Fault is a fault type. One value may be used for several concurrent injections.
type Fault interface {
	// Name returns the fault as written on the command line, such as "partition:leader/alone".
	Name() string
	// Supports is called before the run. It returns an error if c does not support the fault.
	Supports(c Cluster) error
	// Draw selects the affected nodes from the current state of c. injection.Pick must be its only
	// source of randomness. If the error wraps ErrNotNow, the injection is retried later.
	Draw(ctx context.Context, c Cluster, injection Strike) ([]NodeID, error)
	// Inject applies the fault to nodes. The Undo heals them and returns the effect, even for a
	// one-shot fault. Callers must always call the Undo, even if it is returned with an error.
	Inject(ctx context.Context, s Stage, injection Strike, nodes []NodeID) (Undo, error)
}

// ErrNotNow is returned (wrapped, with the reason) by Draw when the fault cannot be injected yet.
var ErrNotNow = errors.New("not possible now")

// Nemesis injects the faults of a plan.
type Nemesis interface {
	// Supports is called before the run. It returns an error if c does not support the plan.
	Supports(c Cluster) error
	// Run injects faults until its plan is over or ctx ends. It heals everything before it returns,
	// in every case. It returns only errors of the harness and the environment, and records those
	// of the system under test. It must be called only once.
	Run(ctx context.Context, s Stage) error
	// Now returns the names of the active faults. It may be called during Run.
	Now() []string
}

// LoadPreparer is a Nemesis that must act before the first op.
type LoadPreparer interface {
	// BeforeLoad precedes Run, and must not block.
	BeforeLoad(s Stage)
}

// Stage is the run context passed to a Nemesis.
type Stage struct {
	Cluster Cluster
	// Record writes an op of the nemesis into the history, and returns it with its index and time.
	Record func(histories.Op) (histories.Op, error)
	// Start is when the load (the clients' traffic) started. Strike.At counts from here.
	Start time.Time
	// Clients is the number of concurrent clients, including the standby clients. When process p is
	// retired, process p+Clients replaces it.
	Clients int
	// Processes returns the current process number of each client, except the standby clients.
	Processes func() []int
	// Restore sets the workload up again after a group has lost all its disks. nil: not needed.
	Restore func(ctx context.Context) error
	// HoldLoad keeps the load running beyond Test.Time, until release is called once. nil: the load
	// cannot be extended.
	HoldLoad func() (release func())
	// EndLoad ends the load, even before Test.Time. nil: the load cannot be shortened.
	EndLoad func()
	// SuspendWrites delays the load's ops that are not read-only, until resume is called once. nil:
	// writes cannot be suspended.
	SuspendWrites func() (resume func())
	// PendingWrites returns the number of the load's writes that await a response. It is set with SuspendWrites.
	PendingWrites func() int
	// DisconnectConsumers closes the connections of a queue's consumers, and waits until the producers
	// have built a backlog. The consumers return when reconnect is called once. HoldDelivery lets a
	// consumer receive a message that it does not acknowledge yet. Both are nil for other workloads.
	DisconnectConsumers func(ctx context.Context) (reconnect func())
	HoldDelivery        func(ctx context.Context)
	// AwaitDelivery waits for a queue's next delivery, if a message was acknowledged after the last one.
	// It gives up when that message has waited for limit. It first lets the consumers read a backlog whose
	// order is checked. It is nil for other workloads.
	AwaitDelivery func(ctx context.Context, limit time.Duration)
	// Writes returns the number of acknowledged writes so far. nil: they are not counted.
	Writes func() int64
	// Burst starts a burst of ops derived from seed. It does not wait for them.
	Burst func(seed uint64)
	// Observe asks the harness to record each partition's leader, ISR and offsets, and does not
	// wait for that. returning lists the stopped nodes that are about to respond again. nil: the
	// cluster is not observed.
	Observe func(returning ...NodeID)
	// Scan records the contents of the replicas that respond, within a short time limit. It returns
	// only errors of the harness. nil: the replicas cannot be scanned during the load.
	Scan func(ctx context.Context) error
	// Reread polls each partition's recent messages from its leader, and returns their number.
	// DeleteRecords reads some partitions, deletes all but the last record that it read, and returns
	// how many partitions confirmed that; the cluster must be an IntrusiveAdmin. Both record their
	// ops, return only errors of the harness, and are nil if such ops are not possible during the
	// load.
	Reread, DeleteRecords func(ctx context.Context) (int64, error)
	// Owes detects a pending stall: it reports whether a partition has acknowledged no send for
	// longer than the given time, excluding outages that faults explain. Look is a health check: it
	// monitors the nodes for CalmLook while no fault is active. Both are nil if Test.Owed is nil.
	Owes   func(time.Duration) bool
	Look   func(ctx context.Context) (Health, error)
	Logger *slog.Logger

	// NewActor returns a client for ops of the Workload that the nemesis chooses itself. Their values
	// must differ from those of the load. Both are nil in an operator's Stage, after the load.
	NewActor func() *Actor
	Workload Workload
}
