// Package local runs each node of a cluster as a local process on loopback, without Docker. Package
// harness/target describes the programs to start.
//
// Each node has its own directory, process group and fixed addresses. Its child processes are
// killed with the group. Stop uses a marker environment variable to find processes that have left
// the group.
//
// On Linux, each node has its own address 127.x.y.n, and listens on the target's usual ports. On
// other systems, or if another process has bound one of those ports on all addresses, the nodes get
// random ports between 10000 and 32000.
//
// A cluster leaks no processes or files. Stop works at any time, even during Start. If this process
// dies without calling it (SIGKILL, a panic), a watchdog process kills each node's group. Each run
// directory records its owner process, so that Clean can remove it later.
//
// Network, power and disk faults are not supported, and are rejected before the run. New returns an
// error on Windows, which lacks the required signals.
package local
