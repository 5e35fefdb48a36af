// A user's Compose cluster, which is started first and then tested like an existing cluster.

package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/output/waits"
	"github.com/assay-project/assay/nemesis"
)

const (
	composeStartTimeout  = 2 * time.Minute  // until the brokers respond
	composeJoinTimeout   = 20 * time.Second // for another service with a broker's image to join
	composeRemoveTimeout = 2 * time.Minute
)

// settingAllowedHosts is the name under which a history records Remote.ComposeAllowHosts.
const settingAllowedHosts = "compose-allow-host"

// composeDownError means that the Compose cluster is not running yet. Prepare stops with
// this error, because its remaining steps must inspect the cluster.
type composeDownError struct{ config external.Config }

func (*composeDownError) Error() string { return "--compose is supported only by the run command" }

// composeCluster is the running project of Remote.Compose.
type composeCluster struct {
	*docker.Project
	bootstrap []string
	found     target.Found // its nodes are the ones mapped to containers
	notes     []string
}

// startCompose starts the Compose cluster of the spec, unless it has none or it is already running.
// Without an error, the caller must call remove.
func (r *Resolved) startCompose(ctx context.Context, hooks Hooks) (remove func(), err error) {
	if r.Remote.Compose == "" || r.Remote.project != nil {
		return func() {}, nil
	}
	var down *composeDownError
	if _, err := r.Prepare(); !errors.As(err, &down) {
		return func() {}, err
	}
	if err := checkOffline(ctx, down.config); err != nil {
		return nil, err
	}
	trackedCtx, tracker := waits.Track(ctx)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = errors.New("interrupted while waiting for " + cmp.Or(tracker.Aborted(), "the cluster to start"))
		}
		if err != nil {
			err = fmt.Errorf("--compose %s: %w", r.Remote.Compose, err)
		}
	}()
	project, err := docker.OpenProject(ctx, r.Remote.Compose, r.Remote.ComposeOverrides...)
	if err != nil {
		return nil, err
	}
	if err := project.AllowHosts(r.Remote.ComposeAllowHosts...); err != nil {
		return nil, errors.Join(err, project.Remove(ctx))
	}
	stderr, release := cmp.Or(hooks.Stderr, io.Discard), func() {}
	if hooks.Cluster != nil {
		release = hooks.Cluster(project.Remove)
	}
	remove = func() {
		defer release()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), composeRemoveTimeout)
		defer cancel()
		if err := project.Remove(ctx); err != nil {
			fmt.Fprintf(stderr, "note: cleanup failed (assay clean retries it): %v\n", err)
		}
	}
	fmt.Fprintln(stderr, "starting Compose project", project.Name())
	r.Remote.project = &composeCluster{Project: project}
	defer tracker.Report(func(line string) { fmt.Fprintln(stderr, line) })()
	if err := r.Remote.project.start(trackedCtx, down.config); err != nil {
		for _, note := range project.Notes() { // isolating the project may have caused the failure
			fmt.Fprintln(stderr, "note:", note)
		}
		remove()
		return nil, err
	}
	return remove, nil
}

// checkOffline returns the errors that the target finds before its first connection, such as a bad
// option. Later they would look like a cluster that is still starting.
func checkOffline(ctx context.Context, cfg external.Config) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cfg.Remote.Bootstrap = []string{"127.0.0.1:1"} // never dialled
	cfg.Remote.Dial = func(context.Context, string, string) (net.Conn, error) {
		cancel()
		return nil, context.Canceled
	}
	_, err := external.Inspect(ctx, cfg)
	if ctx.Err() == nil {
		return err
	}
	return nil
}

// defaultPorts returns the ports to probe for brokers, besides those that a service exposes.
func defaultPorts(t *target.Target) []string {
	if t.BootstrapPort == 0 {
		return []string{"9092", "4222", "9876"} // it may speak the protocol of Kafka, NATS or RocketMQ
	}
	return []string{strconv.Itoa(t.BootstrapPort)}
}

// start starts the services, waits until all brokers have joined, and maps them to containers.
func (c *composeCluster) start(ctx context.Context, cfg external.Config) error {
	ctx, end := waits.Begin(ctx, "the cluster to start")
	defer end()
	waits.Explain(ctx, "Compose is starting the services")
	if err := c.Up(ctx); err != nil {
		return err
	}
	waits.Explain(ctx, "no broker has responded yet")
	cfg.Remote.Dial = c.Dial
	began, lastChange, size := time.Now(), time.Now(), 0
	for more := true; more; more = harness.Sleep(ctx, time.Second) {
		candidates, err := c.Endpoints(ctx, defaultPorts(cfg.Target)...)
		if err != nil {
			return err
		}
		if len(cfg.Remote.Bootstrap) > 0 {
			candidates = cfg.Remote.Bootstrap
		}
		found, assigned, err := c.probe(ctx, cfg, candidates)
		if len(found.Nodes) != size {
			size, lastChange = len(found.Nodes), time.Now()
		}
		switch waited := time.Since(began); {
		case err == nil && (assigned.Complete || time.Since(lastChange) > composeJoinTimeout || waited > composeStartTimeout):
			failures, err := c.CheckServices(ctx, defaultPorts(cfg.Target)...)
			c.found, c.notes = found, append(assigned.Notes, failures...)
			return err
		case err != nil && waited > composeStartTimeout:
			return fmt.Errorf("the cluster is not ready after %v (--bootstrap SERVICE:PORT selects a listener): %w",
				composeStartTimeout, errors.Join(err, c.Restarted(ctx)))
		case err != nil:
			waits.Explain(ctx, err.Error())
		default:
			waits.Explain(ctx, "more brokers may still join")
		}
	}
	return ctx.Err()
}

// probe tries all candidates at once. The first whose brokers map to containers becomes the
// bootstrap address.
func (c *composeCluster) probe(ctx context.Context, cfg external.Config, addrs []string) (target.Found, docker.Assignment, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		addr  string
		open  bool
		found target.Found
		err   error
	}
	results := make(chan result, len(addrs))
	for _, addr := range addrs {
		go func() {
			dialCtx, cancel := context.WithTimeout(ctx, composeJoinTimeout)
			defer cancel()
			conn, err := c.Dial(dialCtx, "tcp", addr)
			r, cfg := result{addr: addr, open: err == nil, err: err}, cfg
			if r.open {
				_ = conn.Close()
				cfg.Remote.Bootstrap = []string{addr}
				r.found, r.err = external.Inspect(ctx, cfg)
			}
			results <- r
		}()
	}
	var dialErr error
	var errs []error
	for range addrs {
		r := <-results
		if r.err == nil {
			var assigned docker.Assignment
			if assigned, r.err = c.Assign(r.found.Nodes, r.found.Addrs); r.err == nil {
				c.bootstrap = []string{r.addr}
				return r.found, assigned, nil
			}
		}
		if !r.open {
			if dialErr == nil || strings.HasSuffix(r.addr, ":"+defaultPorts(cfg.Target)[0]) {
				dialErr = r.err
			}
		} else if !slices.ContainsFunc(errs, func(err error) bool { return err.Error() == r.err.Error() }) {
			errs = append(errs, r.err)
		}
	}
	return target.Found{}, docker.Assignment{}, cmp.Or(errors.Join(errs...), dialErr)
}

// useCompose directs a run at the Compose cluster, if the spec has one.
func (p *Prepared) useCompose(cfg *external.Config) error {
	switch c := p.Remote.project; {
	case p.Remote.Compose == "":
	case p.Remote.Operator != "":
		return errors.New("--compose injects faults itself, so omit --operator")
	case c == nil:
		for _, fault := range p.faultList() {
			if _, err := p.faults.Parse(fault); err != nil && fault != nemesis.All {
				return err
			}
		}
		return &composeDownError{*cfg}
	default:
		cfg.Remote.Bootstrap, cfg.Remote.Dial, cfg.Driver = c.bootstrap, c.Dial, c
		cfg.Found = c.found
		p.warnings = append(p.warnings, c.notes...)
		if hosts := p.Remote.ComposeAllowHosts; len(hosts) > 0 {
			cfg.Stated = withOption(cfg.Stated, settingAllowedHosts, strings.Join(hosts, " "))
		}
	}
	return nil
}
