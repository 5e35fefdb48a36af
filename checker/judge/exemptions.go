package judge

// This file declares the exemptions (conditions under which an anomaly is allowed) that are not
// specific to one system under test.

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
)

var (
	coordinatorChange = contract.Definition{
		Name:      "judge/coordinator-change",
		Classes:   []checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit},
		Condition: "offsets=side in a mode with elections, and two nodes responded as the group coordinator during the anomaly",
		Reason:    "committed offsets are stored outside the log and replicated only every few seconds, and the coordinator changed",
		Source:    "docs/spec/matrix.md: VMS-17, VRF-20",
	}
	// Reports replace this definition's Reason with the one that Rules.Permits returns.
	causedByWorkload = contract.Definition{
		Name:    "judge/caused-by-workload",
		Classes: []checker.Class{checker.Duplicate, checker.NonmonotonicKey},
		Condition: "the workload's own requests explain the anomaly, as when the `keyed` workload sends a key " +
			"or a retry to another partition",
		Reason: "the workload caused the anomaly, so no configuration can prevent it",
		Source: "docs/spec/matrix.md: VMS-15, VMS-20",
	}
	exitDueToMachine = contract.Definition{
		Name:    "judge/exit-due-to-machine",
		Classes: []checker.Class{checker.Invariant, checker.Stall},
		Condition: "a node gets a SIGKILL that assay did not send, or exits and says that it lacks memory or that its " +
			"address is in use",
		Reason:      "the test machine may have stopped the node, as its OOM killer does",
		Source:      exitDocs,
		Unspecified: true,
	}
	hungClient = contract.Definition{
		Name:        "judge/hung-client",
		Classes:     []checker.Class{checker.Stall, checker.Unseen},
		Condition:   "a call of your own client never returns, although assay has closed its sockets",
		Reason:      "a call of the client never returned, so the server may have been available",
		Source:      "docs/new-target.md",
		Unspecified: true,
	}
	// Reports name the node, the time and the file in this definition's Reason.
	slowEmulatedDisk = contract.Definition{
		Name:        "judge/slow-emulated-disk",
		Classes:     []checker.Class{checker.Stall},
		Condition:   "a node spends 3 s of an outage in assay's disk, and no write is acknowledged meanwhile",
		Reason:      "a real disk may be much faster",
		Source:      "docs/anomalies.md",
		Unspecified: true,
	}
	overloadedMachine = contract.Definition{
		Name:        OverloadExemption,
		Classes:     []checker.Class{checker.Stall, checker.StuckGroup},
		Condition:   "the test machine has at least 10 runnable threads per CPU for most of an outage",
		Reason:      "the test machine was overloaded for most of that time",
		Source:      "docs/anomalies.md",
		Unspecified: true,
	}
	exitByDesign = contract.Definition{
		Name:    "judge/exit-by-design",
		Classes: []checker.Class{checker.Invariant, checker.Stall},
		Condition: "a node exits while it is removed from its group or its clock is shifted, or fails to start while " +
			"other nodes are down or partitioned. It must start once all faults are healed",
		Reason:      "some servers exit by design when they are removed, have a wrong clock, or start without their peers",
		Source:      exitDocs,
		Unspecified: true,
	}
	// Reports name the node's situation in this definition's Reason.
	undeclaredExit = contract.Definition{
		Name:        "judge/undeclared-exit",
		Classes:     []checker.Class{checker.Invariant, checker.Stall},
		Condition:   "a node of a target file exits deliberately while it is isolated or deposed, and the key `exits` does not say so",
		Reason:      "the node may have exited by design",
		Source:      exitDocs,
		Unspecified: true,
	}
	exitAfterLoss = contract.Definition{
		Name:    "judge/exit-after-loss",
		Classes: []checker.Class{checker.Invariant},
		Condition: "a node exits after its own power loss, or after another node was wiped or corrupted, and the " +
			"guarantee allows that acknowledged messages were lost by then",
		Reason:      "a node may stop when it finds that acknowledged data is missing",
		Source:      exitDocs,
		Unspecified: true,
	}
	crashAfterWipe = contract.Definition{
		Name:    "judge/crash-after-wipe",
		Classes: []checker.Class{checker.Invariant, checker.Stall},
		Condition: "a wiped node crashes before it has rejoined, and then does not recover. It has not recovered from another wipe " +
			"with the same command, has no memory fault or run-time error, and names no file that the crash left incomplete",
		Reason:      "the crash may have damaged the node, or it may need an operator to replace or bootstrap it",
		Source:      exitDocs,
		Unspecified: true,
	}
)

const exitDocs = "docs/anomalies.md"

// Exemptions returns the exemptions that Judge applies in addition to those of a guarantee.
func Exemptions() []contract.Definition {
	return []contract.Definition{
		coordinatorChange, causedByWorkload, losses.ReusedEpoch, exitDueToMachine, exitByDesign, exitAfterLoss,
		crashAfterWipe, undeclaredExit, hungClient, slowEmulatedDisk, overloadedMachine,
	}
}
