// Removes a cluster's resources if this process dies first, as after a panic or SIGKILL.

package docker

import (
	"os"
	"os/exec"
	"slices"
	"sync"

	"github.com/assay-project/assay/internal/process/osproc"
)

// reaperScript waits for a line on its standard input. If the input ends without one, it copies
// the directories in its further arguments out of their containers, and removes the resources that
// match the filter $1. It makes several passes, because the engine still completes the dead
// process's requests, and `assay clean` may compete.
const reaperScript = `trap '' INT TERM HUP PIPE
read -r _ && exit
exec 3>&2 >/dev/null 2>&1
filter=$1
shift
docker=$(command -v docker || command -v podman)
while [ $# -gt 0 ]; do
	"$docker" cp "$1" "$2"
	shift 2
done
for pass in 1 2 3 4 5 6 7 8 9 10; do
	containers=$("$docker" ps -aq --filter "$filter") || break
	volumes=$("$docker" volume ls -q --filter "$filter")
	networks=$("$docker" network ls -q --filter "$filter")
	[ -z "$containers$volumes$networks" ] && [ "$pass" != 1 ] && exit
	[ -z "$containers" ] || "$docker" rm -fv $containers
	[ -z "$volumes" ] || "$docker" volume rm $volumes
	[ -z "$networks" ] || "$docker" network rm $networks
	sleep 1
done
echo "assay: containers may be left; assay clean --env docker removes them" >&3`

// startReaper starts a process that removes a run's containers, volumes and networks if this one
// dies before the engine is closed. It first saves the directories in copies, which are pairs of
// arguments for `docker cp`. It does nothing if sh is missing.
func (e *engine) startReaper(runID string, copies ...string) {
	cmd := exec.Command("sh", slices.Concat([]string{"-c", reaperScript, "assay-reaper", "label=" + LabelRun + "=" + runID}, copies)...)
	cmd.Env = append(cmd.Environ(), e.endpoint.environment()...)
	cmd.SysProcAttr = osproc.DetachedAttr()
	cmd.Stderr = os.Stderr // go test waits until its pipe is closed, and thus for the removal
	stdin, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return
	}
	e.stopReaper = sync.OnceFunc(func() {
		_, _ = stdin.Write([]byte("\n")) // fails only if the reaper was killed
		_ = cmd.Wait()
	})
}
