package kafka

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/atomicity"
)

// transactions assesses the cluster's transactions. Brokers do not report their clients' protocols or
// isolation levels, so those come from the command line.
func (u *auditor) transactions() *target.Transactions {
	known := append(slices.Clone(u.clients), u.txnLevel)
	if slices.ContainsFunc(u.metadata.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return *t.Topic == atomicity.StateTopic && len(t.Partitions) > 0
	}) {
		known = append(known, target.Setting{Name: atomicity.StateTopic, Value: "(exists)", Source: fromCluster})
	}
	ids := slices.Collect(maps.Keys(u.brokers))
	for i := range u.metadata.Topics { // brokers that are down count too
		ids = append(ids, replicaBrokers(&u.metadata.Topics[i])...)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		s := target.Setting{Name: atomicity.Verification, Value: "false", Source: target.Assumed, Hint: "a broker did not report it"}
		if b := u.brokers[id]; b != nil && b.own.values[s.Name].Value != "" {
			s = b.own.values[s.Name]
		}
		known = append(known, s)
	}
	return atomicity.Assess(known)
}
