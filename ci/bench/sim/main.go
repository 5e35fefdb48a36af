// Command sim measures what simulated runs cost, and prints the table of docs/performance.md. Its
// arguments are programs of assay. They take turns, so that two versions meet the same machine.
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

// loads are the columns. With fewer clients, most of 2,000 operations a second are never sent.
func loads() []string {
	return []string{"--rate 2000 --time 20s --clients 20", "--rate 200 --time 60s"}
}

func main() {
	seeds := flag.Int("seeds", 5, "runs per figure; the median is reported")
	flag.Parse()
	if err := table(context.Background(), flag.Args(), *seeds); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func table(ctx context.Context, programs []string, seeds int) error {
	if len(programs) == 0 || seeds < 1 {
		return errors.New("give one or more programs, such as bin/assay, and at least one seed")
	}
	fmt.Println("| Mode | Operations per CPU-second, at 2,000 operations/s | " +
		"Time for one simulated minute, at 200 operations/s |\n|---|---|---|")
	for _, mode := range []string{"master-slave", "dledger", "isr"} {
		rates, minutes := make([][]float64, len(programs)), make([][]float64, len(programs))
		for seed := range seeds {
			for column, load := range loads() {
				for i, program := range programs {
					ops, took, err := run(ctx, program, append(strings.Fields(load), "--mode", mode, "--seed", strconv.Itoa(seed+1)))
					switch {
					case err != nil:
						return err
					case column == 0:
						rates[i] = append(rates[i], float64(ops)/took.Seconds())
					default:
						minutes[i] = append(minutes[i], took.Seconds())
					}
				}
			}
		}
		fmt.Printf("| `%s` | %s | %s |\n", mode, medians("%.0f", rates), medians("%.2f s", minutes))
	}
	return nil
}

// run returns how many operations a valid run judged, and the processor time of all its processes.
func run(ctx context.Context, program string, flags []string) (ops int64, took time.Duration, err error) {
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

// medians has one figure for each program.
func medians(format string, all [][]float64) string {
	var texts []string
	for _, figures := range all {
		slices.Sort(figures)
		texts = append(texts, fmt.Sprintf(format, figures[len(figures)/2]))
	}
	return strings.Join(texts, " / ")
}
