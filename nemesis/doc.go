// Package nemesis injects faults into clusters. It defines the faults, chooses the affected nodes,
// builds and runs plans, and records each fault's measured effect. It does not check histories, and
// it accesses a cluster only through the capability interfaces of package harness.
//
// A fault is written name[:role][/variant] or name@trigger, as on the command line. In the API, a
// variant is a Shape, a trigger is a Moment, and one injection is a Strike. A Set holds the known
// fault types, and Builtin returns the built-in ones. Callers can add a Kind whose Build returns a
// harness.Fault:
//
//	set, err := nemesis.NewSet(append(nemesis.Builtin(), myKind)...)
//
// Custom faults can reuse Victims (name, role validation and node selection), Each and InjectEach
// (act on all affected nodes concurrently and combine the effects), Boot (restart nodes), Random
// and Unsupported.
//
// A fault must not keep state between injections, because one value may run several concurrently.
//
// kind.go and set.go define fault types, builtin.go lists the built-in ones, and spec.go parses the
// fault syntax. node_selection.go and groups.go choose nodes, and nodes.go tracks which are down or
// damaged. plan.go builds plans, and plan_check.go validates them. engine.go runs a plan,
// injection.go and trigger.go run one of its injections, and catchup.go waits for damaged nodes.
// swarm.go generates plans from package scenarios, and package planfile reads and writes the plan
// format. In real time, swarm generates episodes (swarm_episodes.go, compose.go), which episodes.go
// runs.
//
// Each fault family has a file: process.go (kill, power, restart, pause), wipe.go with failover.go,
// promote.go, membership.go (add, remove), reassign.go, configure.go, partition.go, links.go (slow,
// loss), messages.go and requests.go (hold, drop), disk.go (fsync, full, unreadable, slowdisk),
// corrupt.go with repair.go, clock.go and upgrade.go.
package nemesis
