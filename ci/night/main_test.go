package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
)

// The tests start real processes: this test binary under the names of the programs that a night
// uses. Which way a stand-in for assay behaves, its environment says.
const (
	behaves  = "NIGHT_TEST_BEHAVES" // a planted outcome; "": all is well
	journal  = "NIGHT_TEST_JOURNAL" // a file to which each call adds a line
	killedAt = "NIGHT_TEST_KILL"    // "before 3": the third call kills who called it; "asks 3": asks it to end
	probed   = "NIGHT_TEST_PROBED"  // what a run in linux prints; "": that the machine lacks it
)

func TestMain(m *testing.M) {
	switch filepath.Base(os.Args[0]) {
	case "night":
		main()
	case "assay", "mutants":
		standIn(os.Args[1:])
	}
	os.Exit(m.Run())
}

// programs returns a directory with the programs of a night.
func programs(t *testing.T) string {
	t.Helper()
	t.Setenv("GORACE", "atexit_sleep_ms=0") // hundreds of processes end here
	self, err := os.Executable()
	require.NoError(t, err)
	bin := filepath.Join(t.TempDir(), "bin")
	require.NoError(t, os.Mkdir(bin, 0o755))
	for _, name := range []string{"night", "assay", "mutants"} {
		require.NoError(t, os.Symlink(self, filepath.Join(bin, name)))
	}
	return bin
}

func standIn(args []string) {
	if name := os.Getenv(behaves); name != "" {
		for _, p := range planted() {
			if p.name == name {
				p.behave(args)
			}
		}
		panic("nothing is planted as " + name)
	}
	if it := (item{Args: args}); args[0] == "run" && it.value("--env") == stageLinux {
		fmt.Println(cmp.Or(os.Getenv(probed), `{"exit":1,"reasons":["unsupported"],"error":"--env linux: there is no /dev/fuse"}`))
		os.Exit(1)
	}
	calls := noted(args)
	when, at, _ := strings.Cut(os.Getenv(killedAt), " ")
	kill := func(now string) {
		if when == now && at == strconv.Itoa(calls) {
			_ = syscall.Kill(os.Getppid(), syscall.SIGKILL)
			hang()
		}
	}
	kill("before")
	if when == "asks" && at == strconv.Itoa(calls) {
		asked := make(chan os.Signal, 1)
		signal.Notify(asked, os.Interrupt)
		_ = syscall.Kill(os.Getppid(), syscall.SIGTERM)
		<-asked // an interrupted run says what it has, and exits 2
		fmt.Println(seedsOf(args, 2))
		os.Exit(2)
	}
	if args[0] == "matrix" {
		fmt.Println(matrixOf("pass", "pass"))
	} else {
		fmt.Println(seedsOf(args, 0))
	}
	kill("after")
	os.Exit(0)
}

// noted adds a call to the journal, and returns which one it is.
func noted(args []string) int {
	f, err := os.OpenFile(os.Getenv(journal), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}
	it := item{Args: args}
	fmt.Fprintln(f, filepath.Base(it.value("--store")))
	all, err := os.ReadFile(f.Name())
	if err != nil {
		panic(err)
	}
	return bytes.Count(all, []byte("\n"))
}

// hang waits for ever, whatever it is asked.
func hang() {
	signal.Ignore(os.Interrupt, syscall.SIGTERM)
	never := make(chan os.Signal, 1)
	signal.Notify(never, syscall.SIGUSR1)
	<-never
}

// object is the object that assay run prints, with what matters here.
type object map[string]any

func (o object) String() string {
	b, err := json.Marshal(o)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// with returns the object with other fields: "key", value, ...
func (o object) with(fields ...any) object {
	for i := 0; i < len(fields); i += 2 {
		o[fields[i].(string)] = fields[i+1]
	}
	return o
}

// anomaly is one of an object's list.
func anomaly(class string, permitted bool) object {
	return object{"class": class, "count": 3, "permitted": permitted, "witnesses": []int{4, 9}, "explanation": "message 17 was acknowledged and is absent from the final read"}
}

// runOf is what assay prints about one seed.
func runOf(args []string, exit int, anomalies ...object) object {
	it := item{Args: args}
	seed, _ := strconv.ParseUint(it.value("--seed"), 10, 64)
	o := object{
		"run": filepath.Join(it.value("--store"), "20260301T030000Z-isr-log-7-1"), "seed": seed, "env": "sim", "mode": it.value("--mode"), "set": object{}, "workload": "log",
		"nemesis": "swarm", "verdict": judge.VerdictName(exit), "exit": exit, "interrupted": false, "unknown": []string{}, "incomplete": []string{},
		"reproduce": "assay run --seed 7", "anomalies": append([]object{}, anomalies...), "ops": object{"ok": 3729, "fail": 61}, "faults": []object{}, "virtual_ms": 61000, "wall_ms": 1190,
	}
	switch exit {
	case 1:
		o["error"] = "starting the cluster: n2 did not come up"
	case 2:
		o["unknown"] = []string{"no fault had an effect"}
	}
	return o
}

// seedsOf is what assay prints about several seeds, one for each exit code, and clean ones behind.
func seedsOf(args []string, exits ...int) object {
	it := item{Args: args}
	n, _ := strconv.Atoi(it.value("--seeds"))
	if n == 0 {
		return runOf(args, exits[0])
	}
	var seeds, anomalies []object
	worst := series.Pass
	sum := runOf(args, 0)
	for i := range n {
		exit, classes := 0, []string{}
		if i < len(exits) {
			exit = exits[i]
		}
		if exit >= 3 {
			classes = []string{"lost-write"}
			a := anomaly("lost-write", exit == 4)
			anomalies = append(anomalies, a.with("explanation", fmt.Sprintf("seed %d: %s", sum["seed"].(uint64)+uint64(i), a["explanation"])))
		}
		if k := series.OutcomeOf(exit); k.Compare(worst) > 0 {
			worst = k
			sum = runOf(args, exit)
		}
		seed := sum["seed"].(uint64) + uint64(i)
		seeds = append(seeds, object{"seed": seed, "run": fmt.Sprintf("%s/%d", it.value("--store"), seed), "verdict": judge.VerdictName(exit), "exit": exit, "anomalies": classes})
		if exit == judge.ExitInvalid {
			seeds[i]["why"] = "message 17 is lost"
		}
	}
	return sum.with("run", "", "seeds", seeds, "anomalies", append([]object{}, anomalies...))
}

// matrixOf is what assay matrix prints about rows with these statuses.
func matrixOf(statuses ...string) object {
	o := object{"pass": 0, "fail": 0, "unknown": 0, "error": 0, "unsupported": 0, "todo": 0}
	var rows []object
	for i, status := range statuses {
		o[status] = o[status].(int) + 1
		rows = append(rows, object{"id": fmt.Sprintf("VMS-%02d", i+1), "what": "the leader is killed", "expected": "nothing", "got": "lost-write", "status": status, "reason": "", "seeds": 5, "wall_ms": 900})
	}
	return o.with("rows", rows)
}
