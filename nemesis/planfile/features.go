package planfile

import (
	"slices"

	"github.com/assay-project/assay/harness"
)

// Features that follow from a cluster's size and capabilities. A target states the others through
// harness.FeatureReporter.
const (
	ThreeNodes harness.Feature = "three-nodes" // a replication group has at least three nodes
	Elections  harness.Feature = "elections"   // leaders are elected
	ISR        harness.Feature = "isr"         // each partition has a set of in-sync replicas
	Promotion  harness.Feature = "promotion"   // an operator replaces leaders
)

// Transactions is the feature of a run whose workload uses transactions.
const Transactions harness.Feature = "transactions"

// knownFeatures returns the features that a plan can need.
func knownFeatures() []harness.Feature {
	return []harness.Feature{
		ThreeNodes, Elections, ISR, Promotion, Transactions,
		harness.FeatureCheckpoints, harness.FeatureEligible, harness.FeatureFollowerReads,
		harness.FeatureLease, harness.FeatureRetention, harness.FeatureTimeout,
		harness.FeatureTrims, harness.FeatureUnclean, harness.FeatureUnflushed,
	}
}

// FeaturesOf returns the features of a cluster whose target states the given timeouts.
func FeaturesOf(c harness.Cluster, t harness.Timeouts) (all []harness.Feature) {
	if f, ok := harness.Can[harness.FeatureReporter](c); ok {
		all = slices.Clone(f.Features())
	}
	if slices.ContainsFunc(harness.GroupsOf(c), func(g []harness.NodeID) bool { return len(g) >= 3 }) {
		all = append(all, ThreeNodes)
	}
	if _, ok := harness.Can[harness.Transferrer](c); ok || t.Election > 0 {
		all = append(all, Elections)
	}
	if _, ok := harness.Can[harness.Partitioned](c); ok {
		all = append(all, ISR)
	}
	if _, ok := harness.Can[harness.Promoter](c); ok {
		all = append(all, Promotion)
	}
	return all
}

// Missing returns the features that the plan needs and that are not among the given ones.
func (f *File) Missing(features ...harness.Feature) []harness.Feature {
	return slices.DeleteFunc(slices.Clone(f.Needs), func(n harness.Feature) bool { return slices.Contains(features, n) })
}
