// Command sim measures the CPU cost of simulated runs, and prints the table of docs/measurements.md.
// Its arguments are assay binaries. Their runs are interleaved, so that all versions see the same
// machine conditions.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// loadFlags returns the flags for each table column. With fewer than 20 clients, most of the 2,000
// operations per second would never be sent.
func loadFlags() []string {
	return []string{"--rate 2000 --time 20s --clients 20", "--rate 200 --time 60s"}
}

func main() {
	seeds := flag.Int("seeds", 5, "runs per figure; the median is reported")
	flag.Parse()
	if err := printTable(context.Background(), flag.Args(), *seeds); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func printTable(ctx context.Context, programs []string, seeds int) error {
	if len(programs) == 0 || seeds < 1 {
		return errors.New("give one or more programs, such as bin/assay, and at least one seed")
	}
	fmt.Println("| Mode | Operations per CPU-second, at 2,000 operations/s | " +
		"Time for one simulated minute, at 200 operations/s |\n|---|---|---|")
	// The settings are stated without a preset, which older programs lack.
	for _, flags := range []string{
		"master-slave --set replication=async --set flush=async",
		"dledger --set flush=sync",
		"isr --set min.insync.replicas=1 --set flush.messages=9223372036854775807",
	} {
		mode, _, _ := strings.Cut(flags, " ")
		rates, minutes := make([][]float64, len(programs)), make([][]float64, len(programs))
		for seed := range seeds {
			for column, load := range loadFlags() {
				for i, program := range programs {
					ops, cpuTime, err := measureRun(ctx, program,
						append(strings.Fields(load+" --mode "+flags), "--nemesis", "none", "--seed", strconv.Itoa(seed+1)))
					switch {
					case err != nil:
						return err
					case column == 0:
						rates[i] = append(rates[i], float64(ops)/cpuTime.Seconds())
					default:
						minutes[i] = append(minutes[i], cpuTime.Seconds())
					}
				}
			}
		}
		fmt.Printf("| `%s` | %s | %s |\n", mode, formatMedians("%.0f", rates), formatMedians("%.2f s", minutes))
	}
	return nil
}

// measureRun runs a simulation, which must be valid. It returns the number of checked operations
// and the total CPU time of the run's processes.
func measureRun(ctx context.Context, program string, flags []string) (ops int64, cpuTime time.Duration, err error) {
	store, err := os.MkdirTemp("", "assay-bench-")
	if err != nil {
		return 0, 0, err
	}
	defer os.RemoveAll(store)
	cmd := exec.CommandContext(ctx, program, append([]string{"run", "--json", "--store", store}, flags...)...)
	out, err := cmd.Output()
	var s struct {
		Ops struct{ OK, Weak, Info, Fail int64 }
	}
	if err == nil {
		err = json.Unmarshal(out, &s)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", cmd, err)
	}
	return s.Ops.OK + s.Ops.Weak + s.Ops.Info + s.Ops.Fail, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// formatMedians formats the median of each binary's samples, separated by slashes.
func formatMedians(format string, all [][]float64) string {
	var texts []string
	for _, samples := range all {
		slices.Sort(samples)
		texts = append(texts, fmt.Sprintf(format, samples[len(samples)/2]))
	}
	return strings.Join(texts, " / ")
}
