package experiment

import "github.com/assay-project/assay/harness/target/reference"

// These are the numbers of standby clients for most clusters, and for those whose connections may be
// scarce: an existing cluster, and any server with a user's own client.
// Standby clients are extra clients that ensure that every node still gets requests during a fault,
// when the regular clients may be blocked. With the default timeout, they start up to 20 and 4
// operations per second.
const standbyClients, fewStandbyClients = 100, 20

// ownClientMode is the only mode of a target whose client a user has written.
const ownClientMode = "custom"

// standbyClientCount returns the number of standby clients for the run. Simulations and the
// reference broker get none, because extra operations would change the results of recorded seeds. A
// run with one client gets none, because it must stay sequential.
func (p *resolvedSpec) standbyClientCount() int {
	switch {
	case p.env.Virtual, p.target.Name == reference.Name, p.Clients == 1, !p.hasFaults():
		return 0
	case p.Env == EnvExternal, p.config.Mode == ownClientMode:
		return fewStandbyClients
	}
	return standbyClients
}
