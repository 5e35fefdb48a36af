package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// thirdPartyDockerfile describes a typical third-party image, with a user, a working directory, a
// volume, a health check and an entry point.
const thirdPartyDockerfile = `FROM scratch
COPY foreign /srv/foreign
WORKDIR /srv
USER 1000
ENV KIND=foreign
EXPOSE 7000
VOLUME /cache
HEALTHCHECK CMD ["/srv/foreign", "/no/such/config"]
ENTRYPOINT ["./foreign", "from the \"image\""]
CMD ["/etc/probe/config.json"]
`

// thirdPartyBuildContext returns a build context that contains the testdata/foreign binary.
func thirdPartyBuildContext(t testing.TB, dockerfile string) func() (io.Reader, error) {
	t.Helper()
	program, err := os.ReadFile(buildBinary(t, "../testdata/foreign"))
	require.NoError(t, err)
	return func() (io.Reader, error) {
		return buildTar(tarFile{"Dockerfile", 0o644, []byte(dockerfile)}, tarFile{"foreign", 0o755, program})
	}
}

// thirdPartyProbes returns a probe target whose nodes run the command of a third-party image.
func thirdPartyProbes(change func(*target.Container)) probeTarget {
	return probeTarget{editContainer: func(c *target.Container) {
		c.Command = nil
		change(c)
	}}
}

func TestThirdPartyImageRunsAsNode(t *testing.T) {
	files := thirdPartyBuildContext(t, thirdPartyDockerfile)
	f := startFixtureFor(t, thirdPartyProbes(func(c *target.Container) {
		c.Build, c.Env = files, []string{"EXTRA=a=b"}
	}), 2)
	self := f.call("n1", request{Op: "self"}).Self
	require.Equal(t, []string{"./foreign", `from the "image"`, "/etc/probe/config.json"}, self.Args, "the image's entry point and command")
	require.Equal(t, "/srv", self.Dir)
	require.Equal(t, 1000, self.UID)
	require.Contains(t, self.Env, "KIND=foreign")
	require.Contains(t, self.Env, "EXTRA=a=b")
	require.NotContains(t, fmt.Sprint(self.Env), agent.FilesEnv)

	e := f.cluster.engine
	info, err := e.api.ContainerInspect(t.Context(), f.cluster.nodes[0].name, client.ContainerInspectOptions{})
	require.NoError(t, err)
	if health := info.Container.State.Health; health != nil { // Podman reports an empty one
		require.Empty(t, health.Status)
	}
	for port, bindings := range info.Container.HostConfig.PortBindings { // Podman lists it without bindings
		require.Empty(t, bindings, "port %v, which the image exposes, is not published", port)
	}

	f.call("n1", request{Op: "write", N: 1000})
	_, err = f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Equal(t, int64(1000), f.call("n1", request{Op: "size"}).Size, "data survives a kill")
	effect, err := f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 killed, its disk with 1000 bytes deleted"}, effect)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Zero(t, f.call("n1", request{Op: "size"}).Size)
}

// A node that is unaware of assay is still partitioned after a restart. Even the datagrams that a
// probe sends before it listens must not reach its peers.
func TestThirdPartyNodeStaysPartitionedAfterRestart(t *testing.T) {
	files := thirdPartyBuildContext(t, thirdPartyDockerfile)
	f := startFixtureFor(t, thirdPartyProbes(func(c *target.Container) { c.Build = files }), 2)
	require.True(t, f.canReach("n1", "n2"))
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	require.False(t, f.canReach("n1", "n2"))
	f.requireStartupDatagrams(f.cluster.Kill, 0)
	f.requireStartupDatagrams(f.cluster.Shutdown, 0)
	f.requireStartupDatagrams(f.cluster.Wipe, 0)
	require.False(t, f.canReach("n1", "n2"))
	require.False(t, f.canReach("n2", "n1"))
	require.Positive(t, f.heal(undo).Count)
	f.requireStartupDatagrams(f.cluster.Kill, 3) // control: without a partition, they arrive
	slow := func(rule *harness.Rule) { rule.DelayMin, rule.DelayMax = 20*time.Millisecond, 30*time.Millisecond }
	undo = f.applyRules(twoWayRules("n1", "n2", slow)...)
	f.restartFirstNode(f.cluster.Kill)
	got := f.call("n1", request{Op: "rtt", Addr: f.addr("n2"), N: 3, Timeout: time.Second})
	require.Empty(t, got.Err)
	require.GreaterOrEqual(t, got.RTT[0], 40*time.Millisecond, "both ends delay")
	require.Contains(t, f.heal(undo).Text, "packets delayed")
}

func TestExistingImageRunsTargetCommand(t *testing.T) {
	image := buildTestImage(t, thirdPartyDockerfile)
	f := startFixtureFor(t, thirdPartyProbes(func(c *target.Container) {
		c.Image, c.Command = image, []string{"/srv/foreign", "of the target", probeConfig}
	}), 1)
	require.Equal(t, []string{"/srv/foreign", "of the target", probeConfig}, f.call("n1", request{Op: "self"}).Self.Args)
}

func TestImageUserAndStopSignal(t *testing.T) {
	const passwd = "root:x:0:0::/root:/bin/sh\ndb:x:70:71::/home/db:/bin/sh\n"
	program, err := os.ReadFile(buildBinary(t, "../testdata/foreign"))
	require.NoError(t, err)
	build := func() (io.Reader, error) {
		dockerfile := thirdPartyDockerfile + "COPY passwd /etc/\nUSER db\nSTOPSIGNAL 2\n"
		return buildTar(tarFile{"Dockerfile", 0o644, []byte(dockerfile)}, tarFile{"foreign", 0o755, program}, tarFile{"passwd", 0o644, []byte(passwd)})
	}
	for name, disk := range map[string]*Disk{"volume": nil, "disk": {}} {
		t.Run(name, func(t *testing.T) {
			user, signal := "", ""
			p := thirdPartyProbes(func(c *target.Container) {
				c.Build, c.User, c.StopSignal = build, user, signal
				c.Files["/etc/probe/seed"] = []byte("id")
				c.Format = []string{"/srv/foreign", "format", "/etc/probe/seed", "/etc/probe/moved"}
			})
			p.disk = disk
			f := diskFixture{startFixtureFor(t, p, 1)}
			check := func(uid int, home, exit string) {
				self := f.call("n1", request{Op: "self"}).Self
				require.Equal(t, uid, self.UID)
				require.Contains(t, self.Env, "HOME="+home)
				require.Empty(t, f.fileOp("append", 1))
				require.Regexp(t, exit, f.requireEffect(f.cluster.Shutdown(t.Context(), "n1")).Text)
			}
			check(70, "/home/db", "exited on SIGINT .* code [1-9]") // the probe handles only SIGTERM
			user, signal = "2000:2000", "SIGTERM"
			f.boot()
			check(2000, "/", "exited on SIGTERM .* code 0")
			user = "nobody"
			require.ErrorContains(t, f.cluster.Boot(t.Context(), "n1"), `unknown user "nobody"`)
		})
	}
}

// buildTestImage builds an image that contains testdata/foreign, and removes it when the test ends.
func buildTestImage(t *testing.T, dockerfile string) string {
	t.Helper()
	dockertest.RequireDocker(t)
	return buildImageFrom(t, thirdPartyBuildContext(t, dockerfile))
}

// buildHostImage is like buildTestImage, for some of this machine's programs with their libraries.
func buildHostImage(t *testing.T, dockerfile string, programs ...string) string {
	t.Helper()
	dockertest.RequireDocker(t)
	sources := make(map[string]string)
	for _, name := range programs {
		path, err := exec.LookPath(name)
		if err != nil && os.Getenv("CI") != "true" {
			t.Skipf("SKIPPED, NOTHING WAS TESTED: %v", err)
		}
		libraries, err := exec.Command("ldd", path).Output()
		require.NoError(t, err, name)
		sources["/bin/"+name] = path
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			if base := filepath.Base(library); strings.HasPrefix(base, "ld-") {
				sources[library] = library
			} else { // the image has no ld.so.conf
				sources["/usr/lib/"+base] = library
			}
		}
	}
	files := []tarFile{{"Dockerfile", 0o644, []byte("FROM scratch\nCOPY root /\n" + dockerfile)}}
	for name, source := range sources {
		content, err := os.ReadFile(source)
		require.NoError(t, err)
		files = append(files, tarFile{"root" + name, 0o755, content})
	}
	return buildImageFrom(t, func() (io.Reader, error) { return buildTar(files...) })
}

func buildImageFrom(t *testing.T, buildContext func() (io.Reader, error)) string {
	t.Helper()
	e, err := connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	archive, err := buildContext()
	require.NoError(t, err)
	name := fmt.Sprintf("assay-test-foreign-%d:%d", os.Getpid(), time.Now().UnixNano())
	buildUncached(t, e, archive, name, nil)
	cleanupCtx := context.WithoutCancel(t.Context())
	t.Cleanup(func() {
		_, err := e.api.ImageRemove(cleanupCtx, name, client.ImageRemoveOptions{PruneChildren: true})
		require.NoError(t, err)
	})
	return name
}

func TestStartRejectsUnusableImages(t *testing.T) {
	noCommand := buildTestImage(t, "FROM scratch\nCOPY foreign /foreign\n")
	failing := thirdPartyBuildContext(t, "FROM scratch\nCOPY foreign /first\nCOPY no-such-file /x\n")
	for name, c := range map[string]struct {
		change func(*target.Container)
		want   string
	}{
		"missing": {func(c *target.Container) { c.Image = "assay-test-missing:1" },
			`node n1 of target probes: the Docker engine has no image "assay-test-missing:1"; pull it (docker pull assay-test-missing:1)`},
		"no command": {func(c *target.Container) { c.Image = noCommand },
			fmt.Sprintf("image %q has neither an entry point nor a command, and the target has none either", noCommand)},
		"no such program": {func(c *target.Container) { c.Image, c.Command = noCommand, []string{"/no/such/program"} },
			`start the node ["/no/such/program"]`},
		"build fails": {func(c *target.Container) { c.Build = failing }, "COPY foreign /first"},
		"no context": {func(c *target.Container) {
			c.Build = func() (io.Reader, error) { return nil, errors.New("no such folder") }
		}, "open the build context: no such folder"},
		"no archive": {func(c *target.Container) {
			c.Build = func() (io.Reader, error) { return bytes.NewReader([]byte("not a tar")), nil }
		}, "build image assay-base:"},
		"two images": {func(c *target.Container) { c.Image, c.Build = noCommand, failing }, "and a build context (want one of them)"},
		"nothing":    {func(*target.Container) {}, "it names neither an image nor a command"},
	} {
		t.Run(name, func(t *testing.T) {
			err := newFixtureFor(t, thirdPartyProbes(c.change), 1).cluster.Start(t.Context())
			require.ErrorContains(t, err, c.want)
		})
	}
}

// A node without a volume stores its data in the container's writable layer.
func TestNodeWithoutVolumeKeepsDataUntilWiped(t *testing.T) {
	f := startFixtureFor(t, probeTarget{dataDir: "/etc/probe", editContainer: func(c *target.Container) { c.Data = "" }}, 2)
	require.Len(t, leftovers(t, f.cluster.runID), 3, "two containers, a network")
	f.call("n1", request{Op: "write", N: 54321})
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Equal(t, int64(54321), f.call("n1", request{Op: "size"}).Size)
	effect, err := f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 killed, its disk with 54321 bytes deleted"}, effect)
	effect, err = f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Zero(t, f.call("n1", request{Op: "size"}).Size)
	require.False(t, f.canReach("n2", "n1"), "the partition outlives the container")
	f.heal(undo)
	require.True(t, f.canReach("n2", "n1"))
	_, err = f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	effect, err = f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "the agent's files do not count as node data")
}
