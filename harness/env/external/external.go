// Package external tests an existing cluster. It starts no nodes. A run uses one topic, monitors
// that topic's metadata, and injects faults only through the user's --operator script (the hook)
// or a Driver.
//
// Stop heals all faults but keeps the topic, which may be needed as evidence. Callers must call
// Release after the run. Clean releases runs whose process has died.
package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/process/owner"
)

const (
	inspectTimeout     = 45 * time.Second // bounds all requests of one inspection
	readyTimeout       = 30 * time.Second // bounds the wait for all nodes and partition leaders
	defaultTopicPrefix = "assay-"
)

// Config describes a run's use of a cluster. Target and Remote.Bootstrap are required.
type Config struct {
	Target *target.Target
	Config target.Config // only the user's explicit options, without defaults
	// Remote holds the connection settings. If its Topic is empty, the run creates a fresh topic.
	Remote target.Remote
	Hook   *Hook // without a Hook or a Driver, no fault is possible
	Driver Driver
	// Prefix is the name prefix of the run's topic and consumer group. The default is "assay-".
	Prefix     string
	NeedsGroup bool // the run gets a fresh consumer group
	// Stated holds user-supplied facts that cannot be read from the cluster. They are recorded with
	// its settings.
	Stated map[string]string
	// Found is the result of an earlier Inspect. Inspect and Start wait until the cluster lists its
	// nodes, and Start fails if the settings have changed.
	Found target.Found
	RunID string
	// Resumes is the state file of the canary to resume. A canary is a continuous check that reuses
	// its topic after a restart. The field is set if the run RunID created Remote.Topic for that
	// canary.
	Resumes string
	// Seen is called with a line of text for each observed cluster change. If it is nil, changes
	// appear only in the history.
	Seen   func(line string)
	Logger *slog.Logger // may be nil
}

// Driver injects faults into a disposable cluster, in place of a Hook. Its owner removes the whole
// cluster, so the run leaves no record for Release or Clean.
type Driver interface {
	harness.Supervisor
	// Shape is harness.Network.Shape, for the links between nodes.
	Shape(ctx context.Context, rules []harness.Rule) (harness.Undo, error)
	// Act applies a verb to a node: kill, stop, start, pause or resume.
	Act(ctx context.Context, verb string, n harness.NodeID) error
	// PrepareNetwork does the slow setup for network partitions before the workload starts.
	PrepareNetwork(ctx context.Context) error
}

// Cluster is one run's connection to an existing cluster.
type Cluster struct {
	cfg      Config
	monitor  *monitor
	injector *faultInjector
	tracker  *sendTracker
	observer *observer

	mu       sync.Mutex // guards attached; held only briefly
	attached *target.Attached
}

var (
	_ harness.Cluster  = (*Cluster)(nil)
	_ harness.Composed = (*Cluster)(nil)
)

// New returns a cluster. It connects to nothing before Start.
func New(cfg Config) *Cluster {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.assignNames()
	m := newMonitor(cfg.Found.Nodes, cfg.Seen)
	m.cleanElectionsOnly, m.isUserTopic = cfg.Found.Unforced, cfg.usesUserTopic()
	f := newFaultInjector(cfg.Hook, m, cfg.Logger)
	f.driver = cfg.Driver
	return &Cluster{cfg: cfg, monitor: m, injector: f, observer: &observer{monitor: m, userStated: cfg.Stated}}
}

// assignNames generates the names of the topic and consumer group that the run creates:
// assay-USER-HOST-DATE-TIME-RUN.
func (c *Config) assignNames() {
	username := "unknown"
	if u, err := user.Current(); err == nil {
		username = u.Username
	}
	host, _ := os.Hostname() // on failure, the name omits the host
	host, _, _ = strings.Cut(host, ".")
	name := fmt.Sprintf("%.24s-%.24s-%s-%s", username, host, time.Now().UTC().Format("20060102-150405"), c.RunID)
	name = cmp.Or(c.Prefix, defaultTopicPrefix) + strings.TrimPrefix(slugify(name), "-")
	if c.Remote.Existing = c.Remote.Topic != ""; !c.Remote.Existing {
		c.Remote.Topic = name
	}
	if c.NeedsGroup {
		c.Remote.Group = name
	}
}

// slugify reduces a name to lowercase letters, digits and single hyphens.
func slugify(name string) string {
	return regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(name), "-")
}

// isGeneratedName reports whether a topic or group name matches the pattern that assignNames uses
// for the run.
func isGeneratedName(name, prefix, runID string) bool {
	prefix = regexp.QuoteMeta(cmp.Or(prefix, defaultTopicPrefix))
	return regexp.MustCompile(`^` + prefix + `([a-z0-9]+-)*\d{8}-\d{6}` + slugify("-"+runID) + `$`).MatchString(name)
}

// Inspect returns the cluster's nodes and settings as a run would see them. It changes nothing.
func Inspect(ctx context.Context, cfg Config) (target.Found, error) {
	if !regexp.MustCompile(`^[a-zA-Z0-9._-]{0,48}$`).MatchString(cfg.Prefix) {
		return target.Found{}, fmt.Errorf("--topic-prefix %q (want up to 48 letters, digits, dots, underscores and hyphens)",
			cfg.Prefix)
	}
	cfg.assignNames()
	a, found, err := cfg.inspect(ctx)
	if err == nil {
		a.Close()
	}
	return found, err
}

// inspect waits until the cluster lists the nodes that were found earlier. A starting cluster can
// list a broker, omit it while it is fenced, and then list it again.
func (c *Config) inspect(ctx context.Context) (*target.Attached, target.Found, error) {
	for deadline := time.Now().Add(readyTimeout); ; {
		a, found, err := c.inspectOnce(ctx)
		missing := without(c.Found.Nodes, found.Nodes)
		if err != nil || len(missing) == 0 {
			return a, found, err
		}
		a.Close()
		if time.Now().After(deadline) {
			return nil, target.Found{}, fmt.Errorf("after %v, the cluster still omits %s, which it listed earlier",
				readyTimeout, joinComma(missing))
		}
		if !harness.Sleep(ctx, pollInterval) {
			return nil, target.Found{}, ctx.Err()
		}
	}
}

func (c *Config) inspectOnce(ctx context.Context) (*target.Attached, target.Found, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	a, err := attach(ctx, c.Target, c.Config, c.Remote)
	if err != nil {
		return nil, target.Found{}, err
	}
	found, err := a.Inspect(ctx)
	if err == nil && c.Remote.Existing && len(found.Ends) != found.Partitions {
		err = fmt.Errorf("target %s cannot use an existing topic: omit --topic", c.Target.Name)
	}
	if err != nil {
		a.Close()
		return nil, target.Found{}, err
	}
	return a, found, nil
}

func attach(ctx context.Context, t *target.Target, c target.Config, r target.Remote) (*target.Attached, error) {
	if t.Attach == nil {
		return nil, fmt.Errorf("target %s does not support existing clusters", t.Name)
	}
	if r.Dial == nil {
		r.Dial = (&net.Dialer{}).DialContext
	}
	return t.Attach(ctx, c, r)
}

// Nodes returns the IDs of the nodes in Config.Found. It implements harness.Cluster.
func (c *Cluster) Nodes() []harness.NodeID { return slices.Clone(c.cfg.Found.Nodes) }

// Parts returns the values that implement the cluster's optional interfaces, as harness.Composed
// requires. It omits the target's admin client, because a run must not move leaders or change
// settings in a user's cluster.
func (c *Cluster) Parts() []any { return []any{c.monitor, c.injector, c.observer, c.cfg.Driver} }

// Start connects to the cluster, prepares the topic and waits until it is ready. Before it creates
// the topic, it writes the cleanup record, a file that lists the changes to undo. It implements
// harness.Cluster.
func (c *Cluster) Start(ctx context.Context) error {
	r := c.cfg.Remote
	a, found, err := c.cfg.inspect(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.attached = a
	c.mu.Unlock()
	if !maps.Equal(found.Options, c.cfg.Found.Options) {
		return errors.New("the cluster's settings changed during start-up: run the command again")
	}
	if c.cfg.Seen != nil {
		for _, note := range found.Notes {
			c.cfg.Seen("note: " + note)
		}
	}
	if d := c.cfg.Driver; d != nil {
		if err := d.PrepareNetwork(ctx); err != nil { // the other faults still work
			c.cfg.Logger.Warn("network partitions cannot be injected", "err", err)
		}
	}
	rec := &cleanupRecord{
		ID: c.cfg.RunID, Owner: owner.Self().String(), Target: c.cfg.Target.Name, Mode: c.cfg.Config.Mode,
		Bootstrap: r.Bootstrap, Addrs: found.Addrs, ClientConfig: r.ClientConfig, Dir: r.Dir,
		Prefix: c.cfg.Prefix, Group: r.Group, Disposable: c.cfg.Resumes == "",
	}
	if !c.cfg.usesUserTopic() {
		rec.Topic, rec.Canary = r.Topic, c.cfg.Resumes
		found.Ends = nil // there are no messages of other writers to skip
	}
	if err := c.injector.initRecord(rec); err != nil {
		return err
	}
	if err := a.Prepare(ctx); err != nil {
		return err
	}
	c.observer.start(ctx, a, &found)
	c.tracker = newSendTracker(found.Ends, c.monitor)
	c.monitor.initialNote = fmt.Sprintf("topic %s, partitions: %d, nodes: %s", r.Topic, found.Partitions, joinComma(found.Nodes))
	if c.cfg.usesUserTopic() {
		c.monitor.initialNote += fmt.Sprintf("; the run starts at offsets %v", found.Ends)
	}
	if r.Group != "" {
		c.monitor.initialNote += "; consumer group " + r.Group
	}
	if settings := c.observer.describeSettings(); settings != "" && c.cfg.Seen != nil {
		c.cfg.Seen("settings found: " + settings)
	}
	c.monitor.lagging = a.Lagging
	c.monitor.start(a.Survey)
	return c.monitor.awaitReady(ctx, found.Partitions, r.AllowLeaderless)
}

// Open creates a workload client. process is the number of a logical client, as in Jepsen, not an
// OS process. It implements harness.Cluster.
func (c *Cluster) Open(ctx context.Context, process int) (harness.Client, error) {
	c.mu.Lock()
	a := c.attached
	c.mu.Unlock()
	if a == nil {
		return nil, errors.New("disconnected from the cluster")
	}
	inner, err := a.Open(ctx, process)
	if err != nil {
		return nil, err
	}
	return &client{inner, c.tracker, c.observer}, nil
}

// Stop implements harness.Cluster. It heals the faults that the hook has injected, and disconnects.
func (c *Cluster) Stop(ctx context.Context) error {
	err := c.injector.healAndClose(ctx)
	c.monitor.stop()
	c.mu.Lock()
	a := c.attached
	c.attached = nil
	c.mu.Unlock()
	if a != nil {
		a.Close()
	}
	return err
}
