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
	"github.com/assay-project/assay/internal/nodes/machine"
)

// launchScript does not wait for its server, which is a shell under another name that runs $ON_TERM.
const launchScript = `
echo "process $$ runs as $(id -u):$(id -g)" >/proc/1/fd/2
ulimit -c 0
trap 'kill $pid; exit 0' TERM
server -c 'trap "$ON_TERM" TERM; /assay node ` + probeConfig + ` & while :; do wait; done' &
pid=$!
wait`

func TestServerBehindAScriptThatIsPID1(t *testing.T) {
	image := buildHostImage(t, "COPY root/bin/sh /bin/server\nUSER 0:1000\n", "sh", "id", "sleep")
	user, onTerm := "", "kill -SEGV $$"
	f := diskFixture{startFixtureFor(t, probeTarget{disk: &Disk{}, editContainer: func(c *target.Container) {
		c.Image, c.User, c.Command, c.Env = image, user, []string{"sh", "-c", launchScript}, []string{"ON_TERM=" + onTerm}
	}}, 1)}
	exits := make(chan harness.Exit, 3)
	f.cluster.OnExit(func(e harness.Exit) { exits <- e })
	requireCrash := func() {
		require.Contains(t, f.requireEffect(f.cluster.Shutdown(t.Context(), "n1")).Text, "exit code 139")
		require.Len(t, exits, 1)
		require.True(t, (<-exits).Stopping)
	}
	awaitLog := func(line string) {
		require.Eventually(t, func() bool {
			log, _ := os.ReadFile(filepath.Join(f.cluster.logDir, "n1.log")) // it may not exist yet
			return strings.Contains(string(log), line)
		}, time.Minute, 10*time.Millisecond, line)
	}
	awaitLog("process 1 runs as 0:1000")
	requireCrash()

	// From now on, the server acts only on the trap's signal, and outlives the script.
	user, onTerm = "1000:1000", `trap "sleep 0.2; kill -SEGV $$" TERM`
	f.boot()
	awaitLog("process 1 runs as 1000:1000")
	requireCrash()

	onTerm = `trap "sleep 0.2; echo still shutting down" TERM`
	f.boot()
	_, err := f.cluster.disks.Do(t.Context(), "n1", machine.Request{Op: machine.OpTerm})
	require.NoError(t, err)
	awaitLog("still shutting down")
	f.requireEffect(f.cluster.Kill(t.Context(), "n1")) // as at a shutdown's timeout; the script's status must not hide it
}
