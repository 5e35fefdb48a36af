// Package service tests whether a user's Kafka service loses or duplicates messages. It runs the
// unmodified command against the test cluster, first without faults and then with one fault per round.
//
// Every input has a unique ID (message.go). The IDs in the output (outputs.go) are reported to the
// cluster's ledger, which decides the state of each input. This package decides only how long to wait
// (settle.go), records each round's anomalies (findings.go), and explains them (explain.go).
//
// One goroutine drives a run: whenever it waits, it restarts the service, sends input and polls the
// output (driver.go). Faults that depend on a request run on the proxy's goroutines (traffic.go).
package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cli/internal/service/internal/egress"
	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/privatedir"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/usage"
)

// The delivery guarantees that a service can be checked against.
const (
	AtLeastOnce = "at-least-once"
	ExactlyOnce = "exactly-once"
)

// defaultPartitions is the partition count of input and output topics that Options.Cluster does not define.
const defaultPartitions = 3

const defaultOutage = 25 * time.Second

// Options describes a test. Start from Default.
type Options struct {
	Command []string
	// AllowHosts lists the other machines that the service may reach on Linux, as HOST or HOST:PORT.
	AllowHosts []string
	// In is the topic that the service consumes.
	In         string
	Out        []string // the topics to which the service produces
	OutCommand string   // a shell command that prints all output so far
	Message    Message
	Guarantee  string
	Rounds     []string // names of the faults to test; empty: the default ones
	Skip       []string
	// Grace is the minimum wait for the output of a committed input, before it counts as lost.
	Grace time.Duration
	// Outage is the duration of the lasting faults. Zero means the default.
	Outage time.Duration
	// Break and Heal are shell commands that inject and end a fault in a dependency of the service.
	// Once Break has started, Heal runs in any case, even if this process is killed.
	Break, Heal string
	// Malformed is the value of a message that the service cannot process, or nil.
	Malformed []byte
	// Ordered requires the outputs to keep the order of the inputs, which must share Message.Key.
	Ordered bool
	// FailFast ends the test at the first violation.
	FailFast bool
	// Cluster configures the test cluster. It includes the seed, and the timeout (Patience) for a
	// service that makes no progress.
	Cluster testcluster.Config
	Store   string
	// Secrets are kept out of the result, the progress lines and the saved logs.
	Secrets *secret.Set

	// Reproduce returns the command line that runs the given rounds, or else the same ones again.
	Reproduce func(rounds ...string) string
	// Log receives progress lines.
	Log func(line string)
}

// Default returns the default options.
func Default() Options {
	o := Options{
		Message: Message{Value: `{"id":"{{.id}}"}`, Key: "{{.id}}"}, Guarantee: AtLeastOnce, Grace: 5 * time.Second,
		Cluster: testcluster.Default(), Store: "runs", Reproduce: func(...string) string { return "" }, Log: func(string) {},
	}
	o.Cluster.Patience, o.Outage, o.Secrets = 30*time.Second, defaultOutage, new(secret.Set)
	return o
}

func (o *Options) validate() error {
	switch {
	case len(o.Command) == 0:
		return errors.New("no service to run: put its command after --")
	case o.In == "" || strings.ContainsAny(o.In, ",:"):
		return fmt.Errorf("--in %q (want the one topic that the service consumes; --topic sets its partitions)", o.In)
	case len(o.Out) == 0 && strings.TrimSpace(o.OutCommand) == "":
		return errors.New("no output to check: specify --out TOPIC or --out-command COMMAND")
	case slices.Contains(o.Out, o.In):
		return fmt.Errorf("topic %q is both --in and --out, so every input would count as its own output", o.In)
	case o.Guarantee != AtLeastOnce && o.Guarantee != ExactlyOnce:
		return usage.Unknown("guarantee", o.Guarantee, []string{AtLeastOnce, ExactlyOnce})
	case o.Grace <= 0:
		return fmt.Errorf("--grace %v (want more than 0)", o.Grace)
	case o.Outage < 0:
		return fmt.Errorf("--outage %v (want more than 0)", o.Outage)
	case (o.Break == "") != (o.Heal == ""):
		return errors.New("--break and --heal need each other; if the fault ends by itself, use --heal true")
	case len(o.Malformed) > MaxMessageBytes:
		return fmt.Errorf("--malformed exceeds %d KiB", MaxMessageBytes>>10)
	}
	if o.Heal != "" { // a typing error must not be found when the dependency is already broken
		if out, err := exec.Command("/bin/sh", "-n", "-c", o.Heal).CombinedOutput(); err != nil {
			return fmt.Errorf("--heal is not a valid shell command (%w): %s", err, strings.TrimSpace(string(out)))
		}
	}
	if _, err := exec.LookPath(o.Command[0]); err != nil {
		return fmt.Errorf("cannot run the service: %w (for shell syntax, use sh -c 'COMMAND')", err)
	}
	return nil
}

// Run tests a service, and saves the run. An error means that nothing was run, or nothing was saved.
// If ctx ends, the result is that of the rounds so far. No process of the service outlives the call.
func Run(ctx context.Context, o Options) (*view.Result, error) {
	o.Outage, o.Break, o.Heal = cmp.Or(o.Outage, defaultOutage), strings.TrimSpace(o.Break), strings.TrimSpace(o.Heal)
	if err := o.validate(); err != nil {
		return nil, err
	}
	plan, err := o.selectRounds()
	if err != nil {
		return nil, err
	}
	network, err := egress.New(o.AllowHosts)
	if err != nil {
		return nil, fmt.Errorf("--allow-host: %w", err)
	}
	logLine := o.Log
	o.Log = func(line string) { logLine(o.Secrets.Mask(line)) }
	shared := new(runContext)
	d := &driver{
		runContext: shared,
		procs:      &supervisor{runContext: shared, command: o.Command, network: network, secrets: o.Secrets},
		Options:    o,
		plan:       plan,
		ids:        newIDScheme(),
		outputs:    newOutputs(&o),
		rng:        rand.New(rand.NewPCG(o.Cluster.Seed, 0)),
	}
	if d.template, err = o.Message.compile(d.ids); err != nil {
		return nil, err
	}
	if o.Ordered && !d.template.hasSharedKey() {
		return nil, errors.New("--ordered needs a key that the inputs share, such as --key customer-1")
	}
	d.ctx, d.abort = context.WithCancelCause(ctx)
	defer d.abort(nil)
	if err := d.startCluster(); err != nil {
		return nil, err
	}
	name := histories.RunName{Time: time.Now(), Mode: "service", Workload: o.In, Seed: o.Cluster.Seed}
	if d.dir, err = histories.NewStore(o.Store).Create(name); err != nil {
		return nil, errors.Join(err, d.cluster.Stop())
	}
	stopMasking := o.Secrets.MaskLogs(func() []string { return secret.FilesIn(d.dir.NodesDir()) })
	d.run()
	abortErr := context.Cause(d.ctx)
	d.abort(nil) // releases the requests that a fault holds
	result := d.buildResult(abortErr, errors.Join(d.procs.killAll(), d.cluster.Stop(), stopMasking(), privatedir.Restrict(d.dir.Dir())))
	removeSecrets(result, o.Secrets)
	return result, d.save(result)
}

func (d *driver) startCluster() (err error) {
	cfg := d.Cluster
	cfg.Topics = map[string]int{d.In: defaultPartitions}
	for _, topic := range d.Out {
		cfg.Topics[topic] = defaultPartitions
	}
	maps.Copy(cfg.Topics, d.Cluster.Topics)
	cfg.ID, cfg.Intercept = d.ids.messageID, d.intercept
	d.partitions, d.fetched = cfg.Topics[d.In], map[int32]bool{}
	if d.cluster, err = testcluster.Start(d.ctx, cfg); err == nil {
		d.cluster.ListFencedBrokers(true) // see removeCoordinator
	}
	return err
}
