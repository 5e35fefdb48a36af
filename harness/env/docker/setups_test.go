// Tests of the setups that users have. ci/engines.sh also runs them on rootless Docker and Podman.

package docker

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
	tclog "github.com/testcontainers/testcontainers-go/log"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

func TestSetupWithoutRouteToContainers(t *testing.T) {
	f := newFixture(t, 2)
	f.cluster.forceTunnel = true
	require.NoError(t, f.cluster.Start(t.Context()))
	f.restartFirstNode(f.cluster.Kill)
	f.restartFirstNode(f.cluster.Wipe)
	require.True(t, f.canReach("n2", "n1"))

	_, err := f.cluster.dial(t.Context(), "tcp", f.cluster.nodeAddr("n1", sparePort))
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "a port forwarder would accept the connection")
	info, err := f.cluster.engine.api.ContainerInspect(t.Context(), f.cluster.nodes[0].name, client.ContainerInspectOptions{})
	require.NoError(t, err)
	require.Empty(t, info.Container.HostConfig.PortBindings)
}

func TestSetupWithBrokenTunnel(t *testing.T) {
	f := newFixture(t, 1)
	f.cluster.forceTunnel = true
	require.NoError(t, f.cluster.Start(t.Context()))
	_, err := f.cluster.engine.api.ContainerKill(t.Context(), f.cluster.networkName()+".tunnel", client.ContainerKillOptions{})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.ErrorContains(t, f.cluster.Watch(ctx), "the tunnel to the containers has ended")
}

func TestSetupWithServerThatExitsWhileStarting(t *testing.T) {
	f := newFixtureFor(t, probeTarget{editContainer: func(c *target.Container) { c.Command = []string{binaryPath, "reject-settings"} }}, 1)
	f.cluster.forceTunnel = true
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err := f.cluster.Start(ctx)
	require.ErrorIs(t, err, harness.ErrNodeExited)
	require.ErrorContains(t, err, "with exit code 2: FATAL unknown setting")
}

func TestSetupLeavesNoVolume(t *testing.T) {
	f := startFixture(t, 1)
	require.NoError(t, f.cluster.Stop(t.Context()))
	volumes, err := f.cluster.engine.api.VolumeList(t.Context(), client.VolumeListOptions{})
	require.NoError(t, err)
	for _, v := range volumes.Items {
		require.NotContains(t, v.Name, f.cluster.runID)
	}
}

func TestSetupWithJobInContainer(t *testing.T) {
	dockertest.RequireDocker(t)
	e, err := connect(t.Context())
	require.NoError(t, err)
	defer e.close()
	builder, err := newImageBuilder(t.Context(), e, programtest.Assay(t), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	image, err := builder.fromScratch(t.Context())
	require.NoError(t, err)
	out := runDocker(t, "run --rm -v %s:/var/run/docker.sock --tmpfs /tmp -w /tmp %s run --env docker --mode dledger --nodes 1 --time 5s --rate 20",
		strings.TrimPrefix(e.endpoint.host, "unix://"), image)
	require.Regexp(t, `\bVALID\b`, out)
}

func TestSetupWithLateEngineClock(t *testing.T) {
	dockertest.RequireDocker(t)
	t.Setenv(client.EnvOverrideHost, startLateEngine(t))
	f := startFixture(t, 1)
	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	f.call("n1", request{Op: "ping"})
	require.NoError(t, f.cluster.Stop(t.Context()))
	log, err := os.ReadFile(filepath.Join(f.cluster.logDir, "n1.log"))
	require.NoError(t, err)
	require.Equal(t, 2, strings.Count(string(log), "listening on"), "%s", log)
}

// startLateEngine returns the address of a proxy that treats the times in requests as an engine
// would whose clock is two minutes behind.
func startLateEngine(t *testing.T) string {
	return startEngineProxy(t, func(r *http.Request) {
		query := r.URL.Query()
		if since, err := strconv.ParseFloat(query.Get("since"), 64); err == nil {
			query.Set("since", strconv.Itoa(int(since)+120))
		}
		r.URL.RawQuery = query.Encode()
	})
}

// The kernel rejects every rule of a container without NET_ADMIN, as if it lacked nf_tables.
func TestSetupWithKernelThatRejectsRules(t *testing.T) {
	replaceInCreateRequests(t, "NET_ADMIN", "NET_RAW")
	f := newFixture(t, 1)
	f.cluster.plannedFaults = histories.CutsNetwork
	require.ErrorContains(t, f.cluster.Start(t.Context()), "the engine's kernel cannot drop packets")

	f = newFixture(t, 1)
	f.cluster.plannedFaults = histories.Crashes
	require.NoError(t, f.cluster.Start(t.Context()))
}

// A runtime can refuse a command in a container that keeps running.
func TestSetupWithEngineThatRefusesOneCommand(t *testing.T) {
	dockertest.RequireDocker(t)
	var refuseNext atomic.Bool
	t.Setenv(client.EnvOverrideHost, startEngineProxy(t, func(r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/exec") && refuseNext.Swap(false) {
			r.URL.Path += "-refused"
		}
	}))
	f := startFixtureFor(t, probeTarget{}, 2)
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	require.False(t, f.canReach("n2", "n1"))

	refuseNext.Store(true)
	f.heal(undo)
	require.False(t, refuseNext.Load(), "no command was refused")
	require.True(t, f.canReach("n2", "n1"))
}

// startEngineProxy returns the address of a proxy for the engine, which edits each request.
func startEngineProxy(t *testing.T, edit func(*http.Request)) string {
	e, err := connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return e.api.Dialer()(ctx) }},
		Rewrite: func(r *httputil.ProxyRequest) {
			edit(r.Out)
			r.Out.URL.Scheme, r.Out.URL.Host = "http", client.DummyHost
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	})
	t.Cleanup(proxy.Close)
	return "tcp://" + proxy.Listener.Addr().String()
}

// The user's other tests have a reaper whose image cannot be pulled, a mirror, and another engine.
// testcontainers reads these settings once, so they need a new process.
func TestSetupWithTestcontainersSettings(t *testing.T) {
	dockertest.RequireDocker(t)
	const programEnv = "ASSAY_DOCKER_TEST_PROGRAM"
	if program := os.Getenv(programEnv); program != "" {
		requireIndependenceOfTestcontainers(t, program)
		return
	}
	var requests atomic.Int64
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.NotFound(w, r)
	}))
	defer mirror.Close()
	address := mirror.Listener.Addr().String()
	home := writeTree(t, map[string]string{".testcontainers.properties": "tc.host=tcp://" + address})
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	child.Env = append(os.Environ(), programEnv+"="+nodeProgram(t), "HOME="+home,
		"TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX="+address+"/mirror", "TESTCONTAINERS_RYUK_DISABLED=")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS")
	require.Zero(t, requests.Load())
}

func requireIndependenceOfTestcontainers(t *testing.T, program string) {
	logger, environment := tclog.Default(), os.Environ()
	c, err := New(Config{
		Target: probeTarget{}.target(), Config: target.Config{Nodes: 1}, RunID: "test-" + strconv.Itoa(os.Getpid()), Program: program,
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Stop(context.Background())) }()
	require.NoError(t, c.Start(t.Context()))

	require.False(t, testcontainers.ReadConfig().Config.RyukDisabled)
	require.Equal(t, logger, tclog.Default())
	require.Equal(t, environment, os.Environ())
	for _, resource := range leftovers(t, c.runID) {
		for label := range resource.Labels {
			require.NotContains(t, label, "testcontainers", "the reaper of another test would remove %s", resource.Name)
		}
	}
}
