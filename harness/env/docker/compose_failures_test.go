package docker

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/dockertest"
)

func TestDependenciesAreTransitive(t *testing.T) {
	m, err := isolateText(t, `
services:
  broker: {depends_on: {a: {condition: service_started}, optional: {required: false}}, links: ["b:alias"]}
  a: {depends_on: [c], network_mode: "service:d"}
  b: {pid: "service:e"}
  c: {depends_on: [a]}
  d: {}
  e: {}
  optional: {}
  client: {depends_on: [broker]}
`)
	require.NoError(t, err)
	require.ElementsMatch(t, strings.Fields("broker a b c d e"), m.withDependencies("broker"))
}

func TestProgramTellsBrokersFromJobs(t *testing.T) {
	for command, want := range map[string]string{
		"/etc/kafka/run":                             "/etc/kafka/run",
		"/entrypoint.sh /scripts/run.sh":             "/entrypoint.sh /scripts/run.sh",
		"/entrypoint.sh kafka-topics.sh --create":    "/entrypoint.sh kafka-topics.sh",
		"nats-server --name n1":                      "nats-server",
		"kafka-server-start.sh /conf/one.properties": "kafka-server-start.sh",
		"/bin/sh -c curl -O example.test":            "curl",
		"sh mqbroker -c a.conf":                      "sh mqbroker",
	} {
		require.Equal(t, strings.Fields(want), programOf(strings.Fields(command)), command)
	}
}

// buildJobImage builds testdata/job as an image, and returns its name.
func buildJobImage(t *testing.T) string {
	requireCompose(t)
	job, err := os.ReadFile(buildBinary(t, "./testdata/job"))
	require.NoError(t, err)
	image := "job-" + strings.ToLower(rand.Text()[:8])
	runDocker(t, "build --no-cache --tag %s %s", image, writeTree(t, map[string]string{
		"job": string(job), "Dockerfile": "FROM scratch\nCOPY job /\nLABEL test=" + image + "\n" + `ENTRYPOINT ["/job"]`,
	}))
	t.Cleanup(func() { runDocker(t, "image rm %s", image) })
	return image
}

// startJobs starts a project whose services use the image by the alias *job.
func startJobs(t *testing.T, image, services string, allowed ...string) *Project {
	dir := writeTree(t, map[string]string{"compose.yaml": fmt.Sprintf("x-job: &job %s\nservices:%s", image, services)})
	ctx := context.WithoutCancel(t.Context())
	p, err := OpenProject(ctx, filepath.Join(dir, "compose.yaml"))
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, p.Remove(ctx))
		require.Empty(t, dockertest.Leftovers(t, LabelRun, p.name))
	})
	require.NoError(t, p.AllowHosts(allowed...))
	require.NoError(t, p.Up(ctx))
	return p
}

// awaitExit waits until a service has exited, and returns its container.
func awaitExit(t *testing.T, p *Project, service string) serviceContainer {
	var exited []serviceContainer
	require.Eventually(t, func() bool {
		err := p.refreshContainers(t.Context())
		exited = p.filterContainers(func(ctr serviceContainer) bool { return ctr.service == service && !ctr.state.Running })
		return err == nil && len(exited) > 0
	}, 2*time.Minute, 100*time.Millisecond)
	return exited[0]
}

func TestOnlyFailuresThatAffectABrokerAreErrors(t *testing.T) {
	const (
		download = "\n  download: {image: *job, command: 'dial files.test:80 data'}"
		broker   = "\n  broker: {image: *job, command: serve 7000 x, expose: [7000]"
		after    = "depends_on: {%s: {condition: service_completed_successfully}}"
		remedy   = "isolated from other hosts.*--compose-allow-host files.test:80\n"
	)
	image := buildJobImage(t)
	for name, c := range map[string]struct{ services, wantErr, wantNotes string }{
		"unrelated services": {
			services: broker + ", " + fmt.Sprintf(after, "format") + "}" +
				"\n  format: {image: *job, command: write /f x}" +
				"\n  client: {image: *job, command: read /f x, " + fmt.Sprintf(after, "download") + "}" +
				"\n  misspelt: {image: *job, entrypoint: /absent}",
			wantNotes: "service client was not started, because service download exited.*" +
				"continues.*service download exited with code 1.*" + remedy + ".*service misspelt could not start",
		},
		"a transitive dependency": {
			services: broker + ", depends_on: [proxy]}\n  proxy: {image: *job, command: serve 80 x, depends_on: [download]}",
			wantErr:  "service download exited with code 1.*" + remedy,
		},
		"a dependency that keeps the broker from starting": {
			services: broker + ", " + fmt.Sprintf(after, "download") + "}\n  other: {image: *job, command: serve 80 x}",
			wantErr:  "service download exited with code 1.*" + remedy,
		},
		"one of two brokers": {
			services: broker + "}\n  second: {image: *job, command: serve 7000 y, " + fmt.Sprintf(after, "download") + "}",
			wantErr:  "image and program of broker broker.*service second was not started.*" + remedy,
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := startJobs(t, image, download+c.services)
			awaitExit(t, p, "download")
			if brokers := p.neededBy("broker", isDown); len(brokers) == 0 {
				require.Eventually(t, func() bool { return p.acceptsConnection(t.Context(), "broker:7000") }, time.Minute, 100*time.Millisecond)
			}
			notes, err := p.CheckServices(t.Context(), "7000")
			if c.wantErr != "" {
				require.Regexp(t, "(?s)"+c.wantErr, err)
				return
			}
			require.NoError(t, err)
			require.Regexp(t, "(?s)"+c.wantNotes, strings.Join(notes, "\n"))
		})
	}
}
