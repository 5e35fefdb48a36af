package docker

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/nodes/gateway"
)

func TestAllowedHostsGetTheirOwnAddresses(t *testing.T) {
	m, err := isolateText(t, `
services:
  a: {extra_hosts: ["mine=host-gateway", "other=host-gateway", "pinned:192.0.2.7", "pinned:127.0.0.1"]}
  b: {extra_hosts: {Mine: host-gateway}}
`)
	require.NoError(t, err)
	require.NoError(t, m.allowHosts([]string{"Repo.Test.:80", "repo.test:443", "mine", "pinned:21", "192.0.2.1"}))
	require.Equal(t, []gateway.AllowedHost{
		{Name: "repo.test", Address: gateway.NamedAddress(0), Port: 80, Target: "repo.test"},
		{Name: "repo.test", Address: gateway.NamedAddress(0), Port: 443, Target: "repo.test"},
		{Name: "mine", Address: gateway.NamedAddress(2), Target: "127.0.0.1"},
		{Address: netip.MustParseAddr("192.0.2.7"), Port: 21, Target: "192.0.2.7"},
		{Name: "pinned", Address: gateway.NamedAddress(3), Port: 21, Target: "pinned"},
		{Address: netip.MustParseAddr("192.0.2.1"), Target: "192.0.2.1"},
	}, m.allowed)
	require.Equal(t, []any{"mine=198.18.1.2", "other=198.18.0.1", "pinned:192.0.2.7", "pinned:127.0.0.1"},
		lookup(m.services, "a")["extra_hosts"])
	require.Equal(t, mapping{"Mine": "198.18.1.2"}, lookup(m.services, "b")["extra_hosts"])
}

func TestInvalidAllowedHosts(t *testing.T) {
	for want, entries := range map[string][]string{
		"host 1 is invalid": {
			"", "*", "*.a.test", "a.test,b.test", "a.test:", "a.test:0", "a.test:65536", ":80", "https://u:hunter2@a.test/",
			"192.0.2.0/24", "192.0.2", "0.0.0.0", "[2001:db8::1]:80",
		},
		"allow host.docker.internal": {"localhost:80", "127.0.0.1"},
		"the gateway's address":      {gateway.HostAddress},
		"a name within the project":  {"broker:9092"},
		"your own instance":          {"host.docker.internal:29092", "mine:29092"},
	} {
		for _, entry := range entries {
			m, err := isolateText(t, `services: {broker: {ports: ["29092:9092"], extra_hosts: ["mine=host-gateway"]}}`)
			require.NoError(t, err)
			err = m.allowHosts([]string{entry})
			require.ErrorContains(t, err, want, entry)
			require.NotContains(t, err.Error(), "hunter2")
		}
	}
}

func TestRemedyNamesTheBlockedHosts(t *testing.T) {
	m, err := isolateText(t, `services: {a: {ports: ["29092:9092"]}}`)
	require.NoError(t, err)
	require.NoError(t, m.allowHosts([]string{"open.test", "repo.test:443"}))
	p := &Project{model: m, outsideNames: []string{"open.test", "repo.test", "files.test"}}
	for _, c := range []struct{ output, command, want string }{
		{"Failed to connect to Files.test port 443", "./start", "files.test"},
		{"", "curl -s http://repo.test:8080/a.jar", "repo.test:8080"},
		{"connect to 192.0.2.9:80 failed", "./start", "192.0.2.9:80"},
		{"dial tcp 198.18.0.1:443: connection refused", "./start", "repo.test files.test"},
		{"", "./start", "repo.test files.test"},
		{"404 Not Found", "curl https://open.test https://repo.test:443", ""},
		{"invalid listener files.test:29092", "./start", ""},
		{"no such file", "./start", ""},
	} {
		require.Equal(t, c.want, strings.Join(p.blockedHosts(c.output, strings.Fields(c.command)), " "), c)
	}
}

// mockServer greets each connection with its name.
type mockServer struct {
	port        string
	connections atomic.Int64
}

func startMockServer(t *testing.T, host, name string) *mockServer {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	s := &mockServer{port: fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			s.connections.Add(1)
			conn.Write([]byte(name))
			conn.Close()
		}
	}()
	return s
}

func TestOnlyAllowedHostsAreReachable(t *testing.T) {
	image := buildJobImage(t)
	e, err := connect(t.Context())
	require.NoError(t, err)
	defer e.close()
	created, err := createNetwork(t.Context(), e, image, nil, nil)
	require.NoError(t, err)
	t.Cleanup(func() { runDocker(t, "network rm %s", image) })
	bridge := hostAddr(created.subnet, gatewayHost).String() // an address of the host that only this test uses

	allowed, blocked := startMockServer(t, loopback, "allowed"), startMockServer(t, loopback, "blocked")
	byAddress, blockedAddress := startMockServer(t, bridge, "address"), startMockServer(t, bridge, "blocked")
	userInstance := startMockServer(t, loopback, "user")
	services := strings.NewReplacer(
		"$ALLOWED", allowed.port, "$BLOCKED", blocked.port, "$PUBLISHED", userInstance.port,
		"$ADDRESS", bridge+":"+byAddress.port, "$OTHER_ADDRESS", bridge+":"+blockedAddress.port,
	).Replace(`
  server: {image: *job, command: serve 7000 copy, ports: ["$PUBLISHED:7000"]}
  download:
    image: *job
    extra_hosts: ["all-ports.test:host-gateway", "not-allowed.test:host-gateway"]
    command: >
      dial host.docker.internal:$ALLOWED allowed dial host.docker.internal:$BLOCKED refused
      dial all-ports.test:$ALLOWED allowed dial all-ports.test:$PUBLISHED copy
      dial not-allowed.test:$ALLOWED refused dial sub.all-ports.test:$ALLOWED refused
      dial $ADDRESS address dial $OTHER_ADDRESS refused
`)
	p := startJobs(t, image, services, "host.docker.internal:"+allowed.port, "all-ports.test", bridge+":"+byAddress.port)
	download := awaitExit(t, p, "download")
	require.Zero(t, download.state.ExitCode, p.logTail(t.Context(), download))
	require.EqualValues(t, 2, allowed.connections.Load())
	require.EqualValues(t, 1, byAddress.connections.Load())
	for _, s := range []*mockServer{blocked, blockedAddress, userInstance} {
		require.Zero(t, s.connections.Load())
	}
	notes := strings.Join(p.Notes(), "\n")
	require.Contains(t, notes, "services may connect to host.docker.internal:"+allowed.port+", all-ports.test")
	require.Contains(t, notes, "published ports: sub.all-ports.test (--compose-allow-host HOST allows one)")
}
