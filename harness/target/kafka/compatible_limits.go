package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/histories"
)

// limitsOf returns the workloads and options that need an API that a broker does not advertise. One
// that it advertises is used, and checked.
func limitsOf(v kafkaclient.Versions, features *kmsg.ApiVersionsResponse) (limits []harness.Limit) {
	add := func(missing error, l harness.Limit) {
		if missing != nil {
			l.Reason = missing.Error()
			limits = append(limits, l)
		}
	}
	log, group, txn := []string{"log"}, []string{histories.ConsumerGroup}, []string{"txn"}
	add(v.Require(kmsg.InitProducerID), harness.Limit{Option: optIdempotence, Fallback: "false"})
	add(v.Require(kmsg.DeleteTopics), harness.Limit{Workloads: log, Option: "remake", Fallback: "never"})
	add(v.Require(kmsg.DeleteRecords), harness.Limit{Workloads: txn, Option: "trims", Fallback: "false"})
	add(v.Require(kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.EndTxn, kmsg.FindCoordinator), harness.Limit{Workloads: txn})

	classicErr := v.Require(kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat) // a member that cannot leave times out
	consumerErr := cmp.Or(v.Require(kmsg.ConsumerGroupHeartbeat), requireFeature(features, "group.version"))
	groupsErr := v.Require(kmsg.FindCoordinator, kmsg.OffsetCommit, kmsg.OffsetFetch)
	if consumerErr != nil {
		groupsErr = cmp.Or(groupsErr, classicErr)
	}
	add(groupsErr, harness.Limit{Workloads: group})
	add(cmp.Or(groupsErr, v.Require(kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit)),
		harness.Limit{Workloads: txn, Option: "members", Fallback: "0"})

	onlyConsumer := harness.Limit{Workloads: slices.Concat(group, txn), Option: "protocol", Fallback: histories.ProtocolConsumer}
	onlyClassic := onlyConsumer
	onlyClassic.Values, onlyClassic.Fallback = []string{histories.ProtocolConsumer}, histories.ProtocolCooperative
	switch {
	case groupsErr != nil: // no protocol is used
	case classicErr != nil:
		add(classicErr, onlyConsumer)
	case consumerErr != nil:
		add(consumerErr, onlyClassic)
	case !v.Has(kmsg.ConsumerGroupHeartbeat, 1): // Kafka 3.9 advertises version 0, but rejects it by default
		onlyClassic.Uncertain = true
		add(errors.New("the broker supports only the preview version of ConsumerGroupHeartbeat"), onlyClassic)
	}
	return limits
}

// requireFeature returns an error if a broker knows a feature, but its cluster has not enabled it.
func requireFeature(r *kmsg.ApiVersionsResponse, name string) error {
	isKnown := slices.ContainsFunc(r.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return f.Name == name
	})
	isEnabled := slices.ContainsFunc(r.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == name && f.MaxVersionLevel > 0
	})
	if isKnown && !isEnabled {
		return fmt.Errorf("the cluster has not enabled the feature %s", name)
	}
	return nil
}
