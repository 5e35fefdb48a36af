package harness

import "context"

// Upgrader is a cluster whose nodes can each run one of two versions of the system.
type Upgrader interface {
	// Upgraded reports whether n is set to the newer version.
	Upgraded(n NodeID) bool
	// SwitchVersion sets n to the other version, from its next start on.
	SwitchVersion(n NodeID) (from, to string)
	// ReportedVersion returns the version that n itself reports. The error is ErrUnsupported if it
	// never reports one.
	ReportedVersion(ctx context.Context, n NodeID) (string, error)
	// CanRollBack reports whether the system supports a return to the older version.
	CanRollBack() bool
}
