package service

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/proctree"
	"github.com/assay-project/assay/internal/text"
)

const (
	// stopTimeout is the time between SIGTERM and SIGKILL, as in Docker.
	stopTimeout = 10 * time.Second
	// disconnectTimeout is how long the proxy may take to notice that a process has ended.
	disconnectTimeout = 10 * time.Second
	// scanInterval is how soon the watchdog learns of a child that has left the process group.
	scanInterval = 500 * time.Millisecond
	// crashLoopExits is the number of exits that make a crash loop.
	crashLoopExits = 3
)

// bootstrapVariables are set to the brokers' addresses.
const bootstrapVariables = "ASSAY_BROKERS BROKERS BOOTSTRAP_SERVERS KAFKA_BROKERS KAFKA_BOOTSTRAP_SERVERS " +
	"SPRING_KAFKA_BOOTSTRAP_SERVERS SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS"

// instance is one copy of the service, across its restarts.
type instance struct {
	number    int
	process   *process // nil while it is down
	stopped   bool     // it must not be restarted
	restartAt time.Time
	exits     int // in this round, without being asked to
	lastExit  string
}

// process is one execution of the service's command.
type process struct {
	*proctree.Tree
	instance   int
	terminated bool
	scanned    time.Time
	killed     atomic.Bool
	reaped     atomic.Bool // it has ended, and its connections are closed
}

func (d *driver) environment() []string {
	env := os.Environ()
	for name := range strings.FieldsSeq(bootstrapVariables) {
		env = append(env, name+"="+strings.Join(d.cluster.Brokers(), ","))
	}
	if file := d.cluster.CertificateFile(); file != "" {
		if path, err := filepath.Abs(file); err == nil {
			env = append(env, "ASSAY_CA_FILE="+path)
		}
	}
	return env
}

func (d *driver) logPath(number int) string { return d.dir.NodeLog(fmt.Sprint("service-", number)) }

// startInstance starts the first or the second instance, and keeps it running.
func (d *driver) startInstance(number int) *instance {
	if number == len(d.instances) {
		d.instances = append(d.instances, &instance{number: number})
	}
	in := d.instances[number]
	in.stopped, in.restartAt = false, time.Time{}
	d.supervise()
	return in
}

func (d *driver) spawn(in *instance) error {
	log, err := os.OpenFile(d.logPath(in.number), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintf(log, "[assay] started at %s\n", text.Seconds(d.elapsed(time.Now()), 1))
	cmd := exec.Command(d.Command[0], d.Command[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, append(d.environment(), fmt.Sprint("ASSAY_INSTANCE=", in.number))
	tree, err := proctree.Start(cmd)
	if err != nil {
		return fmt.Errorf("cannot run the service: %w", err)
	}
	in.process = &process{Tree: tree, instance: in.number}
	d.record(otherEvent, "instance %d started", in.number)
	return nil
}

// supervise cleans up after processes that have exited, and restarts them.
func (d *driver) supervise() {
	for _, in := range d.instances {
		if p := in.process; p != nil && time.Since(p.scanned) > scanInterval {
			p.Scan()
			p.scanned = time.Now()
		}
		if in.process != nil && in.process.ended() {
			d.reap(in)
		}
		if in.process == nil && !in.stopped && time.Now().After(in.restartAt) && d.ctx.Err() == nil {
			d.check(d.spawn(in))
		}
	}
}

// ended reports whether the command has exited. SIGTERM ends a wrapper script at once, so its
// children then get their time to shut down.
func (p *process) ended() bool {
	select {
	case <-p.Exited():
		return !p.terminated || !p.Scan()
	default:
		return false
	}
}

// reap ends what is left of a process, and expires its sessions and transactions.
func (d *driver) reap(in *instance) {
	p := in.process
	defer p.reaped.Store(true)
	in.process, in.lastExit = nil, "exit status 0"
	if err := p.Wait(); err != nil {
		in.lastExit = err.Error()
	}
	if !p.terminated && !p.killed.Load() {
		d.record(exitEvent, "instance %d exited by itself (%s)", in.number, in.lastExit)
		in.restartAt = time.Now().Add(min(time.Duration(in.exits)*250*time.Millisecond, 2*time.Second))
		in.exits++
	}
	d.check(p.Close())
	alone := !slices.ContainsFunc(d.instances, func(other *instance) bool { return other.process != nil })
	if alone {
		d.awaitDisconnect()
	}
	harness.Sleep(d.ctx, 2*tick) // for the requests that it had already sent
	d.expire(alone)
}

// expire ends the sessions and transactions of all clients, or of those that have disconnected.
func (d *driver) expire(all bool) {
	d.check(errors.Join(d.cluster.ExpireTransactions(d.ctx, all), d.cluster.ExpireSessions(d.ctx, all)))
}

// awaitDisconnect measures the effect of a kill: the group members must lose their connections.
// Without a group, the service cannot be told from other clients, so all must.
func (d *driver) awaitDisconnect() {
	connected := func(m testcluster.Member) bool { return m.Connected }
	for range disconnectTimeout / tick {
		gone := !slices.ContainsFunc(d.cluster.Members(), connected) && (d.profile.hasGroup || d.cluster.Connections() == 0)
		if gone || !harness.Sleep(d.ctx, tick) {
			return
		}
	}
	d.abort(inconclusive("a client is still connected after the command ended, so faults do not reach it. " +
		"Stop it yourself, and run the service directly instead of in a container or through a daemon"))
}

// running waits for the process of the first instance. It returns nil if the run has ended.
func (d *driver) running() *process {
	in := d.instances[0]
	if !d.await(d.stallTimeout(), func() bool { return in.process != nil && !in.process.killed.Load() }) {
		d.abort(errors.New("the service survived SIGKILL"))
		return nil
	}
	in.process.Scan()
	return in.process
}

// kill crashes the only running process. Any goroutine may call it.
func (d *driver) kill(p *process, when string) {
	d.cutOff(p)
	d.sendKill(p, when)
}

func (d *driver) sendKill(p *process, when string) {
	if !p.reaped.Load() && !p.killed.Swap(true) {
		p.Kill()
		d.record(killEvent, "instance %d was killed %s", p.instance, when)
	}
}

// stop ends an instance as an orchestrator does.
func (d *driver) stop(in *instance) {
	in.stopped = true
	p := in.process
	if p == nil {
		return
	}
	p.Scan()
	kind := terminateEvent
	if in.number > 0 {
		kind = faultEvent // a later commit may be that of the first instance
	}
	d.record(kind, "instance %d got SIGTERM", in.number)
	p.terminated = true
	p.Terminate()
	if !d.await(stopTimeout, p.reaped.Load) && d.ctx.Err() == nil {
		d.note(fmt.Sprintf("The service did not exit within %v of SIGTERM, and was killed.", stopTimeout))
		d.sendKill(p, "because it did not exit")
		d.await(stopTimeout, p.reaped.Load)
	}
}

func (d *driver) killAll() (err error) {
	for _, in := range d.instances {
		if in.process != nil {
			err = errors.Join(err, in.process.Close())
		}
	}
	return err
}

// lastLines returns the end of an instance's log, or nothing if that cannot be read.
func (d *driver) lastLines(number int) []string {
	const maxBytes, maxLines = 4 << 10, 12
	log, err := os.Open(d.logPath(number))
	if err != nil {
		return nil
	}
	defer log.Close()
	_, _ = log.Seek(-maxBytes, io.SeekEnd) // a shorter file is read from its start
	tail, _ := io.ReadAll(io.LimitReader(log, maxBytes))
	lines := strings.FieldsFunc(strings.ToValidUTF8(string(tail), "?"), func(r rune) bool { return r == '\n' || r == '\r' })
	return lines[max(0, len(lines)-maxLines):]
}
