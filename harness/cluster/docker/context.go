package docker

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/moby/client"
)

// followContext has this process use the engine that the command `docker` would use: that of
// DOCKER_HOST, else of DOCKER_CONTEXT, else of the context that `docker context use` has chosen.
// The client libraries know the first only, so the others are put into this process's environment.
func followContext() error {
	if os.Getenv(client.EnvOverrideHost) != "" {
		return nil
	}
	dir := os.Getenv("DOCKER_CONFIG")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil //nolint:nilerr // without a home there are no contexts
		}
		dir = filepath.Join(home, ".docker")
	}
	name := os.Getenv("DOCKER_CONTEXT")
	if name == "" {
		var config struct{ CurrentContext string }
		if err := readJSON(filepath.Join(dir, "config.json"), &config); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("find the Docker context in use: %w", err)
		}
		name = config.CurrentContext
	}
	if name == "" || name == "default" {
		return nil
	}
	return enterContext(filepath.Join(dir, "contexts"), name)
}

// enterContext puts a context into this process's environment. Docker keeps it in files that are
// named by the hash of its name.
func enterContext(dir, name string) error {
	hash := sha256.Sum256([]byte(name))
	id := hex.EncodeToString(hash[:])
	var meta struct {
		Endpoints map[string]struct {
			Host          string
			SkipTLSVerify bool
		}
	}
	if err := readJSON(filepath.Join(dir, "meta", id, "meta.json"), &meta); err != nil {
		return fmt.Errorf("read the Docker context %q (`docker context ls` lists them): %w", name, err)
	}
	engine := meta.Endpoints["docker"]
	switch {
	case engine.Host == "":
		return fmt.Errorf("the Docker context %q names no engine (set DOCKER_HOST)", name)
	case strings.HasPrefix(engine.Host, "ssh:"):
		return fmt.Errorf("the Docker context %q uses ssh, which assay does not support (forward the engine's socket, "+
			"and set DOCKER_HOST)", name)
	}
	set := map[string]string{client.EnvOverrideHost: engine.Host}
	if keys := filepath.Join(dir, "tls", id, "docker"); exists(keys) {
		set[client.EnvOverrideCertPath], set[client.EnvTLSVerify] = keys, "1"
		if engine.SkipTLSVerify {
			set[client.EnvTLSVerify] = ""
		}
	}
	for key, value := range set {
		if err := os.Setenv(key, value); err != nil {
			return fmt.Errorf("use the Docker context %q: %w", name, err)
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func readJSON(path string, to any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, to); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
