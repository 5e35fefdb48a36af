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

	"github.com/assay-project/assay/cli/internal/service/internal/egress"
	"github.com/assay-project/assay/cli/internal/service/internal/proctree"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/serverlog"
)

const (
	// stopTimeout is the time between SIGTERM and SIGKILL, as in Docker.
	stopTimeout = 10 * time.Second
	// disconnectTimeout is how long the proxy may take to notice that a process has ended.
	disconnectTimeout = 10 * time.Second
	// scanInterval is the time between two scans of the service's process tree. They find children
	// that have left the process group, so that those can be killed too.
	scanInterval = 500 * time.Millisecond
	// crashLoopExits is the number of exits that make a crash loop.
	crashLoopExits = 3
)

// bootstrapVariables lists the environment variables that are set to the brokers' addresses.
const bootstrapVariables = "ASSAY_BROKERS BROKERS BOOTSTRAP_SERVERS KAFKA_BROKERS KAFKA_BOOTSTRAP_SERVERS " +
	"SPRING_KAFKA_BOOTSTRAP_SERVERS SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS"

const anyHostHint = "--allow-host '" + egress.AnyHost + "' runs it with your whole network"

// supervisor starts, restarts and signals the service's processes. It knows nothing of messages or
// rounds. Unless a method says otherwise, only the driving goroutine calls it.
type supervisor struct {
	*runContext
	secrets   *secret.Set
	command   []string
	network   *egress.Guard
	hasGroup  bool // the service was in a consumer group in the baseline
	instances []*instance
	crashed   atomic.Pointer[process] // the process whose requests are dropped; see blockRequests
}

// instance is one copy of the service, across its restarts.
type instance struct {
	number    int
	log       *logWatcher
	process   *process // nil while it is down
	stopped   bool     // it must not be restarted
	restartAt time.Time
	exits     int // unexpected exits during the test of the current fault
	lastExit  string
}

// process is one execution of the service's command.
type process struct {
	*proctree.Tree
	instance   int
	log        *logWatcher
	drainLog   func()
	terminated bool
	lastScan   time.Time
	killed     atomic.Bool
	reaped     atomic.Bool // it has ended, and its connections are closed
}

func (s *supervisor) environment() []string {
	env := os.Environ()
	for name := range strings.FieldsSeq(bootstrapVariables) {
		env = append(env, name+"="+strings.Join(s.cluster.Brokers(), ","))
	}
	if file := s.cluster.CertificateFile(); file != "" {
		if path, err := filepath.Abs(file); err == nil {
			env = append(env, "ASSAY_CA_FILE="+path)
		}
	}
	return env
}

func (s *supervisor) logPath(number int) string { return s.dir.NodeLog(logName(number)) }

func logName(number int) string { return fmt.Sprint("service-", number) }

// startInstance starts the first or the second instance, and keeps it running.
func (s *supervisor) startInstance(number int) *instance {
	if number == len(s.instances) {
		s.instances = append(s.instances, &instance{number: number, log: watchLog(s.logPath(number), s.cluster.Started())})
	}
	inst := s.instances[number]
	inst.stopped, inst.restartAt = false, time.Time{}
	s.supervise()
	return inst
}

func (s *supervisor) spawn(inst *instance) error {
	log, drainLog, err := s.secrets.OpenLog(s.logPath(inst.number))
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintf(log, "[assay] started at %s\n", text.Seconds(s.elapsed(time.Now()), 1))
	cmd := exec.Command(s.command[0], s.command[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, append(s.environment(), fmt.Sprint("ASSAY_INSTANCE=", inst.number))
	var tree *proctree.Tree
	err = s.network.Start(func() (err error) {
		tree, err = proctree.Start(cmd)
		return err
	}, func(err error) {
		s.abort(inconclusiveError(fmt.Sprintf("assay cannot see where the service connects to (%v). %s", err, anyHostHint)))
	})
	if errors.Is(err, egress.ErrUnsupported) {
		return fmt.Errorf("%w. %s", err, anyHostHint)
	} else if err != nil {
		return fmt.Errorf("cannot run the service: %w", err)
	}
	inst.process = &process{Tree: tree, instance: inst.number, log: inst.log, drainLog: drainLog}
	s.recordEvent(otherEvent, "instance %d started", inst.number)
	return nil
}

// supervise cleans up after processes that have exited, and restarts them.
func (s *supervisor) supervise() {
	for _, inst := range s.instances {
		if p := inst.process; p != nil && time.Since(p.lastScan) > scanInterval {
			p.Scan()
			p.lastScan = time.Now()
		}
		if inst.process != nil && inst.process.hasExited() {
			s.reap(inst)
		}
		if inst.process == nil && !inst.stopped && time.Now().After(inst.restartAt) && s.ctx.Err() == nil {
			s.abortOnError(s.spawn(inst))
		}
	}
}

// hasExited reports whether the command has exited. SIGTERM ends a wrapper script at once, so its
// children then get their time to shut down.
func (p *process) hasExited() bool {
	select {
	case <-p.Exited():
		return !p.terminated || !p.Scan()
	default:
		return false
	}
}

// reap kills any remaining children of an exited process, and expires its sessions and
// transactions.
func (s *supervisor) reap(inst *instance) {
	p := inst.process
	defer p.reaped.Store(true)
	inst.process, inst.lastExit = nil, "exit status 0"
	if err := p.Wait(); err != nil {
		inst.lastExit = err.Error()
	}
	s.abortOnError(p.Close())
	p.drainLog()
	if !p.terminated && !p.killed.Load() {
		p.log.poll()
		s.recordEvent(exitEvent, "instance %d exited by itself (%s)", inst.number, inst.lastExit)
		inst.restartAt = time.Now().Add(min(time.Duration(inst.exits)*250*time.Millisecond, 2*time.Second))
		inst.exits++
	}
	noneRunning := !slices.ContainsFunc(s.instances, func(other *instance) bool { return other.process != nil })
	if noneRunning {
		s.awaitDisconnect()
	}
	harness.Sleep(s.ctx, 2*awaitInterval) // let its in-flight requests complete
	s.expireClients(noneRunning)
}

// expireClients ends the sessions and transactions of all clients, or of those that have
// disconnected.
func (s *supervisor) expireClients(all bool) {
	s.abortOnError(errors.Join(s.cluster.ExpireTransactions(s.ctx, all), s.cluster.ExpireSessions(s.ctx, all)))
}

// awaitDisconnect verifies that a kill took effect: the group members must lose their connections.
// Without a consumer group, the service is indistinguishable from other clients, so all clients
// must disconnect.
func (s *supervisor) awaitDisconnect() {
	connected := func(m testcluster.Member) bool { return m.Connected }
	for range disconnectTimeout / awaitInterval {
		disconnected := !slices.ContainsFunc(s.cluster.Members(), connected) &&
			(s.hasGroup || s.cluster.Connections() == 0)
		if disconnected || !harness.Sleep(s.ctx, awaitInterval) {
			return
		}
	}
	s.abort(inconclusiveError("a client is still connected after the command ended, so faults do not reach it. " +
		"Stop it yourself, and run the service directly instead of in a container or through a daemon"))
}

// kill crashes the only running process. Any goroutine may call it.
func (s *supervisor) kill(p *process, when string) {
	s.blockRequests(p)
	s.sendKill(p, when)
}

func (s *supervisor) sendKill(p *process, when string) {
	if !p.reaped.Load() && !p.killed.Swap(true) {
		p.Kill()
		p.log.poll()
		s.recordEvent(killEvent, "instance %d was killed %s", p.instance, when)
	}
}

// terminate sends SIGTERM.
func (s *supervisor) terminate(p *process) {
	p.Scan()
	kind := terminateEvent
	if p.instance > 0 {
		kind = faultEvent // a later commit may be that of the first instance
	}
	p.log.poll()
	s.recordEvent(kind, "instance %d got SIGTERM", p.instance)
	p.terminated = true
	p.Terminate()
}

// blockRequests discards all outputs and commits until p has ended, as the crash of its machine
// would. Otherwise, the requests in its socket buffers would still arrive.
func (s *supervisor) blockRequests(p *process) { s.crashed.Store(p) }

func (s *supervisor) requestsBlocked() bool {
	p := s.crashed.Load()
	return p != nil && !p.reaped.Load()
}

func (s *supervisor) cpuTime() time.Duration {
	if p := s.instances[0].process; p != nil {
		return p.CPUTime()
	}
	return 0
}

func (s *supervisor) killAll() (err error) {
	for _, inst := range s.instances {
		if inst.process != nil {
			err = errors.Join(err, inst.process.Close())
			inst.process.drainLog()
		}
		inst.log.stop()
	}
	if blocked := s.network.Blocked(); len(blocked) > 0 {
		s.addNote("assay kept the service from reaching " + strings.Join(blocked, ", ") +
			". If it needs a test server on another machine, name that with --allow-host.")
	}
	return err
}

// logMarks returns when each log grew, by its name.
func (s *supervisor) logMarks() map[string]serverlog.Marks {
	marks := map[string]serverlog.Marks{}
	for _, inst := range s.instances {
		marks[logName(inst.number)] = inst.log.marksSoFar()
	}
	return marks
}

// logTail returns the end of an instance's log, or nothing if that cannot be read.
func (s *supervisor) logTail(number int) []string {
	const maxBytes, maxLines = 4 << 10, 12
	log, err := os.Open(s.logPath(number))
	if err != nil {
		return nil
	}
	defer log.Close()
	_, _ = log.Seek(-maxBytes, io.SeekEnd) // a shorter file is read from its start
	tail, _ := io.ReadAll(io.LimitReader(log, maxBytes))
	lines := strings.FieldsFunc(strings.ToValidUTF8(string(tail), "?"), func(r rune) bool { return r == '\n' || r == '\r' })
	return lines[max(0, len(lines)-maxLines):]
}
