// Package linux runs unmodified Linux programs under process, network, disk and power faults. It
// needs neither Docker nor root. A target.Process describes the program to start.
//
// The nodes run in a namespace sandbox (internal/nodes/sandbox) that cannot reach any other network. Each
// has its own address, host name, packet rules and disk (internal/nodes/powerfs). The host's files are
// read-only for it. Clients run in this process, each with its own address in the sandbox.
//
// All resources are released even if this process or the sandbox's supervisor is killed. If both
// are killed, only Config.Dir remains. The package cannot observe protocol steps and messages.
package linux
