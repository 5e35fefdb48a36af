package kafka

import "github.com/assay-project/assay/harness"

// optTombstones is an option that only the compacted workload has.
const optTombstones = "tombstones"

// compactedName is the topic of that workload.
const compactedName = "compacted"

// cleanerOverrides is like brokerOverrides, for the properties that affect only compaction.
func cleanerOverrides() []harness.Option {
	return []harness.Option{{Name: "log.cleaner.backoff.ms", Default: "1000", VendorDefault: "15000"}}
}

// compactedTopic returns topic properties with which a short run is compacted many times.
func compactedTopic() []harness.Option {
	return append(portableCompactedTopic(),
		harness.Option{Name: "segment.index.bytes", Default: "65536", VendorDefault: "10485760"},
		harness.Option{Name: "min.cleanable.dirty.ratio", Default: "0.01", VendorDefault: "0.5"},
	)
}

// portableCompactedTopic returns the properties that do not depend on Apache Kafka's log cleaner.
func portableCompactedTopic() []harness.Option {
	return []harness.Option{
		{Name: "cleanup.policy", Default: "compact", VendorDefault: "delete"},
		{Name: "segment.ms", Default: "2000", VendorDefault: "604800000"},
	}
}

// configureCompaction applies the properties if the topic belongs to the compacted workload.
func (o *operator) configureCompaction(topic harness.Topic, properties []harness.Option) {
	if topic.Name == compactedName && !o.compacts.Swap(true) {
		for _, p := range properties {
			o.config.Topics.Configs[p.Name] = p.Default
		}
	}
}
