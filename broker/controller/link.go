package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// LinkConfig configures a Link. Everything must be set.
type LinkConfig struct {
	Broker  int32
	Process uuid.UUID // drawn by each process
	Disk    string
	Clean   bool // see Registration
	// Session is the same as the controllers'.
	Session     time.Duration
	Controllers []Member // the configured ones; the link learns of others
	// At is where this broker is, for the others.
	At     peer.Contact
	Ask    func(ctx context.Context, to Member, req Request) (Response, error)
	Logger *slog.Logger
	// Changed is called whenever the cluster has changed. end is the position after the change in
	// the controllers' log, and epoch is this broker's epoch. It must not block for long, and must
	// not call the Link.
	Changed func(c *Cluster, end, epoch int64)
}

// Link connects a broker to the controllers. It registers the broker, sends heartbeats, and
// receives the decisions. Without an active controller, the broker keeps what it knows. NewLink
// makes it.
type Link struct {
	cfg LinkConfig

	mu     sync.Mutex // guards what follows; held for in-memory work only
	known  []Member   // controllers
	active int        // index of the one that is asked first
	sent   time.Time  // when the last answered heartbeat was sent
}

// NewLink returns a link. It does nothing before Run.
func NewLink(cfg LinkConfig) *Link { return &Link{cfg: cfg, known: slices.Clone(cfg.Controllers)} }

// Active returns the active controller that answered this broker last.
func (l *Link) Active() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known[l.active].Node
}

// Heard reports whether the controllers have heard of this broker within the last session.
// Otherwise others may lead its partitions, without its knowledge.
func (l *Link) Heard() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.sent) < l.cfg.Session
}

// again is how long a broker waits before it asks the next controller.
const again = 50 * time.Millisecond

// Run keeps the broker registered until ctx ends.
func (l *Link) Run(ctx context.Context) {
	known, have, epoch, said := New(), Place{}, int64(0), ""
	for ctx.Err() == nil {
		if epoch == 0 {
			end, why := l.Do(ctx, Command{Register: &Registration{
				Broker: l.cfg.Broker, Process: l.cfg.Process.String(), Disk: l.cfg.Disk, Clean: l.cfg.Clean,
			}})
			if why != nil {
				if why.Code != kerr.NotController.Code && why.Text != said {
					said = why.Text
					l.cfg.Logger.Warn("the controllers rejected this broker", "why", said)
				}
				_ = task.Sleep(ctx, again)
				continue
			}
			epoch = end
		}
		sent := time.Now()
		resp, err := l.ask(ctx, Request{Heartbeat: &Heartbeat{Process: Process{Broker: l.cfg.Broker, Epoch: epoch}, Have: have, At: l.cfg.At}})
		if err == nil && resp.Refused == nil {
			l.mu.Lock()
			l.sent = sent
			l.mu.Unlock()
		}
		switch {
		case err != nil:
			_ = task.Sleep(ctx, again)
		case resp.Refused != nil && resp.Refused.Code == kerr.StaleBrokerEpoch.Code:
			epoch = 0 // an earlier registration has arrived late
		case resp.Refused != nil || resp.Update == nil:
			_ = task.Sleep(ctx, again)
		case resp.Update.At != have:
			next, err := resp.Update.apply(known)
			if err != nil {
				l.cfg.Logger.Error("a metadata update does not follow the previous one: requesting the full metadata", "err", err)
				known, have = New(), Place{}
				continue
			}
			known, have = next, resp.Update.At
			l.cfg.Changed(known, have.End, epoch)
		}
	}
}

// apply returns the cluster with what is new.
func (u *Update) apply(c *Cluster) (*Cluster, error) {
	if u.Cluster != nil {
		if u.Cluster.Brokers == nil || u.Cluster.Topics == nil {
			return nil, errDamaged
		}
		return u.Cluster, nil
	}
	for _, s := range u.Steps {
		var cmd Command
		if err := json.Unmarshal(s.Command, &cmd); err != nil {
			return nil, fmt.Errorf("%w: %w", errDamaged, err)
		}
		next, why := c.Apply(s.End, cmd)
		if why != nil {
			return nil, fmt.Errorf("%w: %w", errDamaged, why)
		}
		c = next
	}
	return c, nil
}

// searches is how many sessions a command may look for an active controller.
const searches = 3

// Do sends a command to the active controller; see Controller.Do. It searches for that controller
// until ctx ends, or for a few sessions.
func (l *Link) Do(ctx context.Context, cmd Command) (end int64, why *Refusal) {
	ctx, cancel := context.WithTimeout(ctx, searches*l.cfg.Session)
	defer cancel()
	for {
		resp, err := l.ask(ctx, Request{Command: &cmd})
		switch {
		case err != nil && !errors.Is(err, peer.ErrUnsent):
			return 0, refuse(kerr.RequestTimedOut, "the controller did not answer: %v", err)
		case err == nil && (resp.Refused == nil || resp.Refused.Code != kerr.NotController.Code):
			return resp.End, resp.Refused
		}
		_ = task.Sleep(ctx, again)
		if ctx.Err() != nil {
			return 0, refuse(kerr.NotController, "no controller is active")
		}
	}
}

// find returns the index of a controller that another one has named, or otherwise if it cannot be
// reached. The caller holds mu.
func (l *Link) find(named Member, otherwise int) int {
	i := slices.IndexFunc(l.known, func(m Member) bool { return m.Node == named.Node })
	switch {
	case i >= 0 && i < len(l.cfg.Controllers):
	case named.Addr == "":
		return otherwise
	case i >= 0:
		l.known[i] = named
	default:
		i, l.known = len(l.known), append(l.known, named)
	}
	return i
}

// ask asks the controller that was last active. If it no longer is, the next request goes to the
// one that it names, even an unconfigured one, or to the next in the list.
func (l *Link) ask(ctx context.Context, req Request) (Response, error) {
	l.mu.Lock()
	at, asked := l.active, l.known[l.active]
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Session/2) // another one may be needed before the session is over
	defer cancel()
	resp, err := l.cfg.Ask(ctx, asked, req)
	if err == nil && (resp.Refused == nil || resp.Refused.Code != kerr.NotController.Code) {
		return resp, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active != at {
		return resp, err
	}
	l.active = (at + 1) % len(l.known)
	if err == nil && resp.Active != 0 && resp.Active != asked.Node {
		l.active = l.find(Member{Node: resp.Active, Addr: resp.ActiveAddr}, l.active)
	}
	return resp, err
}
