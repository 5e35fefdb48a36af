package targetfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/operator"
	"github.com/assay-project/assay/internal/nodes/ownadmin"
)

// leaderAppointer is an admin client that chooses the leader itself.
type leaderAppointer interface{ Appointed() harness.NodeID }

// attachOperator lets package operator manage the brokers. base is the protocol's own system.
func (c *cluster) attachOperator(base *target.System) error {
	joins := c.Broker.Format.isByRole || c.Broker.uses("join")
	config := operator.Config{
		Brokers: c.brokers, Place: c.place, Probe: c.probe, StartTime: c.system.StartTime,
		InOrder: joins || c.Broker.uses("bootstrap"), Joins: joins, HasRejoin: c.Broker.Rejoin.isGiven(),
		Observers: c.system.Observers,
	}
	config.Copies, config.Flushed = c.requiredCopies(c.config)
	config.Cached = strings.HasSuffix(c.config.Options[optGuarantee], storageCached)
	config.Groups, _ = base.Operator.(harness.Groups)
	if client, ok := base.Operator.(ownadmin.Client); ok {
		config.Calls = client.Bind(c.describe)
	}
	if appointer, ok := base.Operator.(leaderAppointer); ok {
		config.Appointed = appointer.Appointed
	}
	if err := c.checkFailover(&config); err != nil {
		return err
	}
	c.operator = operator.New(config)

	s, parts := c.system, adminParts(append(c.operator.Parts(), base.Operator))
	if len(c.exits) > 0 && len(s.Nodes) > 1 { // a single node is never isolated or deposed
		parts = append(parts, c.exits)
	}
	s.Operator = parts
	if config.Groups != nil {
		s.Operator = groupedAdminParts{c.operator.ReportedGroups(), parts}
	}
	s.AwaitTurn, s.Started = c.operator.AwaitTurn, c.operator.Started
	s.Close = func() error {
		c.operator.Close()
		return errors.Join(base.Close(), c.hostCopies.remove())
	}
	if config.Calls.Promote != nil { // a promotion stops and starts nodes, for which a run has to wait
		s.StartTime = cmp.Or(s.StartTime, customReadyTimeout)
	}
	if config.InOrder {
		s.FormTime = 0 // a retry would ignore the start order
	}
	return nil
}

// checkFailover returns an error if the file and the client disagree on whether failovers are manual.
func (c *cluster) checkFailover(config *operator.Config) error {
	ackLevel, _, _ := strings.Cut(c.config.Options[optGuarantee], "-")
	switch isManual := config.Calls.Promote != nil; {
	case !isManual && config.HasRejoin:
		return c.Broker.Rejoin.program.errorf("rejoin would never run, because the protocol's catalog has no WithPromote")
	case isManual && (ackLevel == ackMajority || ackLevel == ackAsync):
		return c.Guarantee.errorf("%s implies elections, but the protocol's catalog has WithPromote: use leader or a count, as in 2-flushed", ackLevel)
	case isManual && slices.Contains(config.Observers, c.brokers[0]):
		return fmt.Errorf("%s is the first leader, so it cannot be an observer", c.brokers[0])
	}
	return nil
}

// adminParts has the values that provide a cluster's admin capabilities. It implements harness.Composed.
type adminParts []any

func (a adminParts) Parts() []any { return a }

type groups = harness.Groups // a field named Groups would hide the method

type groupedAdminParts struct {
	groups
	adminParts
}

// plan decides how a node starts now.
func (c *cluster) plan(id harness.NodeID) (operator.Start, error) {
	if _, isAuxiliary := c.Auxiliary[string(id)]; isAuxiliary {
		return operator.Start{Leader: c.operator.Leader(), Empty: c.place.IsEmpty == nil || c.place.IsEmpty(id)}, nil
	}
	return c.operator.Plan(id)
}

// describe returns what a user's client can learn about a broker.
func (c *cluster) describe(name string) ownadmin.Node {
	id := harness.NodeID(name)
	described := c.describeAlone(id)
	for _, peer := range c.brokers {
		if peer != id {
			described.Peers = append(described.Peers, c.describeAlone(peer))
		}
	}
	return described
}

func (c *cluster) describeAlone(id harness.NodeID) ownadmin.Node {
	addr := c.place.Addr(id, portClient)
	host, _, _ := net.SplitHostPort(addr)
	render := func() (map[string][]byte, error) {
		n := c.node(id)
		r := c.newRenderer(id, operator.Start{Leader: c.operator.Leader()}, cmp.Or(c.place.DataDir, n.dataDir()), cmp.Or(c.place.ConfigDir, configDir))
		files := r.files(n.Files, ".")
		return files, r.err
	}
	return ownadmin.Node{
		Name: string(id), Host: host, Addr: addr, Ports: c.portNumbers(id), Options: maps.Clone(c.config.Options), Secret: c.secret,
		Observer:  slices.Contains(c.system.Observers, id),
		ConfigDir: func() (string, error) { return c.hostCopies.dir(string(id), render) },
	}
}
