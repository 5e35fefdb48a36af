package docker

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// The server and its Format command each print what they may do beyond Docker's defaults.
func TestOnlyTheAgentHasExtraPrivileges(t *testing.T) {
	dockertest.RequireDocker(t)
	program, err := os.ReadFile(nodeProgram(t))
	require.NoError(t, err)
	build := func() (io.Reader, error) {
		const dockerfile = "FROM scratch\nCOPY setuid /bin/\nVOLUME /bin\nUSER 1000\n"
		return buildTar(tarFile{"Dockerfile", 0o644, []byte(dockerfile)}, tarFile{"setuid", 0o755, program})
	}
	for name, disk := range map[string]*Disk{"volume": nil, "disk": {}} {
		for _, c := range []struct{ name, user, command, wantIDs string }{
			{"root", "0", "privileges", "0 0"},
			{"user", "", "privileges", "1000 1000"},
			{"setuid", "0", "setuid-privileges", "1000 0"},
		} {
			t.Run(name+"/"+c.name, func(t *testing.T) {
				f := startFixtureFor(t, probeTarget{disk: disk, editContainer: func(to *target.Container) {
					to.Build, to.User = build, c.user
					to.Format, to.Command = []string{binaryPath, c.command}, []string{binaryPath, c.command, probeConfig}
				}}, 2)
				slow := func(rule *harness.Rule) { rule.DelayMin, rule.DelayMax = time.Millisecond, time.Millisecond }
				f.applyRules(twoWayRules("n1", "n2", slow)...) // the next start has a delay daemon
				f.restartFirstNode(f.cluster.Kill)

				ofAgent := runDocker(t, "exec %s %s privileges", f.cluster.nodes[0].name, binaryPath)
				want := []string{"CapEff", "CapBnd", "trace", "delay-socket"}
				if disk != nil {
					want = append(want, "user-namespace", "unshare", "trace-init", "disk-socket")
				}
				for _, privilege := range want {
					require.Contains(t, ofAgent, privilege, "the check must be able to find it")
				}

				_, err := f.cluster.engine.api.ContainerStatPath(t.Context(), f.cluster.nodes[0].name,
					client.ContainerStatPathOptions{Path: "/.assay/rules.json"})
				require.NoError(t, err, "the check must look where the agent's files are")

				require.NoError(t, f.cluster.Stop(t.Context()))
				log, err := os.ReadFile(filepath.Join(f.cluster.logDir, "n1.log"))
				require.NoError(t, err)
				none := "privileges of " + c.wantIDs + ": []"
				require.Equal(t, []string{none, none, none}, regexp.MustCompile("privileges of .*").FindAllString(string(log), -1))
			})
		}
	}
}

// replaceInCreateRequests makes the engine create containers with other settings than assay asks for.
func replaceInCreateRequests(t *testing.T, old, replacement string) {
	dockertest.RequireDocker(t)
	t.Setenv(client.EnvOverrideHost, startEngineProxy(t, func(r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/containers/create") {
			body, _ := io.ReadAll(r.Body)
			body = bytes.ReplaceAll(body, []byte(old), []byte(replacement))
			r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		}
	}))
}

func TestEngineThatCannotProvideTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		old, replacement string
		format           []string
	}{
		"no device":              {old: "/dev/fuse", replacement: "/dev/no-fuse"},
		"rejected capability":    {old: "SYS_ADMIN", replacement: "UNKNOWN"},
		"failed mount":           {old: "SYS_ADMIN", replacement: "NET_RAW"},
		"failed mount of format": {old: "SYS_ADMIN", replacement: "NET_RAW", format: []string{binaryPath, "privileges"}},
	} {
		t.Run(name, func(t *testing.T) {
			replaceInCreateRequests(t, c.old, c.replacement)
			p := probeTarget{disk: &Disk{}, editContainer: func(to *target.Container) { to.Format = c.format }}
			err := newFixtureFor(t, p, 1).cluster.Start(t.Context())
			require.ErrorAs(t, err, new(*DiskError))
			t.Log(err)
		})
	}
}

func TestFailingServerIsNoDiskError(t *testing.T) {
	p := probeTarget{disk: &Disk{}, editContainer: func(c *target.Container) { c.Command = []string{binaryPath, "reject-settings"} }}
	err := newFixtureFor(t, p, 1).cluster.Start(t.Context())
	require.ErrorIs(t, err, harness.ErrNodeExited)
	require.NotErrorAs(t, err, new(*DiskError))
}

// Without CAP_SYS_PTRACE, the agent cannot hold a thread of another user.
func TestDiskReportsThatNoWriteCanOverlapASync(t *testing.T) {
	for capability, want := range map[string]bool{"SYS_PTRACE": false, "NET_RAW": true} {
		t.Run(capability, func(t *testing.T) {
			replaceInCreateRequests(t, "SYS_PTRACE", capability)
			p := probeTarget{disk: &Disk{}, editContainer: func(c *target.Container) { c.User = "1000" }}
			f := diskFixture{startFixtureFor(t, p, 1)}
			heal := f.healFunc(f.cluster.disks.SlowDisk(t.Context(), "n1", 20*time.Millisecond, 20*time.Millisecond))
			require.Empty(t, f.fileOp("append", 1)+f.fileOp("sync", 0))
			f.requireEffect(f.cluster.disks.CutPower(t.Context(), "n1"))
			heal()
			require.Equal(t, want, f.cluster.disks.BlockedOverlap())
		})
	}
}
