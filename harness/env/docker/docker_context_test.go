package docker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"
)

// writeDockerConfig creates a Docker CLI configuration directory whose current context is name. It
// defines one context, "colima", which points to host.
func writeDockerConfig(t *testing.T, name, host string) string {
	t.Helper()
	dir := t.TempDir()
	for _, key := range []string{client.EnvOverrideHost, client.EnvOverrideCertPath, client.EnvTLSVerify, "DOCKER_CONTEXT"} {
		t.Setenv(key, "")
	}
	t.Setenv("DOCKER_CONFIG", dir)
	write := func(path, text string) {
		path = filepath.Join(dir, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	write("config.json", `{"auths":{},"currentContext":"`+name+`"}`)
	// The SHA-256 of "colima".
	write("contexts/meta/f24fd3749c1368328e2b149bec149cb6795619f244c5b584e844961215dadd16/meta.json",
		`{"Name":"colima","Metadata":{"Description":"colima"},"Endpoints":{"docker":{"Host":"`+host+`","SkipTLSVerify":false}}}`)
	return dir
}

func TestCurrentContextSelectsEngine(t *testing.T) {
	writeDockerConfig(t, "colima", "unix:///nowhere/colima.sock")
	require.ErrorContains(t, Available(t.Context()), "cannot reach the Docker engine at unix:///nowhere/colima.sock")
}

func TestFindEndpoint(t *testing.T) {
	const host = "unix:///nowhere/colima.sock"
	requireEndpoint := func(t *testing.T, want endpoint) {
		t.Helper()
		environment := os.Environ()
		got, err := findEndpoint()
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, environment, os.Environ(), "the user's other tests keep their engine")
	}
	t.Run("DOCKER_CONTEXT overrides the current context", func(t *testing.T) {
		writeDockerConfig(t, "default", host)
		t.Setenv("DOCKER_CONTEXT", "colima")
		requireEndpoint(t, endpoint{host: host})
	})
	t.Run("TLS certificates", func(t *testing.T) {
		dir := writeDockerConfig(t, "colima", host)
		certDir := filepath.Join(dir, "contexts", "tls", "f24fd3749c1368328e2b149bec149cb6795619f244c5b584e844961215dadd16", "docker")
		require.NoError(t, os.MkdirAll(certDir, 0o755))
		requireEndpoint(t, endpoint{host: host, certDir: certDir, verifyTLS: true})
		require.ErrorContains(t, Available(t.Context()), "ca.pem")
	})
	t.Run("DOCKER_HOST wins", func(t *testing.T) {
		writeDockerConfig(t, "colima", host)
		t.Setenv(client.EnvOverrideHost, "unix:///nowhere/other.sock")
		requireEndpoint(t, endpoint{host: "unix:///nowhere/other.sock"})
	})
	t.Run("default context", func(t *testing.T) {
		writeDockerConfig(t, "", host)
		requireEndpoint(t, endpoint{host: client.DefaultDockerHost})
	})
	t.Run("missing context", func(t *testing.T) {
		writeDockerConfig(t, "gone", host)
		_, err := findEndpoint()
		require.ErrorContains(t, err, `read the Docker context "gone"`)
	})
	t.Run("uses ssh", func(t *testing.T) {
		writeDockerConfig(t, "colima", "ssh://me@build.invalid")
		_, err := findEndpoint()
		require.ErrorContains(t, err, `the Docker context "colima" uses ssh`)
		t.Setenv(client.EnvOverrideHost, "ssh://me@build.invalid")
		_, err = findEndpoint()
		require.ErrorContains(t, err, "DOCKER_HOST uses ssh")
	})
}
