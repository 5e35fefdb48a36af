package docker

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/gateway"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// jobsFile is a Compose file whose jobs check the isolation. They must see the same files and ports
// as in the user's own instance, but only the project's copies of them.
const jobsFile = `
services:
  server:
    image: ${MINE}
    command: serve 7000 base
    ports: ["${HOST}:${PUBLISHED}:7000"]
    tmpfs: /store
  setup:
    image: ${MINE}
    build: .
    pull_policy: build
    user: "1000"
    networks: [other]
    extra_hosts: ["alias:${HOST}"]
    volumes: ["./app.db:/app.db", "./link:/data", "./certs:/certs", "outer:/outer:ro"]
    tmpfs: /scratch
    depends_on: [server]
    command: >
      read /app.db precious write /app.db new write /data/sub/f new write /certs/f new write /scratch/f new
      read /outer/f precious dial ${HOST}:${PRIVATE} refused dial alias:${PRIVATE} refused
      dial ${HOST}:${PUBLISHED} copy dial alias:${PUBLISHED} copy dial my.host.test:${PUBLISHED} copy
  reader:
    image: ${MINE}
    volumes: ["./certs:/certs:ro", "./data/sub:/sub:ro"]
    secrets: [db]
    depends_on: {setup: {condition: service_completed_successfully}}
    environment: {PASSWORD: hunter2}
    command: read /certs/f new read /sub/f new read /run/secrets/db new read /last-step hunter2
  looping: {image: "${MINE}", restart: always, command: read /absent x}
secrets: {db: {file: ./app.db}}
volumes: {outer: {external: true, name: "${MINE}"}}
networks: {other: {ipam: {config: [{subnet: "${SUBNET}"}]}}}
`

func requireCompose(t *testing.T) {
	dockertest.RequireDocker(t)
	if _, err := FindCompose(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI needs Docker Compose")
		t.Skip(err)
	}
}

func runDocker(t *testing.T, format string, args ...any) string {
	out, err := exec.Command("docker", strings.Fields(fmt.Sprintf(format, args...))...).CombinedOutput()
	require.NoError(t, err, string(out))
	return strings.TrimSpace(string(out))
}

func TestProjectIsIsolatedFromUserInstance(t *testing.T) {
	requireCompose(t)
	ctx := context.WithoutCancel(t.Context())
	docker := func(format string, args ...any) string { return runDocker(t, format, args...) }
	e, err := connect(ctx)
	require.NoError(t, err)
	defer e.close()
	userInstance := "mine-" + strings.ToLower(rand.Text()[:8])
	created, err := createNetwork(ctx, e, userInstance, nil, nil)
	require.NoError(t, err)
	defer docker("network rm %s", userInstance)
	subnet := created.subnet
	host := hostAddr(subnet, gatewayHost) // an address of the host that only this test uses
	job, err := os.ReadFile(buildBinary(t, "./testdata/job"))
	require.NoError(t, err)
	dir := writeTree(t, map[string]string{
		"job": string(job), "Dockerfile": "FROM scratch\nCOPY job /\n" + `ENTRYPOINT ["/job"]`,
		"app.db": "precious", "data/sub/f": "precious", "compose.yaml": jobsFile,
		"compose.override.yaml": "services: {server: {command: trap TERM 139 serve 7000 copy}}",
		".env":                  fmt.Sprintf("MINE=%s\nHOST=%v\nSUBNET=%v\nPUBLISHED=17001\nPRIVATE=17002", userInstance, host, subnet),
	})
	require.NoError(t, os.Symlink("data", filepath.Join(dir, "link")))
	docker("build --no-cache --tag %s %s", userInstance, dir)
	defer docker("image rm %s", userInstance)
	image := docker("images -q %s", userInstance)
	docker("run -d --name %[1]s --network %[1]s -v %[1]s:/outer -p %[2]v:17001:7000 -p %[2]v:17002:7000 %[1]s "+
		"write /outer/f precious serve 7000 user", userInstance, host)
	defer docker("volume rm %s", userInstance)
	defer docker("rm -f %s", userInstance)
	docker("run --rm %s dial %v:17002 user", userInstance, host) // an ordinary container does reach it

	p, err := OpenProject(ctx, filepath.Join(dir, "compose.yaml"))
	require.NoError(t, err)
	defer func() {
		require.NoError(t, p.Remove(ctx))
		require.Empty(t, dockertest.Leftovers(t, LabelRun, p.name))
		require.Equal(t, image, docker("images -q %s", userInstance))
	}()
	require.NoError(t, p.Up(ctx))
	var notes []string
	require.Eventually(t, func() bool {
		notes, err = p.CheckServices(ctx, "7000")
		return err != nil || len(notes) > 0 && len(p.filterContainers(func(ctr serviceContainer) bool { return ctr.restarts > 0 })) > 0
	}, time.Minute, 100*time.Millisecond)
	require.NoError(t, err)
	require.Contains(t, notes[0], "read /last-step *******")
	require.Regexp(t, `^service looping .*\n.*read /absent`, p.Restarted(ctx).Error())
	for _, name := range []string{"app.db", "data/sub/f"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, "precious", string(data))
	}
	require.NoDirExists(t, filepath.Join(dir, "certs"))

	conn, err := p.Dial(ctx, "tcp", net.JoinHostPort(host.String(), "17001"))
	require.NoError(t, err)
	defer conn.Close()
	greeting, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Equal(t, "copy", string(greeting))

	_, err = p.Assign([]harness.NodeID{"n1"}, []string{"server:7000"})
	require.NoError(t, err)
	var exits []harness.Exit
	p.OnExit(func(e harness.Exit) { exits = append(exits, e) })
	require.NoError(t, p.Act(ctx, "stop", "n1"), "a crash is for the checkers to judge")
	require.Len(t, exits, 1)
	require.Equal(t, harness.Exit{Node: "n1", Status: 139, Started: exits[0].Started, Listened: true, Stopping: true, LastLines: []string{}}, exits[0])
	require.NoError(t, p.Act(ctx, "start", "n1"))
	docker("exec %s /job write /store/f kept", p.nodes["n1"])
	require.NoError(t, p.Act(ctx, "kill", "n1"))
	require.NoError(t, p.Act(ctx, "start", "n1"))
	out, err := exec.Command("docker", "exec", p.nodes["n1"], "/job", "read", "/store/f", "kept").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "no such file", "a restart empties a tmpfs")

	fixed := isolatedNetwork{name: p.name + "_fixed", fixedAddrs: []netip.Addr{host.Next()}}
	fixed.ipam.Subnet = subnet
	require.ErrorContains(t, fixed.create(ctx, e, labels(p.name, nil)), "stop the other instance")

	// On an ordinary network, the gateway must notice the host.
	unisolated := &Project{name: p.name + "-open", engine: e}
	_, err = e.api.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name: unisolated.gatewayName(), Config: p.agentConfig(agent.CmdGateway),
		HostConfig: &container.HostConfig{NetworkMode: container.NetworkMode(userInstance)},
	})
	require.NoError(t, err)
	_, err = e.startGateway(ctx, unisolated.gatewayName(), func(output io.Reader, input io.Writer) (*gateway.Client, error) {
		return gateway.Connect(output, input, gateway.Config{Addresses: []netip.Prefix{netip.PrefixFrom(host, subnet.Bits())}}, nil)
	})
	require.ErrorContains(t, err, "not isolated")
}
