// The systems, and the settings that make them comparable.

package main

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/assay-project/assay/broker/bench"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/harness/target/nats"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/harness/target/rocketmq"
)

const (
	nodes      = 3
	recordSize = 1024
	gibibyte   = "1073741824"
	// anHour, in milliseconds, replaces the timeouts of a system that is frozen now and then.
	anHour = "3600000"
	// The systems to which the reference broker is compared.
	kafkaName, floorName = "kafka", "floor"
)

// system is one column of the table.
type system struct {
	name, title string
	target      func(fsync bool) *target.Target
	mode        string
	options     func(fsync bool) map[string]string // nil: none
	port        string                             // for clients
	data        string                             // the directory in which a node keeps its messages
	jvm         bool
	floor       string // of a mode of the reference broker: the floor that waits for as many copies
	protocol    protocol
}

// String returns the name of the system.
func (s system) String() string { return s.name }

// configured returns the configuration of its target, with all options in force.
func (s system) configured(t *target.Target, fsync bool) (c target.Config, err error) {
	c = target.Config{Mode: s.mode, Nodes: nodes}
	if s.options != nil {
		c.Options = s.options(fsync)
	}
	c.Options, err = t.Effective(c)
	return c, err
}

// step makes one request and waits for its answer. It returns how many records that has moved.
type step func() (records int, err error)

// protocol is the client of a system. It does as little as a client can. A connection has one
// request at a time.
type protocol struct {
	// produce returns a step that sends records, and waits until they are acknowledged.
	produce func(c net.Conn, topic string, records int) (step, error)
	// consume returns a step that reads about a megabyte of the topic's first records. After the
	// last one it begins again. nil: the system has no consumers.
	consume func(c net.Conn, topic string, records int) (step, error)
	// kafka: topics are made, and deleted, through the protocol. Otherwise the operator makes one.
	kafka bool
}

func allSystems() []system {
	all := []system{floor(floorName+"2", "Baseline, 2 replicas", 2), floor(floorName+"3", "Baseline, 3 replicas", 3), {
		name: kafkaName, title: "Kafka", target: func(bool) *target.Target { return kafka.Target() }, mode: "kraft",
		options: kafkaOptions, port: "kafka", data: "data", jvm: true, protocol: kafkaProtocol(),
	}, {
		name: "rocketmq", title: "RocketMQ", target: func(bool) *target.Target { return rocketmq.Target() }, mode: "master-slave",
		options: rocketOptions, port: "broker", data: "store-0", jvm: true, protocol: rocketProtocol(),
	}, {
		name: "nats", title: "NATS", target: func(bool) *target.Target { return nats.Target() }, mode: "jetstream",
		options: natsOptions, port: "client", data: "data", protocol: natsProtocol(),
	}}
	return append(all, ours("master-slave"), ours("dledger"), ours("isr"))
}

// ours returns a mode of the reference broker, set as in `assay bench broker`. Its files are as
// long as those of Kafka and RocketMQ. Like Kafka, it has one checkpoint for each, and does not
// flush twice a second.
func ours(mode string) system {
	setting := func(fsync bool) bench.Setting {
		s, _ := bench.SettingOf(mode, map[bool]string{true: "sync", false: "async"}[fsync]) // every mode has both
		s.Options["segment.bytes"], s.Options["checkpoint.bytes"] = gibibyte, gibibyte
		s.Options["transaction.state.log.num.partitions"] = txnLogPartitions
		if !fsync && mode != "isr" {
			s.Options["flush.interval.ms"] = "60000"
		}
		return s
	}
	return system{
		name: mode, title: "`" + mode + "`", target: func(bool) *target.Target { return reference.Target() }, mode: mode,
		options: func(fsync bool) map[string]string { return setting(fsync).Options },
		port:    "kafka", data: "data", protocol: kafkaProtocol(),
		floor: floorName + map[int]string{2: "2", 3: "3"}[setting(false).Copies],
	}
}

// kafkaOptions are the same with and without fsync, which is a setting of the topic.
func kafkaOptions(bool) map[string]string {
	all := map[string]string{
		"num.network.threads": "3", "num.io.threads": "8", // Kafka's own defaults, which the target lowers
		"log.segment.delete.delay.ms": "200", "log.initial.task.delay.ms": "1000", // the files of a deleted topic go soon
	}
	for _, timeout := range []string{
		"broker.session.timeout.ms", "controller.quorum.fetch.timeout.ms", "replica.lag.time.max.ms", "replica.socket.timeout.ms",
		"request.timeout.ms", "controller.quorum.request.timeout.ms",
	} {
		all[timeout] = anHour
	}
	return all
}

// rocketOptions make a master wait for one slave. With fsync, only the master waits for its disk:
// RocketMQ has nothing stronger.
func rocketOptions(fsync bool) map[string]string {
	all := map[string]string{
		"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2", "flushDiskType": map[bool]string{true: "SYNC_FLUSH", false: "ASYNC_FLUSH"}[fsync],
		// RocketMQ's own defaults, which the target lowers.
		"mappedFileSizeCommitLog": gibibyte, "mappedFileSizeConsumeQueue": "6000000", "serverWorkerThreads": "8", "serverSelectorThreads": "3",
		"transferMsgByHeap": "true",
		// A pull gets as much as a fetch from Kafka.
		"maxTransferBytesOnMessageInMemory": "1048576", "maxTransferCountOnMessageInMemory": "1000",
	}
	for _, timeout := range []string{"waitTimeMillsInSendQueue", "osPageCacheBusyTimeOutMills", "syncFlushTimeout", "slaveTimeout", "haHousekeepingInterval"} {
		all[timeout] = anHour
	}
	return all
}

// natsOptions let a stream queue all that is in flight, and not refuse it.
func natsOptions(fsync bool) map[string]string {
	all := map[string]string{"jetstream.max_buffered_msgs": "100000"}
	if fsync {
		all["sync_interval"] = "always"
	}
	return all
}

// serverJVM replaces the flags that make a JVM start fast and stay small by those of Kafka's own
// scripts. So it has the optimizing compiler.
func serverJVM(args []string) []string {
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool {
		return slices.ContainsFunc([]string{"-Xmx", "-Xms", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel", "-XX:SharedArchiveFile"},
			func(prefix string) bool { return strings.HasPrefix(arg, prefix) })
	})
	return append([]string{"-Xmx1g", "-Xms1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"}, args...)
}

// floor returns the floor that acknowledges a request when so many nodes have it.
func floor(name, title string, copies int) system {
	return system{
		name: name, title: title, target: func(fsync bool) *target.Target { return floorTarget(fsync, copies) }, mode: floorName,
		port: floorName, data: "data",
		protocol: protocol{produce: func(c net.Conn, _ string, records int) (step, error) {
			return sending(bench.FloorClient(c, records, recordSize), records), nil
		}},
	}
}

// floorTarget describes the floor to the environment. Its first node leads.
func floorTarget(fsync bool, copies int) *target.Target {
	return &target.Target{Name: floorName, Modes: []target.Mode{{Name: floorName}}, New: func(_ target.Config, at target.Place) (*target.System, error) {
		all := target.NodeNames(nodes)
		return &target.System{
			Nodes: all, Ports: []target.Port{{Name: floorName, Number: 7000}},
			Open: func(context.Context, int, target.DialFunc) (harness.Client, error) {
				return nil, harness.ErrUnsupported
			},
			Process: func(n harness.NodeID) (target.Process, error) {
				node := bench.FloorNode{Listen: at.Addr(n, floorName), File: "data/log", Sync: fsync, Copies: copies}
				if n == all[0] {
					node.Followers = []string{at.Addr(all[1], floorName), at.Addr(all[2], floorName)}
				}
				return target.Process{Args: node.Args()}, nil
			},
		}, nil
	}}
}

// sending returns the step of a connection whose requests have so many records.
func sending(c bench.Conn, records int) step {
	return func() (int, error) { return records, c.Send() }
}
