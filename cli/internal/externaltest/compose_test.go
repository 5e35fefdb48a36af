package externaltest

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/owner"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// The variable MINE names the user's own image, container, network and volumes.
const composeFile = `
x-broker: &broker {image: "${MINE}", restart: always}
services:
  one:
    <<: *broker
    command: /conf/n1.yaml
    container_name: ${MINE}
    volumes: ["./conf:/conf:ro", "named:/data"]
  two:
    <<: *broker
    command: /conf/n2.yaml
    tmpfs: /cache
    volumes: ["./conf:/conf:ro", "outside:/data"]
  three:
    <<: *broker
    command: /conf/n3.yaml
    ports: ["39092:9092"]
    volumes: ["./conf:/conf:ro", "./data:/data"]
volumes:
  named: {name: "${MINE}-named"}
  outside: {name: "${MINE}", external: true}
networks:
  default: {name: "${MINE}", external: true}
`

const composeNode = `
id: %d
mode: isr
data: /data/node
listen: 0.0.0.0:9092
peer: 0.0.0.0:9192
options: {preset: vendor, min.insync.replicas: "2"}
nodes:
  - {id: 1, kafka: "%[2]s:9092", peer: "%[2]s:9192"}
  - {id: 2, kafka: "two:9092", peer: "two:9192"}
  - {id: 3, kafka: "localhost:39092", peer: "three:9192"}
`

func dockerCLI(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("docker", args...).CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

// composeDir returns a directory with assay and a Compose file of three reference brokers. It also
// creates the resources that the file names. Their cleanup fails if a run has removed one.
func composeDir(t *testing.T) string {
	trials.Integration(t, "needs Docker Compose")
	if exec.Command("sh", "-c", "docker info && { docker compose version || command -v docker-compose; }").Run() != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI needs Docker Compose")
		t.Skip("needs a Docker engine and Docker Compose")
	}
	dir, userResource := t.TempDir(), "mine-"+strings.ToLower(rand.Text()[:8])
	binary, err := os.ReadFile(programtest.Assay(t))
	require.NoError(t, err)
	files := map[string]string{
		"assay": string(binary), "compose.yaml": composeFile, ".env": "MINE=" + userResource,
		"Dockerfile": "FROM scratch\nCOPY assay /\n" + `ENTRYPOINT ["/assay", "node", "--config"]`,
	}
	for id := 1; id <= 3; id++ {
		files[fmt.Sprintf("conf/n%d.yaml", id)] = fmt.Sprintf(composeNode, id, userResource)
	}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "conf"), 0o755))
	for name, content := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755))
	}
	create := func(kind, name string, args ...string) {
		dockerCLI(t, append([]string{kind}, args...)...)
		t.Cleanup(func() { dockerCLI(t, kind, "rm", name) })
	}
	create("image", userResource, "build", "--no-cache", "--tag", userResource, dir)
	create("container", userResource, "create", "--name", userResource, userResource)
	create("network", userResource, "create", userResource)
	create("volume", userResource, "create", userResource)
	create("volume", userResource+"-named", "create", userResource+"-named")
	return dir
}

// composeRun is an assay process with a Compose project.
type composeRun struct {
	*exec.Cmd
	t           *testing.T
	project     string
	lines       *bufio.Scanner // standard error
	stdout, log bytes.Buffer
}

func startCompose(t *testing.T, dir, args string) *composeRun {
	args = "run --target kafka --compose compose.yaml --json --seed 1 --set replication.factor=3 " + args
	r := &composeRun{t: t, Cmd: exec.CommandContext(t.Context(), "./assay", strings.Fields(args)...)}
	r.Dir, r.Stdout = dir, &r.stdout
	r.Cancel = func() error { return r.Process.Signal(os.Interrupt) }
	stderr, err := r.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, r.Start())
	r.lines = bufio.NewScanner(io.TeeReader(stderr, &r.log))
	r.project = r.await("starting Compose project ")
	return r
}

// await waits for a text on standard error, and returns the rest of its line.
func (r *composeRun) await(text string) string {
	for r.lines.Scan() {
		if _, rest, ok := strings.Cut(r.lines.Text(), text); ok {
			return rest
		}
	}
	require.FailNow(r.t, "assay did not print "+text, r.log.String())
	return ""
}

// resources lists the project's containers, networks and volumes by name, not by assay's labels.
func (r *composeRun) resources() (ids string) {
	for _, list := range []string{"ps -a", "network ls", "volume ls"} {
		ids += dockerCLI(r.t, strings.Fields(list+" -q --filter name="+r.project)...)
	}
	return ids
}

// finish returns the summary, and checks that nothing is left.
func (r *composeRun) finish() (s judge.Summary) {
	for r.lines.Scan() {
		r.t.Log(r.lines.Text())
	}
	_ = r.Wait() // the summary has the exit code
	require.NoError(r.t, json.Unmarshal(r.stdout.Bytes(), &s), r.log.String())
	require.Empty(r.t, r.resources())
	require.NoDirExists(r.t, filepath.Join(r.Dir, "data"))
	return s
}

func TestComposeSafeSettingsSurviveFaults(t *testing.T) {
	r := startCompose(t, composeDir(t), "--nemesis kill,pause,restart,partition --interval 5s --time 25s")
	s := r.finish()
	require.Equal(t, judge.ExitValid, s.Exit, r.stdout.String())
	require.Contains(t, r.log.String(), "n1 is one, n2 is two, n3 is three")
	require.Contains(t, r.log.String()+r.stdout.String(), "/cache is a tmpfs")
	for name, effect := range map[string]string{
		"kill": "stopped responding", "pause": "stopped responding", "restart": "stopped responding", "partition": "packets dropped",
	} {
		measured := func(f judge.FaultRecord) bool { return f.Name == name && strings.Contains(f.Effect, effect) }
		require.True(t, slices.ContainsFunc(s.Faults, measured), "%s in %+v", name, s.Faults)
	}
}

func TestComposeAcksOneLosesWrites(t *testing.T) {
	r := startCompose(t, composeDir(t), "--set acks=1 --nemesis partition:leader/alone --interval 10s --time 20s")
	s := r.finish()
	require.Equal(t, judge.ExitPermitted, s.Exit, r.stdout.String())
	require.True(t, slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == checker.LostWrite }))
}

func TestComposeRecordsAllowedHosts(t *testing.T) {
	const flags = "--compose-allow-host files.test:443 --compose-allow-host mirror.test" // no service connects to them
	s := startCompose(t, composeDir(t), "--nemesis none --time 2s "+flags).finish()
	require.Contains(t, s.Reproduce, flags)
	require.Contains(t, s.Settings, histories.EffectiveSetting{
		Name: "compose-allow-host", Value: "files.test:443 mirror.test", Source: histories.SourceStated,
	})
}

func TestComposeLeavesNothing(t *testing.T) {
	dir := composeDir(t)
	t.Run("Ctrl-C during start-up", func(t *testing.T) {
		r := startCompose(t, dir, "")
		for deadline := time.Now().Add(waitTimeout); r.resources() == ""; {
			require.True(t, time.Now().Before(deadline))
		}
		require.NoError(t, r.Process.Signal(os.Interrupt))
		require.NotEqual(t, judge.ExitValid, r.finish().Exit)
	})
	t.Run("Ctrl-C during a fault", func(t *testing.T) {
		r := startCompose(t, dir, "--nemesis pause --interval 4s")
		r.await("does not respond")
		require.NoError(t, r.Process.Signal(os.Interrupt))
		r.finish()
	})
	t.Run("clean after SIGKILL", func(t *testing.T) {
		r := startCompose(t, dir, "")
		r.await("partitions:")
		label := dockerCLI(t, "network", "inspect", "--format", `{{index .Labels "assay.owner"}}`, r.project+"_default")
		creator, err := owner.Parse(strings.TrimSpace(label))
		require.NoError(t, err)
		envs := experiment.Standard().Environments
		env := envs[slices.IndexFunc(envs, func(e experiment.Environment) bool { return e.Name == experiment.EnvDocker })]
		require.NoError(t, r.Process.Signal(syscall.SIGKILL))
		require.Error(t, r.Wait())
		for deadline := time.Now().Add(waitTimeout); r.resources() != ""; {
			// This is assay clean, limited to one process so that it does not disturb other tests.
			_, err := env.Clean(t.Context(), experiment.CleanOptions{PID: creator.PID})
			require.True(t, time.Now().Before(deadline), err)
		}
	})
}
