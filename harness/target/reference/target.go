// Package reference is the target (the adapter for a system under test) for assay's built-in
// reference broker. It provides the node descriptions and the data and admin clients; package
// promise defines the guarantees. An environment, such as the simulator or Docker, starts the nodes
// and supplies their addresses and a dial function.
package reference

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// Name is the target's name.
const Name = "reference"

// Target returns the reference broker as a target.
func Target() *target.Target {
	return &target.Target{
		Name:    Name,
		Doc:     "assay's built-in reference broker, which speaks the Kafka protocol",
		Modes:   describeModes(),
		Options: Options(),
		Configure: func(c target.Config) (map[string]string, error) {
			s, err := Spec(c).Settings()
			if err != nil {
				return nil, err
			}
			return s.Effective(), nil
		},
		Implied:      impliedOptions,
		Transactions: assessTransactions,
		New:          newSystem,
		Timeouts:     timeouts,
		Functions: slices.Concat([]string{
			histories.Send, histories.Poll, histories.Final, histories.Scan, histories.List, histories.Create, histories.Delete,
			histories.Trim,
		}, kafkaclient.GroupFunctions(), kafkaclient.TxnFunctions()),
		Defaults: map[string]map[string]string{
			histories.ConsumerGroup: groupDefaults(), kafkaclient.TxnWorkload: groupDefaults(),
		},
		// The ISR can shrink to the leader only if the controllers keep their quorum without the followers.
		DecisiveOptions: map[string]string{optControllers: "3"},
		Draws: map[string]map[string][]string{
			histories.ConsumerGroup: {"offsets": weighted("log", 3, "side"), "reverse-sync": {"false", "true"}},
			kafkaclient.TxnWorkload: {
				optCleanupPolicy:                       weighted("delete", 3, policyCompact),
				"transaction.state.log.num.partitions": {"1", "2", "4"},
			},
		},
		Exemptions: promise.Exemptions(),
		Changes:    func(c target.Config) []target.Change { return changeTable(c).Changes() },
		Promise: func(c target.Config) (contract.Promise, error) {
			cfg, err := promise.Parse(c.Mode, c.Nodes, c.Options)
			if err != nil {
				return contract.Promise{}, err
			}
			cfg.SendTimeout = shortestSendTimeout(c)
			return cfg.Promise(), nil
		},
	}
}

// groupDefaults returns timeouts with which a short run has many rebalances.
func groupDefaults() map[string]string {
	return map[string]string{
		"group.consumer.heartbeat.interval.ms": "99",
		"group.consumer.session.timeout.ms":    "2000", "group.min.session.timeout.ms": "100",
		"group.initial.rebalance.delay.ms": "100", "offsets.retention.check.interval.ms": "2000",
	}
}
