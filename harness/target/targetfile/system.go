package targetfile

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/operator"
	"github.com/assay-project/assay/histories"
)

// configDir holds the rendered files in a container.
const configDir = "/etc/assay"

// customReadyTimeout is how long listening nodes may take to serve a user's own client.
const customReadyTimeout = 30 * time.Second

// cluster is one cluster created from a target file.
type cluster struct {
	*definition
	config target.Config
	place  target.Place
	system *target.System
	// brokers are the nodes that are not auxiliary.
	brokers    []harness.NodeID
	secret     string
	operator   *operator.Operator
	hostCopies hostCopies
	// listeningSince is when every node first passed the file's readiness check.
	listeningSince time.Time
	// hasSilentBackups means that the cluster became ready although some brokers did not listen.
	hasSilentBackups atomic.Bool
}

// newSystem describes a cluster whose nodes run as processes or containers, depending on what the
// file provides. It implements target.Target.New.
func (d *definition) newSystem(config target.Config, place target.Place) (*target.System, error) {
	c, err := d.newCluster(config, place)
	if err != nil {
		return nil, err
	}
	canUseImages, canUseCommands := true, d.Version.text == "" || d.Fetch.text != ""
	for _, id := range c.system.Nodes {
		n := c.node(id)
		canUseImages = canUseImages && n.Image.text != ""
		canUseCommands = canUseCommands && n.Command.isGiven() // process reports a missing program
	}
	if canUseImages {
		c.system.Container = c.container
	}
	if canUseCommands || !canUseImages {
		c.system.Process = c.process
	}
	if d.Version.text != "" {
		c.system.Upgrades = &target.Upgrades{}
	}
	return c.system, nil
}

func (d *definition) newCluster(config target.Config, place target.Place) (*cluster, error) {
	clients, err := d.clientConfig(config)
	if err != nil {
		return nil, err
	}
	clients.SingleConsumer = config.SingleConsumer
	// Restart stays nil, because the built-in admin client cannot reconfigure these nodes.
	base, err := d.protocol.Target.System(clients, target.Place{Dial: place.Dial, Addr: func(n harness.NodeID, port string) string {
		return place.Addr(n, d.portName(port))
	}})
	if err != nil {
		return nil, err
	}
	c := &cluster{definition: d, config: config, place: place, brokers: base.Nodes[:config.Nodes], secret: rand.Text()}
	s := &target.System{
		Nodes: slices.Clone(c.brokers), Open: base.Open, Requests: base.Requests, Observers: d.observers(config),
		StartTime: cmp.Or(d.startTimeout, base.StartTime),
		Isolated:  true, // the server may listen on any address
		IsBackup:  c.isBackup,
		Ready:     func(ctx context.Context) error { return c.ready(ctx, base) },
	}
	if d.startTimeout == 0 && len(d.Auxiliary) == 0 { // a retry would ignore the timeout and the start order
		s.FormTime = base.FormTime
	}
	for i, p := range base.Ports {
		base.Ports[i].Name = d.portName(p.Name)
	}
	if s.Ports, err = d.Broker.ports(base.Ports); err != nil {
		return nil, err
	}
	for _, name := range sortedKeys(d.Auxiliary) {
		helper := target.Helper{Node: harness.NodeID(name)}
		helper.Ready = func(ctx context.Context) error { return c.probe(ctx, helper.Node) }
		if helper.Ports, err = c.node(helper.Node).ports(nil); err != nil {
			return nil, err
		}
		s.Nodes, s.Helpers = append(s.Nodes, helper.Node), append(s.Helpers, helper)
	}
	s.DataNodes = c.brokers
	if strings.HasPrefix(config.Options[optGuarantee], ackAuxiliary) {
		s.DataNodes = s.Nodes[len(c.brokers):]
	}
	c.system = s
	return c, c.attachOperator(base)
}

// portName translates a port name of the built-in target to the name that target files use.
func (d *definition) portName(name string) string {
	if name == d.protocol.Port {
		return portClient
	}
	return name
}

func (d *definition) node(id harness.NodeID) *node {
	if n, ok := d.Auxiliary[string(id)]; ok {
		return &n
	}
	return &d.Broker
}

// verify renders the templates of every node for every kind of start, with placeholder addresses.
func (d *definition) verify() (err error) {
	config := target.Config{Mode: d.mode.Name, Nodes: cmp.Or(d.size, 3)}
	if config.Options, err = d.configure(config); err != nil {
		pos := d.Nodes
		for _, name := range d.protocol.Options {
			pos = cmp.Or(d.Options[name], pos)
		}
		return pos.errorf("%w", err)
	}
	c, err := d.newCluster(config, target.Place{Addr: func(n harness.NodeID, _ string) string { return string(n) + ":1" }})
	if err != nil {
		return err
	}
	first := c.brokers[0]
	for _, id := range c.system.Nodes {
		for _, start := range []operator.Start{{Empty: true, Bootstrap: true}, {Empty: true, Join: first}, {Rejoin: true}} {
			start.Leader = first
			if err == nil {
				_, err = c.renderContainer(id, start)
			}
		}
	}
	return cmp.Or(err, c.system.Close())
}

// findProgram finds the executable of a command. Relative paths start at the file's directory.
func (c *cluster) findProgram(id harness.NodeID, cmd command) (string, error) {
	name := cmd.program.text
	switch {
	case name == "":
		return "", c.node(id).Image.errorf("%s has only an image: give every node a command, or every node an image", id)
	case c.Fetch.text != "" && name == c.Broker.Command.program.text:
		return c.config.ForNode(id).Program, nil
	case strings.Contains(name, "/") && !filepath.IsAbs(name):
		name = filepath.Join(filepath.Dir(c.path), name)
	}
	found, err := exec.LookPath(name)
	if err != nil {
		return "", cmd.program.errorf("%w", err)
	}
	return found, nil
}

// preparations returns the commands that precede a start. At most one of them is given.
func (n *node) preparations(start operator.Start) (format, rejoin command) {
	switch {
	case start.Bootstrap:
		return n.Format.bootstrap, command{}
	case start.Empty:
		return n.Format.join, command{}
	case start.Rejoin:
		return command{}, n.Rejoin
	}
	return command{}, command{}
}

// process renders the commands, environment and files that start a node as a process now.
func (c *cluster) process(id harness.NodeID) (p target.Process, err error) {
	start, err := c.plan(id)
	if err != nil {
		return p, err
	}
	n := c.node(id)
	r := c.newRenderer(id, start, c.place.DataDir, c.place.ConfigDir)
	p.Args, p.Env, p.Config = r.args(n.Command), r.env(n.Env), r.files(n.Files, ".")
	p.User, p.StopSignal, p.Writable = n.User.text, n.StopSignal.text, r.writable(n.Writable)
	p.Program, err = c.findProgram(id, n.Command)
	commandLine := func(cmd command) []string {
		if !cmd.isGiven() {
			return nil
		}
		program, findErr := c.findProgram(id, cmd)
		err = cmp.Or(err, findErr)
		return slices.Insert(r.args(cmd), 0, program)
	}
	format, rejoin := n.preparations(start)
	if p.Format, p.Prepare = commandLine(format), commandLine(rejoin); p.Format != nil || p.Prepare != nil {
		// target.Process has one program for all its commands, so they go through env(1).
		p.Program, p.Args = "/usr/bin/env", slices.Insert(p.Args, 0, p.Program)
	}
	if err = cmp.Or(err, r.err, n.checkFilesAreNamed()); err != nil {
		return p, fmt.Errorf("%s: %w", c.path, err)
	}
	return p, nil
}

// container describes how a node starts in a container now.
func (c *cluster) container(id harness.NodeID) (target.Container, error) {
	start, err := c.plan(id)
	if err != nil {
		return target.Container{}, err
	}
	return c.renderContainer(id, start)
}

func (c *cluster) renderContainer(id harness.NodeID, start operator.Start) (target.Container, error) {
	n := c.node(id)
	r := c.newRenderer(id, start, n.dataDir(), configDir)
	format, rejoin := n.preparations(start)
	container := target.Container{
		Image: r.render(n.Image), Command: r.command(n.Command), Format: r.command(format), Prepare: r.command(rejoin),
		Env: r.env(n.Env), Files: r.files(n.Files, configDir), Data: n.dataDir(), User: n.User.text, StopSignal: n.StopSignal.text,
	}
	r.writable(n.Writable) // only validated: a container has its own file system
	return container, r.err
}

// ready runs the file's readiness checks, the user's Setup, and then the protocol's own check.
func (c *cluster) ready(ctx context.Context, base *target.System) error {
	hasSilentBackups := false
	for _, id := range c.system.Nodes {
		switch err := c.probe(ctx, id); {
		case err == nil:
		case c.mayHaveSilentBackups() && c.hasListeningPeer(ctx, id):
			hasSilentBackups = true
		default:
			return fmt.Errorf("%s: %w", id, err)
		}
	}
	c.hasSilentBackups.Store(hasSilentBackups)
	if c.listeningSince.IsZero() {
		c.listeningSince = time.Now()
	}
	err := c.operator.SetUp(ctx)
	if err == nil && base.Ready != nil {
		err = base.Ready(ctx)
	}
	if err == nil {
		c.operator.Formed()
	}
	timeout := max(customReadyTimeout, c.startTimeout)
	if err != nil && c.protocol.Custom && time.Since(c.listeningSince) > timeout {
		return fmt.Errorf("%w within %v of listening (ready.timeout allows more): %w", target.ErrNeverReady, timeout, err)
	}
	return err
}

// mayHaveSilentBackups reports whether a broker may run without listening, once its time to start is
// over. The backup of a queue broker does, unless the file names a port that every node opens.
func (c *cluster) mayHaveSilentBackups() bool {
	isOwnQueue := c.protocol.Custom && slices.Contains(c.protocol.Target.Functions, histories.Dequeue)
	return isOwnQueue && c.Broker.Ready.Port.text == "" && c.Broker.Ready.HTTP.text == ""
}

// hasListeningPeer reports whether a node is a broker, and another broker accepts connections.
func (c *cluster) hasListeningPeer(ctx context.Context, id harness.NodeID) bool {
	return slices.Contains(c.brokers, id) && slices.ContainsFunc(c.brokers, func(peer harness.NodeID) bool {
		return peer != id && c.probe(ctx, peer) == nil
	})
}

// isBackup implements target.System.IsBackup.
func (c *cluster) isBackup(ctx context.Context, id harness.NodeID) bool {
	return c.hasSilentBackups.Load() && c.hasListeningPeer(ctx, id)
}

func (c *cluster) probe(ctx context.Context, id harness.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	address, resource := c.place.Addr(id, c.system.PortsOf(id)[0].Name), c.node(id).Ready.HTTP.text
	if resource == "" {
		conn, err := c.place.Dial(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+resource, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DialContext: c.place.Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("GET %s: %s", resource, resp.Status)
	}
	return nil
}
