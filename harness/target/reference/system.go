package reference

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/harness/target/internal/requestfaults"
	"github.com/assay-project/assay/histories"
)

// Ports of a node.
const (
	portKafka = "kafka"
	portPeer  = "peer"
)

// Paths inside a node's container.
const (
	containerProgram = "/assay"
	containerConfig  = "/etc/assay/node.yaml"
	containerData    = "/data"
)

// isSegmentFile reports whether a file is a log segment.
func isSegmentFile(file string) bool { return strings.HasSuffix(file, ".seg") }

// system is one cluster of the reference broker.
type system struct {
	spec      Spec
	settings  Settings
	place     target.Place
	admin     *Admin
	operator  harness.Groups // the mode's admin client
	producers kafkaclient.Producers
}

// newSystem implements target.Target.New. It describes a cluster, but starts no node.
func newSystem(c target.Config, place target.Place) (*target.System, error) {
	spec := specFromEffective(c)
	settings, err := spec.Settings()
	if err != nil {
		return nil, err
	}
	s := &system{spec: spec, settings: settings, place: place}
	s.admin = &Admin{
		Members:    s.members,
		Dial:       place.Dial,
		Far:        place.Far,
		Topics:     &kafkaclient.Topics{},
		Epochs:     &Epochs{},
		Recovering: make(chan struct{}, 1),
	}
	// These overrides equal the defaults. They exist so that the configure fault can detect lost
	// topic settings.
	s.admin.Topics.Configs = map[string]string{"delete.retention.ms": "86400000", "min.compaction.lag.ms": "0"}
	if policy := c.Options[optCleanupPolicy]; policy == policyCompact {
		s.admin.Topics.Configs[optCleanupPolicy] = policy
	}
	s.operator = settings.mode.newOperator(&topicAdmin{admin: s.admin, settings: settings})
	return requestfaults.Install(c, place, &target.System{
		Nodes:    target.NodeNames(c.Nodes + settings.controllers),
		Ports:    []target.Port{{Name: portKafka, Number: 9092}, {Name: portPeer, Number: 9093}},
		Open:     s.openClient,
		Ready:    s.checkReady,
		Operator: s.operator,
		Sim: &target.SimNode{
			Start: s.startSim, Log: isSegmentFile, WaitsForRoom: waitsForFreeSpace, Flushes: true, WallClock: true,
			Messages: interceptableKinds(&settings.mode, settings.Groups()), Split: splitterFactory(settings.mode.hasController),
		},
		Process:       s.processSpec,
		Container:     s.containerSpec,
		RecordsEvents: true,
	}), nil
}

// members returns the nodes with their current addresses.
func (s *system) members() []replication.Member { return s.settings.members(s.place.Addr) }

// nodeConfig returns the configuration of one node, without a data directory.
func (s *system) nodeConfig(n harness.NodeID) (node.Config, error) {
	for _, c := range s.spec.nodeConfigs(s.members()) {
		if NodeName(c.ID) == n {
			return c, nil
		}
	}
	return node.Config{}, fmt.Errorf("unknown node %q", n)
}

// openClient returns a new Kafka client for a process, which is a logical client, as in Jepsen.
func (s *system) openClient(_ context.Context, process int, dial target.DialFunc) (harness.Client, error) {
	var seeds []string
	for _, m := range s.members() {
		if !m.Controller {
			seeds = append(seeds, m.Kafka)
		}
	}
	c, err := kafkaclient.New(kafkaclient.Config{
		Dial: dial, Seeds: seeds, Topics: s.admin.Topics, Producers: &s.producers,
		Options: s.settings.Client, Dialect: kafkaclient.Reference(),
	})
	if err != nil {
		return nil, fmt.Errorf("client of process %d: %w", process, err)
	}
	return c, nil
}

// checkReady returns nil if every node is a serving leader or a follower that has caught up.
// Otherwise the error lists the nodes that are not ready.
func (s *system) checkReady(ctx context.Context) error {
	var waiting []string
	for group, members := range s.operator.Groups() {
		states, err := harness.States(ctx, s.operator, group, members)
		if err != nil {
			return err
		}
		for _, state := range states {
			if !state.Serving && !state.CaughtUp {
				waiting = append(waiting, fmt.Sprintf("%s is %q %s", state.Node, state.Role, state.Detail))
			}
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	return errors.New(strings.Join(waiting, "; "))
}

// waitsForFreeSpace reports whether a node that exited with this failure should instead have waited
// for free disk space. Only a failed log reset may make a full disk fatal.
func waitsForFreeSpace(failure string) bool { return !strings.Contains(failure, commitlog.Anew) }

// simNode is a node within a simulation.
type simNode struct{ *node.Node }

// Failure describes why the node exited, for target.Node.
func (n simNode) Failure() string { return "its disk has failed: " + n.State().Failed }

// Cause classifies the node's exit as corruption or a disk error, for target.Causer. A running node
// exits only when it marks its disk as failed.
func (n simNode) Cause() histories.Cause {
	if isCorruption(n.State().Err) {
		return histories.CauseCorrupt
	}
	return histories.CauseDisk
}

// isCorruption reports whether an error means that a log cannot be decoded or applied.
func isCorruption(err error) bool {
	return errors.Is(err, commitlog.ErrCorrupt) || errors.Is(err, partitions.ErrPayload)
}

// startError wraps the error that prevented a node from starting.
type startError struct{ error }

func (e startError) Unwrap() error { return e.error }

// Cause classifies the startup failure, for target.Causer.
func (e startError) Cause() histories.Cause {
	switch {
	case isCorruption(e):
		return histories.CauseCorrupt
	case node.IsDiskError(e):
		return histories.CauseDisk
	}
	return histories.CauseOther
}

func (s *system) startSim(ctx context.Context, w target.World) (target.Node, error) {
	cfg, err := s.nodeConfig(w.Node)
	if err != nil {
		return nil, err
	}
	n, err := node.New(cfg, node.Env{
		FS: w.FS, Listen: w.Listen, Dial: w.Dial, Rand: w.Rand, Logger: w.Logger, Events: newEventSink(w.Events, true), Clock: w.Now,
	})
	if err == nil {
		err = n.Start(ctx)
	}
	if err != nil {
		return nil, startError{err}
	}
	return simNode{n}, nil
}

func (s *system) processSpec(n harness.NodeID) (target.Process, error) {
	const file, data = "node.yaml", "data"
	b, err := s.configFile(n, data)
	return target.Process{
		Args: []string{"node", "--config", file}, Env: mutantEnv(), Files: map[string][]byte{file: b}, Log: isSegmentFile,
	}, err
}

// mutantEnv passes on the variable that selects a deliberate bug in a binary from ci/mutants. Nodes
// inherit none of assay's variables, and other binaries ignore this one.
func mutantEnv() []string {
	const name = "ASSAY_MUTANT"
	if id := os.Getenv(name); id != "" {
		return []string{name + "=" + id}
	}
	return nil
}

func (s *system) containerSpec(n harness.NodeID) (target.Container, error) {
	b, err := s.configFile(n, containerData)
	return target.Container{
		Command: []string{containerProgram, "node", "--config", containerConfig},
		Files:   map[string][]byte{containerConfig: b}, Data: containerData, Log: isSegmentFile, Env: mutantEnv(),
	}, err
}

// configFile returns the contents of a node's configuration file.
func (s *system) configFile(n harness.NodeID, dataDir string) ([]byte, error) {
	cfg, err := s.nodeConfig(n)
	if err != nil {
		return nil, err
	}
	cfg.Data = dataDir
	b, err := yaml.Marshal(cfg)
	if err != nil {
		return nil, fmt.Errorf("the configuration of %s: %w", n, err)
	}
	return b, nil
}
