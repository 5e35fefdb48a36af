package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// launchScript does not wait for its server, which is a shell under another name. That server exits with
// code 9 on a second signal.
const launchScript = `
echo "process $$ runs as $(id -u):$(id -g)" >/proc/1/fd/2
ulimit -c 0
trap 'kill $pid; exit 0' TERM
server -c 'trap "stop=1; trap \"exit 9\" TERM" TERM; /assay node ` + probeConfig + ` &
	until [ "$stop" ]; do sleep 0.02; done; eval "$ON_TERM"' &
pid=$!
wait`

func TestServerBehindAScriptThatIsPID1(t *testing.T) {
	// A process cannot be traced if its user cannot read its program.
	const dockerfile = `COPY root/bin/sh /bin/server
COPY root/bin/sh /private/sh
RUN ["chmod", "711", "/private/sh"]
USER 0:1000
`
	image := buildHostImage(t, dockerfile, "sh", "id", "sleep", "chmod")
	for name, c := range map[string]struct {
		disk             *Disk
		user, ids, shell string
		atTimeout        string
	}{
		"disk":                {&Disk{}, "", "0:1000", "sh", "and was killed, exit code 137$"},
		"disk and user":       {&Disk{}, "1000:1000", "1000:1000", "sh", ""},
		"volume":              {nil, "", "0:1000", "sh", "killed by its script, exit code 0; assay could not see"},
		"volume and user":     {nil, "1000:1000", "1000:1000", "sh", ""},
		"volume and no trace": {nil, "1000:1000", "", "/private/sh", ""},
	} {
		t.Run(name, func(t *testing.T) {
			onTerm := "sleep 0.2; kill -SEGV $$"
			f := diskFixture{startFixtureFor(t, probeTarget{disk: c.disk, editContainer: func(ctr *target.Container) {
				ctr.Image, ctr.User, ctr.Command, ctr.Env = image, c.user, []string{c.shell, "-c", launchScript}, []string{"ON_TERM=" + onTerm}
			}}, 1)}
			exits := make(chan harness.Exit, 3)
			f.cluster.OnExit(func(e harness.Exit) { exits <- e })
			shutDown := func() string { return f.requireEffect(f.cluster.Shutdown(t.Context(), "n1")).Text }
			if c.ids != "" { // only a process that can be traced may open /proc/1/fd/2
				require.Eventually(t, func() bool {
					log, _ := os.ReadFile(filepath.Join(f.cluster.logDir, "n1.log")) // it may not exist yet
					return strings.Contains(string(log), "process 1 runs as "+c.ids)
				}, time.Minute, 10*time.Millisecond)
			}
			require.Regexp(t, "exit code 139$", shutDown())
			require.Len(t, exits, 1)
			require.True(t, (<-exits).Stopping)

			onTerm = "sleep 0.5; exit 7"
			f.boot()
			require.Regexp(t, "exited on SIGTERM .* exit code 7$", shutDown())

			if c.atTimeout != "" {
				onTerm = "sleep 600"
				f.boot()
				require.Regexp(t, "did not exit within .* "+c.atTimeout, shutDown())
			}
			require.Empty(t, exits)
		})
	}
}
