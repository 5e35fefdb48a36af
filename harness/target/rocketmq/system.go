package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// Names of ports, and of the one group of brokers.
const (
	portBroker     = "broker"
	portHA         = "ha"
	portDLedger    = "dledger"
	portNameServer = "namesrv"
	portController = "controller"
	groupName      = "g0"
)

// warmTopic gets the messages that are sent before the load.
const warmTopic = "warm"

// startTime is how long a JVM may take to start on a busy machine.
const startTime = 150 * time.Second

// system is a cluster that assay starts: one group of brokers, and name servers. In mode
// controller, each name server has a controller in it.
type system struct {
	*cluster
	config      target.Config
	at          target.Place
	nameServers []harness.NodeID

	assigned    roles                        // guarded by cluster.mu
	firstOfTerm atomic.Pointer[dledgerEntry] // of the last term that dledgerTerm found
}

// roles is what the operator has written into the brokers' files.
type roles struct {
	master harness.NodeID // in mode master-slave
	epoch  int64
	since  int64                    // when the epoch began, ms since 1970
	stores map[harness.NodeID]int64 // the epoch in which a broker last got an empty store
}

// store returns the name of a broker's data directory.
func (r roles) store(n harness.NodeID) string { return "store-" + strconv.FormatInt(r.stores[n], 10) }

func newSystem(c target.Config, at target.Place) (*target.System, error) {
	if err := checkPassed(c); err != nil {
		return nil, err
	}
	brokers := target.NodeNames(c.Nodes)
	s := &system{config: c, at: at, nameServers: []harness.NodeID{"s1"}, assigned: roles{master: brokers[0]}}
	s.cluster = newCluster(dialer{dial: at.Dial}, c.Mode, [][]harness.NodeID{brokers}, s.firstPort)
	s.names = []string{groupName}
	described := &target.System{
		Ports: []target.Port{{Name: portBroker, Number: 10911}, {Name: portHA, Number: 10912}, {Name: portDLedger, Number: 40911}},
		Open:  s.client, Ready: s.ready, Operator: s, Process: s.process, Container: s.container,
		StartTime: startTime, FileParts: s.fileParts, Upgrades: &target.Upgrades{Version: s.reportedVersion},
		Isolated: true, // a name server connects to the first address of its machine
	}
	switch c.Mode {
	case modeController:
		s.nameServers = nil
		for i := range count(c.Options, optControllers) {
			s.nameServers = append(s.nameServers, harness.NodeID("c"+strconv.Itoa(i+1)))
		}
		s.controllers = s.nameServers
		s.controllerAddress = func(n harness.NodeID) string { return at.Addr(n, portController) }
		described.Operator = controlled{s}
	case modeDLedger:
		s.termOf = s.dledgerTerm
	default:
		s.termOf = s.assignedTerm
		if at.Restart != nil {
			described.Operator = promoter{s, make(chan struct{}, 1)}
		}
	}
	described.Nodes = slices.Concat(brokers, s.nameServers)
	for _, n := range s.nameServers {
		ports := []target.Port{{Name: portNameServer, Number: 9876}, {Name: portController, Number: 9878}}
		described.Helpers = append(described.Helpers, target.Helper{Node: n, Ports: ports})
	}
	return described, nil
}

// firstPort returns the address at which a node takes requests.
func (s *system) firstPort(n harness.NodeID) string {
	if slices.Contains(s.nameServers, n) {
		return s.at.Addr(n, portNameServer)
	}
	return s.at.Addr(n, portBroker)
}

func (s *system) roles() roles {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.assigned
}

// assign names the master and the brokers with empty stores, for their next starts.
func (s *system) assign(master harness.NodeID, emptied []harness.NodeID) (epoch int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := roles{master: master, epoch: s.assigned.epoch + 1, since: time.Now().UnixMilli(), stores: make(map[harness.NodeID]int64)}
	maps.Copy(next.stores, s.assigned.stores)
	for _, n := range emptied {
		next.stores[n] = next.epoch
	}
	s.assigned = next
	return next.epoch
}

// update changes a property of a running broker, until its next start.
func (s *system) update(ctx context.Context, n harness.NodeID, key, value string) error {
	_, err := s.call(ctx, s.address(n), command{Code: reqUpdateConfig, Body: []byte(key + "=" + value + "\n")})
	return err
}

// ready returns why the load cannot begin. Before the slaves have connected, a master would have
// the only copy of all that it acknowledges. So a message must have reached every broker.
func (s *system) ready(ctx context.Context) error {
	brokers := s.askAll(ctx, 0, false)
	for _, b := range brokers {
		if b.err != nil {
			return fmt.Errorf("%s: %w", b.node, b.err)
		}
		if err := checkTaken(s.config, b.config); err != nil {
			return fmt.Errorf("%s: %w", b.node, err)
		}
	}
	i := slices.IndexFunc(brokers, broker.leads)
	if i < 0 {
		return errors.New("no broker reports being the master")
	}
	if err := s.warm(ctx, brokers[i], brokers); err != nil {
		return err
	}
	for _, b := range brokers {
		if !b.leads() {
			if err := s.follows(ctx, 0, s.ask(ctx, b.node)); err != nil {
				return fmt.Errorf("%s: %w", b.node, err)
			}
		}
	}
	if s.mode == modeController {
		return controlled{s}.allInSync(ctx)
	}
	return nil
}

// warm sends the first messages, unless the master has some. That also loads the broker's classes,
// which takes seconds.
func (s *system) warm(ctx context.Context, master broker, brokers []broker) error {
	ctx, cancel := context.WithTimeout(ctx, 4*adminTimeout)
	defer cancel()
	topic := harness.Topic{Name: warmTopic, Partitions: 1}
	c := s.newClient(s.dial)
	defer c.Close()
	poll := histories.Op{F: histories.Poll, Node: string(master.node)}
	if err := c.do(ctx, s.queueIn(topic, 0), &poll); err == nil && len(poll.Msgs) > 0 {
		return nil
	}
	// A slave learns its master's address when it registers with the name server, which may have
	// started too late. Any change of this property makes a broker register now, and not in 10 s.
	for _, b := range slices.Concat([]broker{master}, brokers) {
		if err := s.update(ctx, b.node, "brokerPermission", b.config["brokerPermission"]); err != nil {
			return fmt.Errorf("%s: %w", b.node, err)
		}
	}
	if err := s.create(ctx, master.node, topic); err != nil {
		return err
	}
	send := histories.Op{F: histories.Send, Node: string(master.node), Msgs: make([]histories.Message, 2)}
	if err := c.do(ctx, s.queueIn(topic, 0), &send); err != nil {
		return fmt.Errorf("the first send to %s: %w", master.node, err)
	}
	return nil
}
