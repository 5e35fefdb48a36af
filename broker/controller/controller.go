package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/internal/vfs"
)

// Config configures a controller. Everything must be set.
type Config struct {
	Consensus consensus.Options
	Defaults  Defaults
	// Session is how long a broker may be silent before it is fenced.
	Session time.Duration
	Balance bool // preferred leaders get their partitions back without an operator
	Cluster string
	Node    int32
	Members []Member // all controllers, including this one
	FS      vfs.FS   // for the controller alone
	Prefix  string   // of the names of FS on the node's disk, for errors
	Dial    func(ctx context.Context, to consensus.ID, addr string) (*peer.Conn, error)
	// Ask sends a request to another controller.
	Ask    func(ctx context.Context, to Member, req Request) (Response, error)
	Rand   *rand.Rand // used only by Open
	Logger *slog.Logger
}

// Member is a controller with its address.
type Member struct {
	Node int32
	Addr string // host:port
}

// Controller is one of the controllers of a cluster. They elect the active one. Open makes it, and
// Start runs it.
type Controller struct {
	cfg    Config
	server *consensus.Server

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex // guards what follows; held for in-memory work only
	log      *history   // nil until the log was read
	lead     consensus.Leadership
	waiting  []waiter
	sessions map[int32]time.Time // when each broker was heard of, by the active controller
	before   int32               // the node of the last active controller that this one knew, itself not counted
	changed  chan struct{}       // closed when something is committed, and when the leadership moves
}

// waiter waits until the log is committed up to a position.
type waiter struct {
	end  int64
	done chan *Refusal // has room for the one answer
}

// Open recovers a controller's disk. Errors match those of consensus.Open.
func Open(cfg Config) (*Controller, error) {
	if cfg.Consensus.SegmentBytes == 0 {
		cfg.Consensus.SegmentBytes = SegmentBytes
	}
	c := &Controller{cfg: cfg, sessions: make(map[int32]time.Time), changed: make(chan struct{})}
	var err error
	c.server, err = consensus.Open(consensus.Config{
		Options: cfg.Consensus, Node: cfg.Node, Scope: fmt.Sprintf("the controllers of cluster %q", cfg.Cluster), Owner: c,
		FS: cfg.FS, Dial: cfg.Dial, Rand: cfg.Rand, Logger: cfg.Logger, Alone: len(cfg.Members) == 1, Prefix: cfg.Prefix,
		Remedy: fmt.Sprintf("restore it, or, while the other controllers are up, move the files %s* to another place and start this node: it joins them again, and keeps its partitions", cfg.Prefix),
	})
	if err != nil {
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Start lets the controller take part.
func (c *Controller) Start() error {
	if c.self().Node == 0 {
		return fmt.Errorf("node %d is not in the list of controllers", c.cfg.Node)
	}
	err := c.server.Start()
	c.wg.Go(c.watch)
	c.wg.Go(c.joins)
	c.wg.Go(c.trims)
	c.wg.Go(c.replaces)
	if c.cfg.Balance {
		c.wg.Go(c.balances)
	}
	return err
}

// Close stops the controller. If it is active, it hands over to another one first.
func (c *Controller) Close() error {
	c.cancel()
	err := c.server.Close()
	c.wg.Wait()
	return err
}

// Server returns the server that keeps the log. Connections of other controllers and operators need
// it.
func (c *Controller) Server() *consensus.Server { return c.server }

// Cluster returns what this controller knows to be committed, and the position after it in the log.
func (c *Controller) Cluster() (*Cluster, int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.committed()
}

// Watch calls tell whenever the cluster has changed, until ctx ends; see LinkConfig.Changed. It is
// for a controller on a node of its own.
func (c *Controller) Watch(ctx context.Context, tell func(cluster *Cluster, end, epoch int64)) {
	for told := int64(-1); ; {
		c.mu.Lock()
		cluster, end := c.log.committed()
		changed := c.changed
		c.mu.Unlock()
		if end != told {
			told = end
			tell(cluster, end, 0)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Leadership says whether this controller is the active one.
func (c *Controller) Leadership() consensus.Leadership {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lead
}

// proposal is a command on its way into the log.
type proposal struct {
	cmd  Command
	data []byte
	done chan placed // has room for the one answer
}

// placed is the result of a proposal: it ends at a position of the log, or the log up to there
// refused it.
type placed struct {
	end int64
	why *Refusal
}

// Size implements consensus.Proposal.
func (p *proposal) Size() int { return len(p.data) }

// Refuse implements consensus.Proposal.
func (p *proposal) Refuse(reason error) { p.answer(placed{why: notActive(reason)}) }

// answer is called once.
func (p *proposal) answer(at placed) { p.done <- at }

func notActive(reason error) *Refusal { return refuse(kerr.NotController, "%v", reason) }

// Do carries out a command. It returns when the command is committed, with the position after it in
// the log. The refusal REQUEST_TIMED_OUT means that the command may have been carried out, or may
// still be.
func (c *Controller) Do(ctx context.Context, cmd Command) (end int64, why *Refusal) {
	if cmd.Register != nil {
		r := *cmd.Register
		r.By = c.server.ID().Disk
		cmd.Register = &r
	}
	data, err := json.Marshal(cmd)
	if err != nil {
		return 0, refuse(kerr.InvalidRequest, "%v", err)
	}
	p := &proposal{cmd: cmd, data: data, done: make(chan placed, 1)}
	if err := c.server.Propose(p); err != nil {
		return 0, notActive(err)
	}
	unknown := refuse(kerr.RequestTimedOut, "it is unknown whether the controllers agree on it")
	select {
	case at := <-p.done:
		if at.end > 0 && c.await(ctx, at.end) != nil { // what refused it has to be committed, too
			return 0, unknown
		}
		return at.end, at.why
	case <-ctx.Done():
		return 0, unknown
	}
}

// doAll carries out the controller's own commands, each within a session. It stops at a refusal
// that is not harmless: another controller may be active, and the caller's next check will know.
func (c *Controller) doAll(commands []Command, harmless ...*kerr.Error) {
	for _, cmd := range commands {
		ctx, cancel := context.WithTimeout(c.ctx, c.cfg.Session)
		_, why := c.Do(ctx, cmd)
		cancel()
		if why != nil && !slices.ContainsFunc(harmless, func(e *kerr.Error) bool { return e.Code == why.Code }) {
			return
		}
	}
}

// await waits until the log is committed up to a position, under this controller's lead.
func (c *Controller) await(ctx context.Context, end int64) *Refusal {
	w := waiter{end: end, done: make(chan *Refusal, 1)}
	c.mu.Lock()
	if _, at := c.log.committed(); at >= end {
		c.mu.Unlock()
		return nil
	}
	if c.lead.Term == 0 {
		c.mu.Unlock()
		return notActive(consensus.ErrNotLeader)
	}
	c.waiting = append(c.waiting, w)
	c.mu.Unlock()
	select {
	case why := <-w.done:
		return why
	case <-ctx.Done():
		return refuse(kerr.RequestTimedOut, "%v", ctx.Err())
	}
}

// finish answers the waiters up to a position. The caller holds mu.
func (c *Controller) finish(position int64, why *Refusal) {
	c.waiting = slices.DeleteFunc(c.waiting, func(w waiter) bool {
		if w.end > position {
			return false
		}
		w.done <- why
		return true
	})
}

// tell wakes the goroutines that wait for a change. The caller holds mu.
func (c *Controller) tell() {
	close(c.changed)
	c.changed = make(chan struct{})
}

var errDamaged = errors.New("the log of the controllers has a command that cannot follow the others")
