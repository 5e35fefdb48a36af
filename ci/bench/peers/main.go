// Command peers benchmarks the reference broker against Apache Kafka, RocketMQ, NATS JetStream and
// a minimal baseline server (the "floor" of package bench). It prints the tables of
// broker/bench/README.md, and reports progress on standard error. It verifies transactional
// records, but does not check other messages for loss.
//
// Each system runs three nodes with one partition, in the namespaces of the linux environment. All
// systems get the same load, in alternating rounds. Their data is on the host's disk under $TMPDIR,
// because the disk that simulates power loss would be the bottleneck. Rounds are short, so without
// fsync they measure the page cache and not the disk.
//
// JVMs are warmed up first, and are paused while other systems are measured. A round with too much
// JIT compilation is repeated.
//
// The baseline relaxes its timers, as the reference broker does. With fsync, it flushes and
// replicates in parallel, whereas master-slave mode flushes first.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/assay-project/assay/cli"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/systems"
)

func main() {
	// The environment re-executes this program as its supervisor, and as the reference broker and
	// baseline nodes.
	program.EnterCommandLine()
	if len(os.Args) > 1 && slices.Contains([]string{"agent", "node", "bench"}, os.Args[1]) {
		cli.Main(systems.Catalog())
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p, err := parseFlags(os.Args[1:], os.Stderr)
	if err == nil {
		err = p.run(ctx, os.Stdout, os.Stderr)
	}
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

// plan selects the systems and cases to measure, and sets the durations.
type plan struct {
	systems                       []system
	cases                         []benchCase
	rounds                        int
	roundDuration, warmUpDuration time.Duration
}

// benchCase is one load configuration, and one row of the result table.
type benchCase struct {
	fsync             bool
	inFlight, records int
	consume           bool // measure consuming, from batches of that many records
	txn               bool // measure transactions, each with one produce request
}

// String returns the name of the case: "FSYNC/IN-FLIGHT/RECORDS", "txn/IN-FLIGHT" or "consume".
func (p benchCase) String() string {
	if p.txn {
		return fmt.Sprint("txn/", p.inFlight)
	}
	if p.consume {
		return "consume"
	}
	return fmt.Sprintf("%s/%d/%d", yesNo(p.fsync), p.inFlight, p.records)
}

func yesNo(yes bool) string { return map[bool]string{true: "yes", false: "no"}[yes] }

// allCases returns the rows of the table. The fsync cases come last, so that each cluster is
// reconfigured only once.
func allCases() (all []benchCase) {
	for _, fsync := range []bool{false, true} {
		for _, records := range []int{1, 100} {
			for _, inFlight := range []int{1, 16, 256} {
				all = append(all, benchCase{fsync: fsync, inFlight: inFlight, records: records})
			}
		}
		if !fsync {
			all = append(all, benchCase{inFlight: 1, records: 100, consume: true})
			for _, inFlight := range []int{1, 16, 256} {
				all = append(all, benchCase{inFlight: inFlight, records: 10, txn: true})
			}
		}
	}
	return all
}

func parseFlags(args []string, usage io.Writer) (p plan, err error) {
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	flags.SetOutput(usage)
	names := flags.String("systems", "", "comma-separated systems, such as 'kafka,isr,floor*' (default: all)")
	casePatterns := flags.String("points", "",
		"comma-separated fsync/in-flight/records rows, such as 'no/*/100,txn/*,consume' (default: all)")
	flags.IntVar(&p.rounds, "rounds", 3, "rounds per system and row; the median is reported")
	flags.DurationVar(&p.roundDuration, "turn", 900*time.Millisecond,
		"duration of each system's round; the first fifth is discarded")
	flags.DurationVar(&p.warmUpDuration, "warm", 100*time.Second, "warm-up time for JVM-based systems")
	if err := flags.Parse(args); err != nil {
		return p, err
	}
	switch {
	case flags.NArg() > 0:
		return p, fmt.Errorf("unexpected argument %q (want flags only)", flags.Arg(0))
	case p.rounds < 1 || p.roundDuration <= 0 || p.warmUpDuration < 0:
		return p, errors.New("want at least one round, a positive -turn, and a warm-up of at least 0")
	}
	if p.systems, err = selectByName("system", *names, allSystems()); err != nil {
		return p, err
	}
	p.cases, err = selectByName("point", *casePatterns, allCases())
	return p, err
}

// selectByName returns the items whose names match any of the comma-separated patterns. Without
// patterns, it returns all items.
func selectByName[T fmt.Stringer](kind, patterns string, all []T) ([]T, error) {
	if patterns == "" {
		return all, nil
	}
	var names []string
	for _, item := range all {
		names = append(names, item.String())
	}
	chosen := make(map[string]bool)
	for pattern := range strings.SplitSeq(patterns, ",") {
		found := false
		for _, name := range names {
			if matches, _ := path.Match(pattern, name); matches { // a bad pattern matches nothing
				chosen[name], found = true, true
			}
		}
		if !found {
			return nil, fmt.Errorf("unknown %s %q (want %s)", kind, pattern, harness.OneOf(names))
		}
	}
	return slices.DeleteFunc(all, func(item T) bool { return !chosen[item.String()] }), nil
}
