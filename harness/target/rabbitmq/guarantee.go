package rabbitmq

import (
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/exempt"
	"github.com/assay-project/assay/histories"
)

// guarantee implements target.Target.Promise. It follows
// https://www.rabbitmq.com/docs/quorum-queues#data-safety and
// https://www.rabbitmq.com/docs/streams#data-safety. Both queue types confirm a message once a
// majority has it. A quorum queue has flushed it by then, whereas a stream never flushes.
//
// Neither page bounds the duration of an election or a restart. Any fault may therefore make the
// queue unavailable, for up to startTimeout after the fault ends.
func guarantee(c target.Config) (contract.Promise, error) {
	storage, majority := contract.Flushed, queueMajorityDamaged
	if c.Mode == ModeStream {
		storage, majority = contract.Cached, streamMajorityDamaged
	}
	return contract.Promise{
		Groups: 1, Copies: c.Nodes/2 + 1, Acked: new(storage.On(c.Nodes/2 + 1)), Restarts: startTimeout,
		Permitted: contract.All(
			contract.Majority(storage).Named(majority),
			exempt.LaggingVoterRule(storage, laggingVoter), nodeReplacementRule, powerLossRule,
		),
	}, nil
}

// nodeReplacementRule allows a node with an empty, corrupt or failing disk to stay down, because an
// operator has to remove it from the cluster and add it again
// (https://www.rabbitmq.com/docs/clustering#restarting). The queue may be unavailable only if at
// least half of the nodes have such disks.
func nodeReplacementRule(f contract.Facts) []contract.Permit {
	needed := func(d *contract.Damage) bool { return 2*len(f.Beside(d, isDiskBroken)) >= len(f.Members[d.Group]) }
	return needsReplacement.Permits(f.Stalls(isDiskBroken, contract.StallReason{Lasts: true}, needed))
}

func isDiskBroken(d *contract.Damage) bool {
	return contract.Flushed.Destroys(d) || d.Harm == histories.HarmWrites
}

// powerLossRule covers a node that fails to restart after a power loss. RabbitMQ's documentation
// leaves this behavior unspecified.
func powerLossRule(f contract.Facts) []contract.Permit {
	lostUnflushed := (*contract.Damage).LostUnflushed
	return downAfterPowerLoss.Permits(f.Stalls(lostUnflushed, contract.StallReason{Lasts: true}, lostUnflushed))
}
