package assaytest

import (
	"os"
	"os/exec"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/internal/process/owner"
)

// reaperScript waits for a line on its standard input. If the input ends without one, the test
// binary has died, and the script removes the resources that match the filter $1. It makes several
// passes, because the engine still completes the dead process's requests, and the reapers of
// parallel tests compete. It ignores the signals that a terminal sends to the whole process group.
const reaperScript = `trap '' INT TERM HUP
read -r _ && exit
exec 3>&2 >/dev/null 2>&1
for pass in 1 2 3 4 5 6 7 8 9 10; do
	containers=$(docker ps -aq --filter "$1") || exit
	volumes=$(docker volume ls -q --filter "$1")
	networks=$(docker network ls -q --filter "$1")
	[ -z "$containers$volumes$networks" ] && [ "$pass" != 1 ] && exit
	[ -z "$containers" ] || docker rm -fv $containers
	[ -z "$volumes" ] || docker volume rm $volumes
	[ -z "$networks" ] || docker network rm $networks
	sleep 1
done
echo "assay: containers may be left; assay clean --env docker removes them" >&3`

// reapContainersOnCrash starts a process that removes this process's containers, volumes and
// networks if it dies before release is called. A panic in another test or goroutine runs none of
// this test's cleanup code. It does nothing if the spec uses no containers, or sh is missing.
func reapContainersOnCrash(spec *experiment.Spec) (release func()) {
	if spec.Env != experiment.EnvDocker && spec.Remote.Compose == "" {
		return func() {}
	}
	cmd := exec.Command("sh", "-c", reaperScript, "assay-reaper", "label="+docker.LabelOwner+"="+owner.Self().String())
	cmd.Stderr = os.Stderr // go test waits until its pipe is closed, and thus for the removal
	stdin, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return func() {}
	}
	return func() {
		_, _ = stdin.Write([]byte("\n")) // fails only if the reaper was killed
		_ = cmd.Wait()
	}
}
