// Package systems is the catalog of the assay binary: experiment.Standard plus every built-in
// target. Importing it links all their clients. A program that needs only one target can append it
// to experiment.Standard instead.
package systems

import (
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/etcd"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/harness/target/nats"
	"github.com/assay-project/assay/harness/target/rabbitmq"
	"github.com/assay-project/assay/harness/target/redis"
	"github.com/assay-project/assay/harness/target/rocketmq"
	"github.com/assay-project/assay/harness/target/targetfile"
)

// Catalog returns experiment.Standard with the targets of real systems.
func Catalog() experiment.Catalog {
	c := experiment.Standard()
	c.Targets = append(c.Targets, []*target.Target{
		// One line for each system.
		nats.Target(),
		etcd.Target(),
		redis.Target(),
		rocketmq.Target(),
		kafka.Target(),
		rabbitmq.Target(),
	}...)
	c.Workloads = append(c.Workloads, experiment.QueueWorkload(), experiment.RegisterWorkload(), compactedWorkload())
	c.ParseTarget = protocols().Parse
	c.Exemptions = append(c.Exemptions, targetfile.Exemptions()...)
	return c
}
