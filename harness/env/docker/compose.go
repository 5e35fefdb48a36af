// The lifecycle of a user's Compose project. Its model is the output of `docker compose config`,
// rewritten for isolation. assay adds a gateway container, through which clients reach the isolated
// networks, and an agent sidecar for each broker, which applies network faults.

package docker

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/internal/nodes/gateway"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/text"
)

// Project is a private instance of a user's Compose file. Its resources have the labels of a run,
// so Clean removes them if the process dies. Call Up to start it, then Assign to map brokers to
// containers, and finally Remove.
type Project struct {
	name        string
	dir         string
	command     []string // runs Docker Compose
	model       *model
	secrets     *secret.Set // never shown in errors
	credentials []string    // those of secrets that are certain
	engine      *engine
	gateway     *gateway.Client // set by Up
	rules       fleet.NetworkRules
	exits       fleet.Exits

	changeMu   sync.Mutex                // held while containers are created or changed; guards the next four fields
	nodes      map[harness.NodeID]string // container IDs
	agents     map[string]string         // by container ID: the agent container in its network namespace
	agentImage string
	removed    bool

	mu           sync.Mutex // guards the next three fields; held only briefly
	containers   []serviceContainer
	outsideNames []string // names outside the project that services have looked up
	unreachable  []string // the errors from connecting to allowed hosts
}

// FindCompose returns the command that runs Docker Compose.
func FindCompose(ctx context.Context) ([]string, error) {
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil {
		return []string{"docker", "compose"}, nil
	}
	if _, err := exec.LookPath("docker-compose"); err != nil {
		return nil, errors.New("neither `docker compose` nor docker-compose is installed")
	}
	return []string{"docker-compose"}, nil
}

// OpenProject loads a Compose file and its override files with Docker Compose. It creates no
// resources.
func OpenProject(ctx context.Context, file string, overrides ...string) (*Project, error) {
	files, override, err := projectFiles(append([]string{file}, overrides...))
	if err != nil {
		return nil, err
	}
	p := &Project{
		name:   "assay-" + strings.ToLower(rand.Text()[:10]),
		dir:    filepath.Dir(files[0]),
		agents: make(map[string]string),
	}
	if p.command, err = FindCompose(ctx); err != nil {
		return nil, err
	}
	root, err := p.readConfig(ctx, files)
	if err != nil {
		return nil, err
	}
	p.secrets, p.credentials = findSecrets(root)
	if p.engine, err = connect(ctx); err != nil {
		return nil, err
	}
	p.model, err = isolate(root, p.name, func(image string) bool {
		_, err := p.engine.api.ImageInspect(ctx, image)
		return !errdefs.IsNotFound(err)
	})
	if err != nil {
		p.engine.close()
		return nil, err
	}
	if override != "" {
		p.model.addNote("%s was applied, as Compose does by default", override)
	}
	return p, nil
}

// readConfig returns the merged model that `docker compose config` prints for the files.
func (p *Project) readConfig(ctx context.Context, files []string) (mapping, error) {
	var args []string
	displayCommand := slices.Clone(p.command)
	for _, file := range files {
		args, displayCommand = append(args, "--file", file), append(displayCommand, "-f", text.ShellWord(file))
	}
	config, stderr, err := p.runCompose(ctx, nil, append(args, "config")...)
	if err != nil {
		return nil, configError(append(displayCommand, "config"), stderr)
	}
	root, err := yamlfile.Decode[mapping](config)
	if err != nil {
		return nil, fmt.Errorf("reading the output of Docker Compose: %w", err)
	}
	return root, nil
}

// Name returns the project name.
func (p *Project) Name() string { return p.name }

// runCompose runs Docker Compose and returns its standard output and error, which can contain
// secrets.
func (p *Project) runCompose(ctx context.Context, stdin []byte, args ...string) (string, string, error) {
	args = slices.Concat(p.command[1:], []string{"--project-name", p.name, "--project-directory", p.dir}, args)
	cmd := exec.CommandContext(ctx, p.command[0], args...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(stdin), &stderr, pingTimeout
	if p.engine != nil { // reading the configuration needs no engine
		cmd.Env = append(cmd.Environ(), p.engine.endpoint.environment()...)
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	out, err := cmd.Output()
	return string(out), stderr.String(), err
}

// prepare creates the networks, volumes and gateway that the model refers to.
func (p *Project) prepare(ctx context.Context) (err error) {
	p.engine.startReaper(p.name)
	if p.agentImage, err = buildAgentImage(ctx, p.engine); err != nil {
		return err
	}
	mounts, err := p.createVolumes(ctx)
	if err != nil {
		return err
	}
	cfg, err := p.createGateway(ctx, mounts)
	if err != nil {
		return err
	}
	p.gateway, err = p.engine.startGateway(ctx, p.gatewayName(), func(output io.Reader, input io.Writer) (*gateway.Client, error) {
		return gateway.Connect(output, input, cfg, projectRouter{p})
	})
	if err != nil {
		return fmt.Errorf("start the gateway: %w", err)
	}
	for _, v := range p.model.volumes {
		if err := p.fillVolume(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// Up starts the services, except those that wait for a failed one. CheckServices then tells whether
// the brokers are affected. The model may contain secrets, so it is never written to a file.
func (p *Project) Up(ctx context.Context) error {
	p.changeMu.Lock()
	defer p.changeMu.Unlock()
	defer func() {
		if ctx.Err() != nil {
			time.Sleep(2 * time.Second) // the engine completes the requests of an interrupted client
		}
	}()
	if err := p.prepare(ctx); err != nil {
		return err
	}
	config, err := yaml.Marshal(p.model.root)
	if err != nil {
		return err
	}
	return p.startServices(ctx, config)
}

// startServices runs `up`. That can stop at the first failure, so it is repeated for the services
// that remain.
func (p *Project) startServices(ctx context.Context, config []byte) error {
	var selected []string
	for {
		args := []string{"--file", "-", "up", "--detach"}
		if selected != nil {
			args = slices.Concat(args, []string{"--no-deps", "--no-recreate"}, selected)
		}
		stderr, err := p.runUp(ctx, config, args)
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%s failed (%w)%s", strings.Join(p.command, " "), err, redactedTail(stderr, p.secrets))
		if p.refreshContainers(ctx) != nil || len(p.filterContainers(blocksDependents)) == 0 {
			return err
		}
		// Compose 1 creates no container for a blocked service, and CheckServices needs to see it.
		if _, _, createErr := p.runCompose(ctx, config, "--file", "-", "create", "--no-recreate"); createErr != nil {
			return errors.Join(err, p.failures(ctx))
		}
		if err := p.refreshContainers(ctx); err != nil {
			return err
		}
		remaining, pending := p.unblockedServices()
		switch {
		case !pending:
			return nil
		case selected != nil && len(remaining) >= len(selected):
			return errors.Join(err, p.failures(ctx))
		}
		selected = remaining
	}
}

// runUp runs a Compose command that may build images, and returns its standard error. It repeats
// the command if a build lost a race for the layer cache, because `up` cannot disable that cache.
func (p *Project) runUp(ctx context.Context, config []byte, args []string) (string, error) {
	const maxAttempts = 4
	for attempt := 1; ; attempt++ {
		stdout, stderr, err := p.runCompose(ctx, config, args...)
		if err == nil || attempt == maxAttempts || !lostCacheRace(stdout+stderr) {
			return stderr, err
		}
	}
}

// Remove removes everything that has the project's label. Only the first call has an effect.
func (p *Project) Remove(ctx context.Context) error {
	p.changeMu.Lock()
	defer p.changeMu.Unlock()
	if p.removed {
		return nil
	}
	p.removed = true
	defer p.engine.close()
	inProject := func(labelSet map[string]string) bool { return labelSet[LabelRun] == p.name }
	_, _ = removeResources(ctx, p.engine, inProject) // the second pass reports errors, and finds late containers
	_, err := removeResources(ctx, p.engine, inProject)
	built, listErr := p.engine.api.ImageList(ctx, client.ImageListOptions{Filters: p.labelFilter()})
	for _, image := range built.Items {
		_, removeErr := p.engine.api.ImageRemove(ctx, image.ID, client.ImageRemoveOptions{Force: true, PruneChildren: true})
		err = errors.Join(err, ignoreNotFound(removeErr))
	}
	return errors.Join(err, listErr)
}

func (p *Project) labelFilter() client.Filters {
	return make(client.Filters).Add("label", LabelRun+"="+p.name)
}
