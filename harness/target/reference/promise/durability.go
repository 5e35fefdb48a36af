package promise

import "github.com/assay-project/assay/checker/contract"

// whenAcked returns where a message is when it is acknowledged with the configured acks.
func (c *Config) whenAcked() contract.Durability {
	if c.Mode != DLedger && c.Acks != "all" {
		return contract.Cached.On(1) // the producer waits only for the leader's append
	}
	d := c.storedOn(c.commitQuorum())
	d.OfVoters = c.Mode == DLedger
	return d
}

// whenVisible returns where a message is when a consumer can read it.
func (c *Config) whenVisible() contract.Durability {
	if c.Visible == Appended || c.Mode == MasterSlave && c.OnTimeout == Degrade {
		return contract.Durability{}
	}
	return c.storedOn(c.commitQuorum())
}

// storedOn applies the flush policy to a number of replicas.
func (c *Config) storedOn(replicas int) contract.Durability {
	switch c.Flush {
	case Sync:
		return contract.Flushed.On(replicas)
	case Leader:
		return contract.Durability{Written: replicas, Synced: 1, OnLeader: true}
	}
	return contract.Cached.On(replicas)
}
