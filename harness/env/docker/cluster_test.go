package docker

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// childEnv holds a run ID. If it is set, the test binary starts a cluster and waits to be killed.
const childEnv = "ASSAY_DOCKER_TEST_CHILD"

func TestStartAndStop(t *testing.T) {
	f := newFixture(t, 3)
	start := time.Now()
	require.NoError(t, f.cluster.Start(t.Context()))
	coldStart := time.Since(start)

	second := newFixture(t, 3)
	start = time.Now()
	require.NoError(t, second.cluster.Start(t.Context()))
	warmStart := time.Since(start)
	require.NotEqual(t, f.addr("n1"), second.addr("n1"), "concurrent runs have separate networks")

	image, err := f.cluster.engine.api.ImageInspect(t.Context(), f.cluster.nodes[0].spec.image)
	require.NoError(t, err)
	require.Less(t, image.Size, int64(30<<20))

	require.Error(t, f.cluster.Start(t.Context()), "a cluster starts once")
	start = time.Now()
	require.NoError(t, second.cluster.Stop(context.Background()))
	stopTime := time.Since(start)
	require.NoError(t, second.cluster.Stop(context.Background()), "Stop is idempotent")
	require.Empty(t, leftovers(t, second.cluster.runID))
	t.Logf("first start %v, three nodes ready with a cached image %v, teardown %v, image %d bytes", coldStart, warmStart, stopTime, image.Size)

	require.ErrorIs(t, second.cluster.Start(t.Context()), fleet.ErrStopped)
	_, err = second.cluster.Kill(t.Context(), "n1")
	require.ErrorIs(t, err, fleet.ErrStopped)
	_, err = second.cluster.dial(t.Context(), "tcp", "127.0.0.1:1")
	require.ErrorIs(t, err, fleet.ErrStopped)
}

func TestClientReachesNode(t *testing.T) {
	f := startFixture(t, 1)
	c, err := f.cluster.Open(t.Context(), 0)
	require.NoError(t, err)
	_, err = c.Invoke(t.Context(), histories.Op{Node: "n1"})
	require.NoError(t, err)
}

func TestLogsSurviveKillAndStop(t *testing.T) {
	f := startFixture(t, 1)
	f.call("n1", request{Op: "write", N: 11})
	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	f.call("n1", request{Op: "write", N: 12})
	require.NoError(t, f.cluster.Stop(context.Background()))
	log, err := os.ReadFile(filepath.Join(f.cluster.logDir, "n1.log"))
	require.NoError(t, err)
	for line, times := range map[string]int{"listening on": 2, "wrote 11": 1, "wrote 12": 1} {
		require.Equal(t, times, strings.Count(string(log), line), "%q in %s", line, log)
	}
}

// TestStopDuringStart calls Stop from two goroutines at several points during Start.
func TestStopDuringStart(t *testing.T) {
	startFixture(t, 1) // build the image in advance
	for _, delay := range []time.Duration{0, 20 * time.Millisecond, 150 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			f := newFixture(t, 2)
			started := make(chan error, 1)
			go func() { started <- f.cluster.Start(t.Context()) }()
			<-time.After(delay)
			stops := make(chan error, 2)
			for range 2 {
				go func() { stops <- f.cluster.Stop(context.Background()) }()
			}
			require.NoError(t, <-stops)
			require.NoError(t, <-stops)
			if err := <-started; err == nil {
				t.Log("Start finished before Stop")
			}
			require.Empty(t, leftovers(t, f.cluster.runID))
		})
	}
}

// A wipe creates a new container, which a concurrent Stop must also remove.
func TestStopDuringWipe(t *testing.T) {
	f := startFixture(t, 1)
	wiped := make(chan error, 1)
	go func() {
		_, err := f.cluster.Wipe(t.Context(), "n1")
		wiped <- err
	}()
	<-time.After(100 * time.Millisecond)
	require.NoError(t, f.cluster.Stop(context.Background()))
	if err := <-wiped; err != nil {
		require.ErrorIs(t, err, fleet.ErrStopped)
	}
	require.Empty(t, leftovers(t, f.cluster.runID))
}

func TestHostFirewallIsUntouched(t *testing.T) {
	f := startFixture(t, 2)
	require.NoError(t, f.cluster.Stop(context.Background()))
	out, err := exec.Command("iptables-save").CombinedOutput()
	if err != nil && os.Getenv("CI") != "true" {
		t.Skipf("SKIPPED, NOT TESTED: iptables-save does not run here: %v", err)
	}
	require.NoError(t, err, "CI needs iptables-save: %s", out)
	require.NotContains(t, string(out), f.cluster.nodeIP("n1").String())
	require.NotContains(t, string(out), "assay")
}

func TestUnreachableEngine(t *testing.T) {
	t.Setenv("DOCKER_HOST", "tcp://127.0.0.1:1")
	c, err := New(Config{Target: probeTarget{}.target(), Config: target.Config{Nodes: 1}, RunID: "x"})
	require.NoError(t, err)
	err = c.Start(t.Context())
	require.ErrorContains(t, err, "cannot reach the Docker engine at tcp://127.0.0.1:1 (start it, or choose another one")
	require.NoError(t, c.Stop(context.Background()))
	_, err = Clean(t.Context(), false)
	require.ErrorContains(t, err, "cannot reach the Docker engine")
}

func TestNewRejectsInvalidRunID(t *testing.T) {
	for _, bad := range []string{"", "A", "a b", "a/b", strings.Repeat("x", 65)} {
		_, err := New(Config{Target: probeTarget{}.target(), Config: target.Config{Nodes: 1}, RunID: bad})
		require.ErrorContains(t, err, "run ID", "%q", bad)
	}
}

// childMain is the process that TestCleanAfterKill kills.
func childMain() {
	c, err := New(Config{
		Target: probeTarget{}.target(), Config: target.Config{Nodes: 2}, RunID: os.Getenv(childEnv), Program: os.Getenv(childEnv + "_PROGRAM"),
	})
	if err == nil {
		err = c.Start(context.Background())
	}
	if err == nil {
		c.engine.stopReaper() // as on a machine without the docker command
	}
	fmt.Println("started:", err)
	<-time.After(time.Hour) // without a timer, the runtime may report a deadlock
}

func TestCleanAfterKill(t *testing.T) {
	other := startFixture(t, 1) // owned by this process, which stays alive
	run := fmt.Sprintf("child-%d", os.Getpid())
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), childEnv+"="+run, childEnv+"_PROGRAM="+nodeProgram(t))
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	line := make([]byte, 200)
	n, err := out.Read(line)
	require.NoError(t, err)
	require.Equal(t, "started: <nil>\n", string(line[:n]))

	isTestResource := func(labelSet map[string]string) bool { // leave the resources of other runs alone
		return labelSet[LabelRun] == run || labelSet[LabelRun] == other.cluster.runID
	}
	e := other.cluster.engine
	report, err := cleanMatching(t.Context(), e, false, isTestResource)
	require.NoError(t, err)
	require.NotContains(t, report.Containers, "assay-"+run+"-n1", "its owner is alive")
	require.Contains(t, report.Kept, "assay-"+run+"-n1")

	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait())
	dry := *e
	dry.dryRun = true
	report, err = cleanMatching(t.Context(), &dry, false, isTestResource)
	require.NoError(t, err)
	require.Len(t, report.Containers, 2, "a dry run lists the containers")
	require.Len(t, leftovers(t, run), 5, "two containers, two volumes, a network")
	report, err = cleanMatching(t.Context(), e, false, isTestResource)
	require.NoError(t, err)
	require.ElementsMatch(t, report.Containers, []string{"assay-" + run + "-n1", "assay-" + run + "-n2"})
	require.ElementsMatch(t, report.Volumes, []string{"assay-" + run + "-n1", "assay-" + run + "-n2"})
	require.Equal(t, []string{"assay-" + run}, report.Networks)
	require.Empty(t, leftovers(t, run))
	require.Len(t, leftovers(t, other.cluster.runID), 3, "the resources of a live process are kept")
	report, err = cleanMatching(t.Context(), e, true, isTestResource)
	require.NoError(t, err)
	require.Len(t, report.Containers, 1, "force removes the resources of a live process")
}

func TestProgramMustBeStaticLinuxBinary(t *testing.T) {
	trials.Integration(t, "builds a node for containers")
	goPath, err := exec.LookPath("go")
	require.NoError(t, err)
	require.ErrorContains(t, checkStatic("cluster_test.go", "amd64"), "not a Linux executable")
	require.Error(t, checkStatic(goPath, "s390x"))
	_, err = findProgram(t.Context(), "cluster_test.go", "amd64")
	require.ErrorContains(t, err, "cannot run in a node's container")
	if os.Getenv("CGO_ENABLED") != "0" {
		if cc, err := exec.LookPath("gcc"); err == nil {
			require.Error(t, checkStatic(cc, "amd64"), "gcc is dynamic")
		}
	}
	require.NoError(t, checkStatic(nodeProgram(t), goArch("")))
}

// BenchmarkStart measures the startup and teardown times of three nodes with a cached image.
func BenchmarkStart(b *testing.B) {
	startFixture(b, 1)
	var startTime, stopTime time.Duration
	rounds := 0
	for b.Loop() {
		f := newFixture(b, 3)
		begin := time.Now()
		require.NoError(b, f.cluster.Start(b.Context()))
		startTime += time.Since(begin)
		begin = time.Now()
		require.NoError(b, f.cluster.Stop(context.Background()))
		stopTime += time.Since(begin)
		rounds++
	}
	b.ReportMetric(startTime.Seconds()/float64(rounds), "s/start")
	b.ReportMetric(stopTime.Seconds()/float64(rounds), "s/stop")
}
