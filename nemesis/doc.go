// Package nemesis injects faults into clusters. It has the faults, chooses their victims, and makes
// and runs plans. It measures and records what a fault did. It does not judge histories, and it
// uses a cluster only through the abilities in package harness.
//
// A fault is written name[:role][/shape] or name@moment, as on the command line. A Set has the
// known kinds of faults. Stock returns the kinds of this package. Callers can add their own, with a
// Build that returns a harness.Fault:
//
//	set, err := nemesis.NewSet(append(nemesis.Stock(), myKind)...)
//
// Such faults may use the parts of the stock faults: Victims (name, role check and draw), Each and
// InjectEach (all victims at once, with one effect), Boot (restart nodes), Random, and Unsupported.
//
// A fault must not keep state between two strikes, because one value may carry out several at once.
//
// The files: kind.go and set.go say what can be chosen, stock.go lists the stock faults, spec.go
// reads faults as text, draw.go and groups.go find the victims, nodes.go tracks who is down or
// damaged, plan.go makes plans, and engine.go and catchup.go run them. swarm.go draws plans from
// the scenarios in package scenarios, and package planfile parses the plan format.
//
// Each family of faults has a file: process.go (kill, power, restart,
// pause), wipe.go with succession.go, promote.go, members.go (add, remove), reassign.go,
// configure.go, partition.go, links.go (slow, loss), messages.go (hold, drop), disk.go (fsync,
// full, slowdisk), corrupt.go.
package nemesis
