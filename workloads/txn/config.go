package txn

import (
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// The options of the workload, as in --set. Options shared with the group workload have the same
// meaning there.
const (
	optAborts      = "aborts"
	optChurn       = "churn"
	optMembers     = "members"
	optPartitions  = "partitions"
	optProducers   = "producers"
	optRebalance   = "protocol"
	optSession     = "group.consumer.session.timeout.ms"
	optTimeout     = "transaction.timeout.ms"
	optTrims       = "trims"
	optTxnProtocol = "transaction.protocol"
)

type config struct {
	partitions, producers, members int

	abortPercent int   // the percentage of transactions that abort
	protocol     int64 // 0: the newest that the cluster has enabled
	rebalance    string
	timeout      time.Duration
	session      time.Duration
	churn        time.Duration // 0: clients never fail
	noAcks       bool          // non-transactional sends use acks=0
	trims        bool          // a client calls DeleteRecords
}

// Options describes the workload's options.
func Options() []harness.Option {
	rebalances := []string{histories.ProtocolEager, histories.ProtocolCooperative, histories.ProtocolConsumer}
	return []harness.Option{
		{
			Name: optAborts, Default: "25", Allowed: "0 to 90", Swarm: []string{"10", "25", "50"},
			Doc: "percentage of transactions that their producers abort",
		},
		{
			Name: optChurn, Default: "10s", Allowed: "a duration, or never", Swarm: []string{"5s", "10s", "10s", "30s"},
			Doc: "mean time until a transactional producer crashes, pauses or becomes a zombie",
		},
		{
			Name: optSession, Default: "6000", Allowed: "100 to 60000",
			Swarm: []string{"6000", "6000", "9000"},
			Doc:   "session timeout of the group's members, for every rebalance protocol",
		},
		{
			Name: optMembers, Default: "2", Allowed: "0 to 100", Swarm: []string{"2", "2", "3"},
			Doc: "number of group members that consume, transform and produce in transactions",
		},
		{
			Name: optPartitions, Default: "3", Allowed: "1 to 1000",
			Swarm: []string{"1", "3", "3", "5"}, Doc: "number of topic partitions",
		},
		{
			Name: optProducers, Default: "3", Allowed: "1 to 100", Swarm: []string{"1", "3", "3", "5"},
			Doc: "number of transactional producers outside the group",
		},
		{
			Name: optRebalance, Default: rebalances[0], Values: rebalances, Swarm: rebalances,
			Doc: "rebalance protocol: classic eager, classic cooperative, or the KIP-848 consumer protocol",
		},
		{
			Name: optTxnProtocol, Default: "auto", Values: []string{"auto", "v1", "v2"},
			// Swarm does not choose v1: any fault that delays an EndTxn then breaks atomicity (KAFKA-17754).
			Doc: "the clients' transaction protocol; v1: one epoch for many transactions; v2: KIP-890; " +
				"auto: v2 if the cluster has transaction.version=2",
		},
		{
			Name: optTimeout, Default: "4000", Allowed: "100 to 60000", Swarm: []string{"1500", "4000", "4000", "10000"},
			Doc: "time after which the coordinator aborts an open transaction; group members add two session timeouts",
		},
		{
			Name: optTrims, Default: "false", Values: []string{"false", "true"},
			Doc: "a client rereads the older half of each partition, and deletes it with DeleteRecords",
		},
	}
}

func parseConfig(options map[string]string) (config, error) {
	r := partitions.OptionReader{Declared: Options(), Given: options}
	millis := func(name string) time.Duration { return time.Duration(r.Number(name, 100, 60_000)) * time.Millisecond }
	protocols := map[string]int64{"v1": histories.TxnProtocolV1, "v2": histories.TxnProtocolV2}
	cfg := config{
		partitions:   r.Number(optPartitions, 1, 1000),
		producers:    r.Number(optProducers, 1, 100),
		members:      r.Number(optMembers, 0, 100),
		abortPercent: r.Number(optAborts, 0, 90),
		protocol:     protocols[r.Choice(optTxnProtocol)],
		rebalance:    r.Choice(optRebalance),
		timeout:      millis(optTimeout),
		session:      millis(optSession),
		churn:        r.Duration(optChurn),
		noAcks:       options["acks"] == "0",
		trims:        r.Choice(optTrims) == "true",
	}
	if level := options["transaction.version"]; cfg.protocol == histories.TxnProtocolV2 && (level == "0" || level == "1") {
		return cfg, errors.Join(r.Err(), fmt.Errorf("option %s=v2 needs transaction.version=2", optTxnProtocol))
	}
	return cfg, r.Err()
}

// longestTimeout returns the transaction timeout of group members, if there are any. It outlasts
// their session, so that a paused member is fenced by the group and not by the timeout.
func (c *config) longestTimeout() time.Duration {
	if c.members == 0 {
		return c.timeout
	}
	return c.timeout + 2*c.session
}
