// The lifecycle of a user's Compose project.

package docker

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/client"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/internal/fleet"
)

// Project is a private instance of a user's Compose file. Its resources have the labels of a run,
// so Clean removes them if the process dies. Call Up, then Assign, and finally Remove.
type Project struct {
	name    string
	dir     string
	command []string // runs Docker Compose
	model   *model
	engine  *engine
	rules   fleet.Rulebook

	changing   sync.Mutex                // held while containers are created or changed; guards the next four
	nodes      map[harness.NodeID]string // container IDs
	agents     map[string]string         // by container ID: the agent container in its network namespace
	agentImage string
	removed    bool

	mu      sync.Mutex // guards members; held for its access only
	members []member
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

// OpenProject lets Docker Compose read a file. It creates nothing.
func OpenProject(ctx context.Context, file string) (p *Project, err error) {
	if file, err = filepath.Abs(file); err != nil {
		return nil, err
	}
	if info, err := os.Stat(file); err != nil {
		return nil, errors.Unwrap(err)
	} else if info.IsDir() {
		return nil, errors.New("it is a directory (want a Compose file)")
	}
	p = &Project{name: "assay-" + strings.ToLower(rand.Text()[:10]), dir: filepath.Dir(file), agents: make(map[string]string)}
	if p.command, err = FindCompose(ctx); err != nil {
		return nil, err
	}
	config, err := p.compose(ctx, nil, "--file", file, "config")
	if err != nil {
		return nil, err
	}
	if p.model, err = isolate(config, labels(p.name, nil)); err != nil {
		return nil, err
	}
	p.engine, err = connect(ctx, slog.New(slog.DiscardHandler))
	return p, err
}

// Name returns the project name.
func (p *Project) Name() string { return p.name }

// compose runs Docker Compose and returns its standard output.
func (p *Project) compose(ctx context.Context, stdin []byte, args ...string) ([]byte, error) {
	args = slices.Concat(p.command[1:], []string{"--project-name", p.name, "--project-directory", p.dir}, args)
	cmd := exec.CommandContext(ctx, p.command[0], args...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(stdin), &stderr, pingTime
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	out, err := cmd.Output()
	if err != nil {
		lines := strings.FieldsFunc(stderr.String(), func(r rune) bool { return r == '\n' || r == '\r' })
		last := strings.Join(lines[max(0, len(lines)-saidLines):], "; ")
		return nil, fmt.Errorf("%s failed (%w): %.1000s", strings.Join(p.command, " "), err, last)
	}
	return out, nil
}

// Up starts the services. The model may contain secrets, so it is never written to a file.
func (p *Project) Up(ctx context.Context) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	config, err := yaml.Marshal(p.model.root)
	if err != nil {
		return err
	}
	if _, err = p.compose(ctx, config, "--file", "-", "up", "--detach"); ctx.Err() != nil {
		time.Sleep(2 * time.Second) // the engine completes the requests of an interrupted client
	}
	return err
}

// Remove removes everything that has the project's label. Only the first call has an effect.
func (p *Project) Remove(ctx context.Context) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	if p.removed {
		return nil
	}
	p.removed = true
	defer p.engine.close()
	ours := func(marks map[string]string) bool { return marks[LabelRun] == p.name }
	_, _ = sweep(ctx, p.engine, ours) // the second pass reports errors, and finds late containers
	_, err := sweep(ctx, p.engine, ours)
	built, failed := p.engine.api.ImageList(ctx, client.ImageListOptions{Filters: p.filter()})
	for _, image := range built.Items {
		_, failed := p.engine.api.ImageRemove(ctx, image.ID, client.ImageRemoveOptions{Force: true, PruneChildren: true})
		err = errors.Join(err, gone(failed))
	}
	return errors.Join(err, failed)
}

func (p *Project) filter() client.Filters {
	return make(client.Filters).Add("label", LabelRun+"="+p.name)
}
