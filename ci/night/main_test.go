package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/trends/memory"
)

// The tests start real processes: this test binary, linked as night, assay and mutants. These
// environment variables control the fake assay and mutants commands.
const (
	envScenario    = "NIGHT_TEST_BEHAVES" // name of an exitScenario; if empty, commands succeed
	envJournal     = "NIGHT_TEST_JOURNAL" // a file to which each call adds a line
	envKillAt      = "NIGHT_TEST_KILL"    // "before 3" or "after 3": the third call sends SIGKILL to its parent; "asks 3": SIGTERM
	envLossyTarget = "NIGHT_TEST_LOSING"  // the target on which the fake hunt finds a lost write
	envBrokenRule  = "NIGHT_TEST_RULE"    // the invariant that every hunt in isr mode finds violated
	envLinuxProbe  = "NIGHT_TEST_PROBED"  // output of `run --env linux`; if empty, it reports an unsupported environment
)

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	switch filepath.Base(os.Args[0]) {
	case "night":
		main()
	case "assay", "mutants":
		runFakeCommand(os.Args[1:])
	}
	os.Exit(m.Run())
}

// fakeBinaries returns a directory in which night, assay and mutants are links to the test binary.
func fakeBinaries(t *testing.T) string {
	t.Helper()
	t.Setenv("GORACE", "atexit_sleep_ms=0") // the tests start hundreds of short-lived processes
	self, err := os.Executable()
	require.NoError(t, err)
	bin := filepath.Join(t.TempDir(), "bin")
	require.NoError(t, os.Mkdir(bin, 0o755))
	for _, name := range []string{"night", "assay", "mutants"} {
		require.NoError(t, os.Symlink(self, filepath.Join(bin, name)))
	}
	return bin
}

func runFakeCommand(args []string) {
	if name := os.Getenv(envScenario); name != "" {
		for _, s := range exitScenarios() {
			if s.name == name {
				s.run(args)
			}
		}
		panic("unknown scenario " + name)
	}
	if it := (workItem{Args: args}); args[0] == "run" && it.flagValue("--env") == stageLinux {
		fmt.Println(cmp.Or(os.Getenv(envLinuxProbe), `{"exit":1,"reasons":["unsupported"],"error":"--env linux: there is no /dev/fuse"}`))
		os.Exit(1)
	}
	calls := recordCall(args)
	when, callNumber, _ := strings.Cut(os.Getenv(envKillAt), " ")
	kill := func(phase string) {
		if when == phase && callNumber == strconv.Itoa(calls) {
			_ = syscall.Kill(os.Getppid(), syscall.SIGKILL)
			hang()
		}
	}
	kill("before")
	if when == "asks" && callNumber == strconv.Itoa(calls) {
		interrupted := make(chan os.Signal, 1)
		signal.Notify(interrupted, os.Interrupt)
		_ = syscall.Kill(os.Getppid(), syscall.SIGTERM)
		<-interrupted // an interrupted run prints its partial result and exits with 2
		fmt.Println(fakeHuntResult(args, 2))
		os.Exit(2)
	}
	output := fakeMatrixResult("pass", "pass").with("exit", 0)
	switch {
	case slices.Contains(args, os.Getenv(envLossyTarget)):
		output = fakeHuntResult(args, 3)
	case args[0] == "hunt" && os.Getenv(envBrokenRule) != "" && slices.Contains(args, "isr"):
		output = fakeHuntResult(args, 3)
	case args[0] == "hunt":
		output = fakeHuntResult(args)
	}
	fmt.Println(output)
	kill("after")
	os.Exit(output["exit"].(int))
}

// recordCall appends a call to the journal, and returns its number, counted from 1.
func recordCall(args []string) int {
	f, err := os.OpenFile(os.Getenv(envJournal), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}
	it := workItem{Args: args}
	fmt.Fprintln(f, filepath.Base(cmp.Or(it.flagValue("--store"), it.flagValue("--out"))))
	all, err := os.ReadFile(f.Name())
	if err != nil {
		panic(err)
	}
	return bytes.Count(all, []byte("\n"))
}

// hang blocks forever, ignoring SIGINT and SIGTERM.
func hang() {
	signal.Ignore(os.Interrupt, syscall.SIGTERM)
	never := make(chan os.Signal, 1)
	signal.Notify(never, syscall.SIGUSR1)
	<-never
}

// jsonObject is the JSON output of a fake command.
type jsonObject map[string]any

func (o jsonObject) String() string {
	b, err := json.Marshal(o)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// with sets fields from alternating keys and values, and returns o.
func (o jsonObject) with(fields ...any) jsonObject {
	for i := 0; i < len(fields); i += 2 {
		o[fields[i].(string)] = fields[i+1]
	}
	return o
}

// anomaly returns an element for the "anomalies" list of a run result.
func anomaly(class string, permitted bool) jsonObject {
	return jsonObject{"class": class, "count": 3, "permitted": permitted, "witnesses": []int{4, 9}, "explanation": "message 17 was acknowledged and is absent from the final read"}
}

// fakeRunResult returns the output of `assay run --json` for one seed.
func fakeRunResult(args []string, exit int, anomalies ...jsonObject) jsonObject {
	it := workItem{Args: args}
	seed, _ := strconv.ParseUint(it.flagValue("--seed"), 10, 64)
	o := jsonObject{
		"run": filepath.Join(it.flagValue("--store"), "20260301T030000Z-isr-log-7-1"), "seed": seed, "env": "sim", "mode": it.flagValue("--mode"), "set": jsonObject{}, "workload": "log",
		"nemesis": "swarm", "verdict": judge.VerdictName(exit), "exit": exit, "interrupted": false, "unknown": []string{}, "incomplete": []string{},
		"reproduce": "assay run --seed 7", "anomalies": append([]jsonObject{}, anomalies...), "ops": jsonObject{"ok": 3729, "fail": 61}, "faults": []jsonObject{}, "virtual_ms": 61000, "wall_ms": 1190,
	}
	switch exit {
	case 1:
		o["error"] = "starting the cluster: n2 did not come up"
	case 2:
		o["unknown"] = []string{"no fault had an effect"}
	}
	return o
}

const lossGroup = "lost-write-1a2b3c4d"

// fakeHuntResult writes the files of a hunt and returns its result. Its first runs have the given
// exit codes, and the others are valid.
func fakeHuntResult(args []string, exits ...int) jsonObject {
	it := workItem{Args: args}
	n, _ := strconv.Atoi(cmp.Or(it.flagValue("--seeds"), "3"))
	seed, _ := strconv.Atoi(it.flagValue("--seed"))
	write := func(name, content string) {
		file := filepath.Join(it.flagValue("--out"), name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
			panic(err)
		}
	}
	var records strings.Builder
	var groups []jsonObject
	worst, accepted := 0, strings.Contains(it.flagValue("--accept"), lossGroup)
	for i, exit := range append(exits, make([]int, n-len(exits))...) {
		record := jsonObject{"seed": seed + i, "workload": "log", "verdict": judge.VerdictName(exit), "exit": exit}
		if exit >= 3 {
			record.with("anomalies", []string{"lost-write"})
		}
		if exit == 3 {
			record.with("why", "message 17 is lost", "group", lossGroup)
			groups = []jsonObject{{"id": lossGroup, "title": "messages are lost", "count": 1, "accepted": accepted, "reproducer": jsonObject{"reruns": 10}}}
			write(lossGroup+"/report.md", "# A loss")
			write(lossGroup+"/report.html", "<h1>A loss</h1>")
			write(lossGroup+"/run/verdict.json", "{}")
		}
		if exit != 3 || !accepted {
			worst = judge.WorseExit(worst, exit)
		}
		fmt.Fprintln(&records, record)
	}
	o := jsonObject{
		"out": it.flagValue("--out"), "seed": seed, "verdict": judge.VerdictName(worst), "exit": worst, "finished": true,
		"runs": jsonObject{"total": n}, "groups": groups, "configurations": []jsonObject{{"workload": "log", "runs": jsonObject{"total": n}}},
	}
	o["observation"] = fakeObservation(&it, len(groups) > 0, accepted)
	write("runs.jsonl", records.String())
	write("hunt.json", o.String())
	return o
}

func fakeObservation(it *workItem, failed, accepted bool) memory.Observation {
	o := memory.Observation{Build: memory.Build{System: cmp.Or(it.flagValue("--target"), referenceSystem)}}
	symptom := memory.Symptom{Target: o.Build.System, Mode: it.flagValue("--mode"), Class: "lost-write", Rule: os.Getenv(envBrokenRule)}
	if failed {
		o.Sightings = []memory.Sighting{{
			ID: lossGroup, Group: lossGroup, Title: "messages are lost", Symptom: symptom, Count: 1, Accepted: accepted,
			Report: lossGroup + "/report.md", Plan: &memory.Plan{Env: stageSim, Mode: symptom.Mode},
		}}
		return o
	}
	past, _ := memory.Load(it.flagValue("--past"))
	for _, p := range past.Problems {
		o.Reruns = append(o.Reruns, memory.Rerun{Problem: p.ID, Passed: 3})
	}
	return o
}

// fakeMatrixResult returns the output of `assay matrix --json` for rows with these statuses.
func fakeMatrixResult(statuses ...string) jsonObject {
	o := jsonObject{"pass": 0, "fail": 0, "unknown": 0, "error": 0, "unsupported": 0, "todo": 0}
	var rows []jsonObject
	for i, status := range statuses {
		o[status] = o[status].(int) + 1
		rows = append(rows, jsonObject{"id": fmt.Sprintf("VMS-%02d", i+1), "what": "the leader is killed", "expected": "nothing", "got": "lost-write", "status": status, "reason": "", "seeds": 5, "wall_ms": 900})
		if status == "fail" {
			rows[i]["failed_seed"] = 7
		}
	}
	return o.with("rows", rows)
}

func TestHungDockerMakesTheRunIncomplete(t *testing.T) {
	problem := func(script string, timeout time.Duration) string {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "docker"), []byte("#!/bin/sh\n"+script), 0o700))
		t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
		interrupted, cancel := context.WithCancel(t.Context())
		cancel()
		return dockerProblem(interrupted, timeout)
	}
	require.Empty(t, problem("exit 0", time.Hour))
	for exit, reason := range map[int]string{0: problem("exit 1", time.Hour), 2: problem("exec sleep 3600", 50*time.Millisecond)} {
		require.NotEmpty(t, reason)
		p := planForDay(0, memory.History{})
		p.Unavailable = map[string]string{stageDocker: reason}
		require.Equal(t, exit, summarize(p, results{"isr": swarmResult("isr", series.Pass)}).Exit(), reason)
	}
}
