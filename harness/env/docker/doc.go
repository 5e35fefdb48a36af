// Package docker runs each node of a cluster in a container. It is independent of the system under
// test: a target.Target describes the containers and how to connect to them. Power and disk faults
// require Config.Disk (disk.go).
//
// Each run has its own network and subnet, with fixed node addresses. A node has a volume if its
// target declares a data directory. Every image contains the assay binary (internal/process/program), on
// top of `scratch` or of the target's image or build context. That binary is the container's first
// process: it applies the initial network rules and then executes the node. Later rule changes go
// through `docker exec` (internal/nodes/agent). The active rules are copied into a container before it
// starts, so a restarted node stays partitioned.
//
// The subnet comes from the engine's default-address-pools. The package uses testcontainers-go, but
// neither follows nor changes its settings, and the reaper of other tests does not remove these
// containers.
//
// A node counts as started when its first port accepts connections. Its user owns its data
// directory, its configuration files and their directories. The data directory and each VOLUME of
// the image last until a wipe, even if the container is replaced. Disk and power faults affect a
// VOLUME only if it is inside the data directory.
//
// A restarted node gets new process IDs, as in the linux environment. Its first process is PID 1,
// as under `docker run`. Without Config.Disk, the IDs of the others repeat after 16 starts. When a
// node is killed, client connections are refused immediately, but other nodes get no response and
// time out.
//
// Clients connect to the nodes' addresses if the network's bridge is on this machine, and otherwise
// through a helper container (tunnel.go). No port is published.
//
// Stop and Clean find resources by the labels in labels.go. Anonymous volumes have no labels and
// are removed with their container. Stop works at any time, even during Start. If this process is
// killed, its resources remain until Clean or CleanProcess removes them. Both read the owner from a
// label (internal/process/owner) and skip resources whose owner is alive or unknown, unless Clean is
// forced. Images are shared between runs: Stop keeps them, and Clean removes all but the newest if
// no other resources remain.
//
// Links between nodes are shaped inside the containers. Links between clients and nodes are shaped
// in the clients' connections (client_shaper.go), because all clients share the host's address.
package docker
