package experiment

import "github.com/assay-project/assay/harness/target/reference"

// These are the numbers of standby clients for a cluster that assay starts and for an existing one.
// Standby clients are extra clients that ensure that every node still gets requests during a fault,
// when the regular clients may be blocked. With the default timeout, they start up to 20 and 4
// operations per second.
const standbyClients, externalStandbyClients = 100, 20

// A target whose client a user has written has one mode. It gets few standby clients, because each
// connects to every node, and a server may allow only 100 connections, as PostgreSQL does.
const ownClientMode, ownStandbyClients = "custom", 10

// standbyClientCount returns the number of standby clients for the run. Simulations and the
// reference broker get none, because extra operations would change the results of recorded seeds. A
// run with one client gets none, because it must stay sequential.
func (r *Recording) standbyClientCount() int {
	switch {
	case r.env.Virtual, r.target.Name == reference.Name, r.Clients == 1, !r.hasFaults():
		return 0
	case r.Env == EnvExternal:
		return externalStandbyClients
	case r.config.Mode == ownClientMode:
		return ownStandbyClients
	}
	return standbyClients
}
