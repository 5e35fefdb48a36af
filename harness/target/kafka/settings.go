package kafka

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/saved"
)

// readSettings is target.Target.ReadSettings, for a server.properties. A producer's file may come
// with it. Defaults are those of https://kafka.apache.org/documentation/#brokerconfigs.
func readSettings(files []target.UserFile, version string) (*target.Settings, error) {
	const replicasKey, flushKey = "default.replication.factor", "log.flush.interval.messages"
	decisive := []string{replicasKey, optInSync, optUnclean, flushKey, optAcks}
	file := saved.ReadSettings(files)
	if !file.Has(append(decisive, "broker.id", "node.id", "process.roles", "log.dirs", "log.dir", "listeners", "zookeeper.connect", "num.partitions")...) {
		return nil, target.ErrOtherSystem
	}
	file.Agree(decisive...)
	replicas, inSync := file.Number(replicasKey, 1), file.Number(optInSync, 1)
	s := &target.Settings{Notes: file.Misspelt(decisive...), Config: target.Config{Nodes: int(min(replicas, 1<<15)), Options: map[string]string{}}}
	note := func(format string, args ...any) { s.Notes = append(s.Notes, fmt.Sprintf(format, args...)) }
	if !file.Has(replicasKey) {
		// Whoever asks for two replicas in sync creates topics with more than Kafka's default of one.
		if inSync > 1 {
			s.Nodes = int(min(max(inSync, file.Number("offsets.topic.replication.factor", 1), 3), 1<<15))
		}
		note("%s is not set, so topics that name none have one replica; assumed here: %d (--nodes)", replicasKey, s.Nodes)
	}
	if inSync > int64(s.Nodes) {
		note("%s=%d is more than the %d replicas; it counts as %[3]d", optInSync, inSync, s.Nodes)
		inSync = int64(s.Nodes)
	}
	s.Options[optInSync] = strconv.FormatInt(inSync, 10)
	if file.Word(optUnclean, "false", "true") == "true" {
		s.Options[optUnclean] = "true"
	}
	if file.Has(flushKey) {
		s.Options[optFlush] = strconv.FormatInt(file.Number(flushKey, 1), 10)
	}
	if file.Has("log.flush.interval.ms") && s.Options[optFlush] != "1" {
		note("log.flush.interval.ms may shorten the time that a power loss takes, but no acknowledgement waits for it")
	}
	if acks := file.Word(optAcks, "all", "-1", "1", "0"); acks == "1" || acks == "0" {
		s.Options[optAcks] = acks
	} else if !file.Has(optAcks) {
		note("producers are assumed to ask for acks=all; add their file, or --set acks=1")
	}
	if strings.TrimSpace(file.Text("process.roles")) == "broker" {
		s.Options[optControllers] = "1"
	}
	if file.Has("zookeeper.connect") && version == "" {
		s.Options[target.OptVersion] = "3.9.1"
		note("with ZooKeeper, it is older than 4.0; the commands run 3.9.1 with KRaft, which replicates alike")
	} else if version == "" {
		note("the version is assumed to be %s (--target kafka@VERSION)", newest)
	}
	note("a topic may have settings of its own")
	return s, file.Err()
}
