package promise

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// Faults on followers allow no outage while enough replicas remain.
func TestFaultsThatAllowOutage(t *testing.T) {
	injection := func(fault string, impact histories.Harm) *histories.Strike {
		return &histories.EventsOf(histories.History{histories.NewInject(fault, histories.Event{Harm: impact})}).Strikes[0]
	}
	kill := injection("kill:follower", histories.HarmNone)
	for _, c := range []struct {
		name   string
		outage contract.Outage
		copies int
		want   bool
	}{
		{"the leader", contract.Outage{Strike: kill, Led: true, Struck: 1, Members: 3}, 2, true},
		{"one follower of two", contract.Outage{Strike: kill, Struck: 1, Members: 3}, 2, false},
		{"one follower of two, and all copies are needed", contract.Outage{Strike: kill, Struck: 1, Members: 3}, 3, true},
		{"both followers", contract.Outage{Strike: kill, Struck: 2, Members: 3}, 2, true},
		{"both followers of a leader that waits for none", contract.Outage{Strike: kill, Struck: 2, Members: 3}, 1, false},
		{"a promotion", contract.Outage{Strike: injection("promote:follower", histories.HarmLeadership), Struck: 1, Members: 3}, 2, true},
		{"a network partition that affects clients", contract.Outage{Strike: injection("partition:follower/alone/with-clients", histories.HarmNone), Struck: 1, Members: 3}, 2, true},
		{"a network partition between brokers only", contract.Outage{Strike: injection("partition:follower/alone", histories.HarmNone), Struck: 1, Members: 3}, 2, false},
	} {
		cfg := Default(MasterSlave, 3)
		if c.copies > 1 {
			cfg.Replication, cfg.Copies = Sync, c.copies
		}
		require.Equal(t, c.want, cfg.Promise().Silences(c.outage), c.name)
	}
}

// The operator may force a promotion once the damaged nodes could have held all replicas of a
// message.
func TestForcedPromotionNeedsAllReplicasDamaged(t *testing.T) {
	damage := func(node string, impact histories.Harm, until int64) contract.Damage {
		return contract.Damage{Node: node, Harm: impact, Until: until}
	}
	for _, c := range []struct {
		name    string
		damages []contract.Damage
		want    bool
	}{
		{"nothing was lost", nil, false},
		{"one of two copies", []contract.Damage{damage("n1", histories.HarmDisk, math.MaxInt64)}, false},
		{"one of two copies, twice", []contract.Damage{damage("n1", histories.HarmDisk, math.MaxInt64), damage("n1", histories.HarmBits, math.MaxInt64)}, false},
		{"both", []contract.Damage{damage("n1", histories.HarmDisk, math.MaxInt64), damage("n2", histories.HarmBits, math.MaxInt64)}, true},
		{"both, and one has caught up", []contract.Damage{damage("n1", histories.HarmDisk, 7), damage("n2", histories.HarmDisk, math.MaxInt64)}, false},
		{"one replica wiped, and the other lost only unacknowledged data", []contract.Damage{damage("n1", histories.HarmDisk, math.MaxInt64), damage("n2", histories.HarmUnsynced, math.MaxInt64)}, false},
	} {
		cfg := Default(MasterSlave, 3)
		cfg.Replication, cfg.Flush = Sync, Sync
		require.Equal(t, c.want, cfg.Promise().Unsafe(contract.Facts{Damages: c.damages}, 0), c.name)
		cfg.Replication = Async
		require.Equal(t, len(c.damages) > 0, cfg.Promise().Unsafe(contract.Facts{Damages: c.damages}, 0), c.name)
	}
}
