// The choice of the engine. It is the docker command's choice, so that a run, its cleanup and the
// user's own commands all see the same containers.

package docker

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/go-connections/tlsconfig"
	"github.com/moby/moby/client"
)

// endpoint is the address of an engine, with its TLS settings.
type endpoint struct {
	host      string
	certDir   string // has ca.pem, cert.pem and key.pem; empty without TLS
	verifyTLS bool
}

// findEndpoint returns the engine that the docker command uses. The precedence is DOCKER_HOST,
// DOCKER_CONTEXT, and then the context selected by `docker context use`.
func findEndpoint() (endpoint, error) {
	found := endpoint{
		host:      cmp.Or(os.Getenv(client.EnvOverrideHost), client.DefaultDockerHost),
		certDir:   os.Getenv(client.EnvOverrideCertPath),
		verifyTLS: os.Getenv(client.EnvTLSVerify) != "",
	}
	source := client.EnvOverrideHost
	dir, name, err := currentContext()
	if err == nil && name != "" {
		source = fmt.Sprintf("the Docker context %q", name)
		found, err = readContext(dir, name)
	}
	if err == nil && strings.HasPrefix(found.host, "ssh:") {
		err = fmt.Errorf("%s uses ssh, which assay does not support (forward the engine's socket with "+
			"`ssh -NL /tmp/engine.sock:/var/run/docker.sock HOST`, and set DOCKER_HOST=unix:///tmp/engine.sock)", source)
	}
	return found, err
}

// currentContext returns the directory of the Docker contexts, and the name of the one in use. The
// name is empty if the environment variables select the engine.
func currentContext() (dir, name string, err error) {
	configDir := os.Getenv("DOCKER_CONFIG")
	if home, err := os.UserHomeDir(); err == nil && configDir == "" {
		configDir = filepath.Join(home, ".docker")
	}
	if configDir == "" || os.Getenv(client.EnvOverrideHost) != "" {
		return "", "", nil
	}
	name = os.Getenv("DOCKER_CONTEXT")
	if name == "" {
		var config struct{ CurrentContext string }
		if err := readJSON(filepath.Join(configDir, "config.json"), &config); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", "", fmt.Errorf("find the Docker context in use: %w", err)
		}
		name = config.CurrentContext
	}
	if name == "default" {
		return "", "", nil
	}
	return filepath.Join(configDir, "contexts"), name, nil
}

// readContext returns the engine of a Docker context. Docker stores a context in directories named
// after the SHA-256 hash of its name.
func readContext(dir, name string) (endpoint, error) {
	hash := sha256.Sum256([]byte(name))
	id := hex.EncodeToString(hash[:])
	var meta struct {
		Endpoints map[string]struct {
			Host          string
			SkipTLSVerify bool
		}
	}
	if err := readJSON(filepath.Join(dir, "meta", id, "meta.json"), &meta); err != nil {
		return endpoint{}, fmt.Errorf("read the Docker context %q (`docker context ls` lists them): %w", name, err)
	}
	engine := meta.Endpoints["docker"]
	if engine.Host == "" {
		return endpoint{}, fmt.Errorf("the Docker context %q names no engine (set DOCKER_HOST)", name)
	}
	if certDir := filepath.Join(dir, "tls", id, "docker"); exists(certDir) {
		return endpoint{host: engine.Host, certDir: certDir, verifyTLS: !engine.SkipTLSVerify}, nil
	}
	return endpoint{host: engine.Host}, nil
}

// newClient returns a client of the engine. It does not connect yet.
func (e endpoint) newClient() (*client.Client, error) {
	var options []client.Opt
	if e.certDir != "" {
		config, err := tlsconfig.Client(tlsconfig.Options{
			CAFile:             filepath.Join(e.certDir, "ca.pem"),
			CertFile:           filepath.Join(e.certDir, "cert.pem"),
			KeyFile:            filepath.Join(e.certDir, "key.pem"),
			InsecureSkipVerify: !e.verifyTLS,
		})
		if err != nil {
			return nil, err
		}
		options = append(options, client.WithHTTPClient(&http.Client{
			Transport: &http.Transport{TLSClientConfig: config}, CheckRedirect: client.CheckRedirect,
		}))
	}
	return client.New(append(options, client.WithHost(e.host), client.WithAPIVersionFromEnv())...)
}

// environment returns the variables that make a child process use the engine.
func (e endpoint) environment() []string {
	verify := ""
	if e.verifyTLS {
		verify = "1"
	}
	return []string{
		client.EnvOverrideHost + "=" + e.host, client.EnvOverrideCertPath + "=" + e.certDir, client.EnvTLSVerify + "=" + verify,
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func readJSON(path string, dst any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, dst); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
