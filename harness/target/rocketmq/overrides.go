package rocketmq

import (
	"cmp"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// overrides lists the settings for which assay's value (Default) replaces the vendor's
// (VendorDefault). Several brokers share this machine, so their files and thread pools are smaller.
func overrides(c target.Config) []harness.Option {
	return []harness.Option{
		{Name: keyQueueFileSize, Default: cmp.Or(c.Options[keyQueueFileSize], "600000"), VendorDefault: "6000000"},
		{Name: "maxHashSlotNum", Default: "50000", VendorDefault: "5000000"},
		{Name: "maxIndexNum", Default: "200000", VendorDefault: "20000000"},
		{Name: "reviveQueueNum", Default: "1", VendorDefault: "8"},
		{Name: "pullMessageThreadPoolNums", Default: "4", VendorDefault: "16 + 2 per core"},
		{Name: "adminBrokerThreadPoolNums", Default: "4", VendorDefault: "16"},
		{Name: "serverWorkerThreads", Default: "2", VendorDefault: "8"},
		{Name: "serverSelectorThreads", Default: "1", VendorDefault: "3"},
		// Since 5.2.0, TransactionMetricsFlushService.run busy-waits for this long after each start.
		// It then syncs a file at this interval, so a much shorter one would load the disk instead.
		{Name: "transactionMetricFlushInterval", Default: "1000", VendorDefault: "10000"},
	}
}
