#!/usr/bin/env bash
# Runs the container tests on disposable engines from Debian's packages.
# Usage, as root: ci/engines.sh [rootless] [podman] [vpn]      (the default is all three)
#
#   rootless  rootless Docker
#   podman    rootless Podman
#   vpn       Docker on a host in 10.0.0.0/8, with a VPN's routes into the engine's pools (10.176.0.0/12, 172.16.0.0/12)
#
# Each engine runs as the user nobody, with its own data and its own network, mount and PID
# namespaces. It ends with them. TESTS selects other tests of harness/env/docker.
set -euo pipefail
self=$(realpath "$0")
cd "$(dirname "$self")/../harness/env/docker"
export PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin:/usr/share/docker.io/contrib" CI=true ASSAY_INTEGRATION=1

# Pausing is not among them, because it needs cgroups that systemd delegates to the engine's user.
default_tests='^Test(Setup|LogsSurvive|Packet|PartitionBlocks|ContainerRules|KillAndBoot|Shutdown|Wipe|ThirdPartyImage|Unsynced)'

install_packages() {
	local packages=(docker.io podman containernetworking-plugins rootlesskit slirp4netns uidmap fuse-overlayfs iptables iproute2)
	dpkg -s "${packages[@]}" >/dev/null 2>&1 && return
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove --no-upgrade "${packages[@]}" </dev/null >/dev/null
}

# isolate gives nobody what a desktop user has, in this mount namespace only: subordinate IDs, a
# runtime directory, and access to /dev/fuse and /dev/net/tun. It also hides the machine's engine.
isolate() {
	ip link set lo up
	echo nameserver 127.0.0.1 >"$home/resolv.conf"
	mount --bind "$home/resolv.conf" /etc/resolv.conf
	mount -t tmpfs tmpfs /run
	echo nobody:1000000:65536 >"$home/subids"
	mount --bind "$home/subids" /etc/subuid
	mount --bind "$home/subids" /etc/subgid
	mkdir -m 700 "$home/run" "$home/dev"
	mount -t tmpfs tmpfs "$home/dev"
	for device in /dev/fuse /dev/net/tun; do
		cp -a "$device" "$home/dev"
		chmod 666 "$home/dev/${device##*/}"
		mount --bind "$home/dev/${device##*/}" "$device"
	done
	chown nobody: "$home" "$home/run"
}

# start_engine runs a command as nobody in the background, and waits until it serves DOCKER_HOST.
start_engine() {
	(cd "$home" && exec setpriv --reuid nobody --regid nogroup --clear-groups \
		env -i PATH="$PATH" USER=nobody HOME="$home" XDG_RUNTIME_DIR="$home/run" "$@") >"$home/engine.log" 2>&1 &
	local engine=$!
	while ((SECONDS < 180)) && kill -0 "$engine" 2>/dev/null; do
		! docker version >/dev/null 2>&1 || return 0
		sleep 1
	done
	tail -n 30 "$home/engine.log" >&2
	echo "the engine did not start" >&2
	return 1
}

# test_setup runs in the new namespaces.
test_setup() {
	local tests=${TESTS:-$default_tests} enter=()
	export DOCKER_HOST="unix://$home/run/docker.sock"
	isolate
	if [ "$1" = podman ]; then
		start_engine podman --cgroup-manager cgroupfs --events-backend file system service --time 0 "$DOCKER_HOST"
	else
		start_engine dockerd-rootless.sh --storage-driver fuse-overlayfs --pidfile "$home/run/docker.pid"
	fi
	if [ "$1" = vpn ]; then # the tests share the engine's network, as on an ordinary host
		tests=${TESTS:-^TestSetupKeepsTheHostsRoutes}
		enter=(nsenter --net --target "$(cat "$home/run/docker.pid")")
		"${enter[@]}" ip -batch - <<-EOF
			link add vpn type veth peer name vpn-peer
			link set vpn up
			link set vpn-peer up
			address add 10.1.2.3/8 dev vpn
			route add 10.176.0.0/12 dev vpn
			route add 172.16.0.0/12 dev vpn
		EOF
	fi
	"${enter[@]}" "$scratch/docker.test" -test.v -test.timeout 20m -test.run "$tests"
	local left
	left=$(docker ps -aq && docker volume ls -q && docker network ls --format '{{.Name}}' | sed -E '/^(bridge|host|none|podman)$/d')
	[ -z "$left" ] || { echo "the tests left: $left" >&2 && return 1; }
}

if [ "${1:-}" = --inside ]; then
	scratch=$2 home=$2/$3
	test_setup "$3"
	exit
fi

[ $# -gt 0 ] || set -- rootless podman vpn
for setup; do
	[[ $setup =~ ^(rootless|podman|vpn)$ ]] || { echo "unknown setup \"$setup\" (want rootless, podman or vpn)" >&2 && exit 2; }
done
[ "$(id -u)" = 0 ] || { echo "run this as root: it installs packages and creates namespaces" >&2 && exit 2; }
install_packages
scratch=$(mktemp -d /tmp/engines.XXXXXX) # short, because the path of a socket is limited
trap 'rm -rf --one-file-system "$scratch"' EXIT
chmod 755 "$scratch"
go test -c -o "$scratch/docker.test" .
go list -deps ../../../cmd/assay >/dev/null # downloads the modules, because the namespaces have no network

status=0
for setup; do
	mkdir "$scratch/$setup"
	result=ok
	unshare --net --mount --pid --fork --kill-child --mount-proc "$self" --inside "$scratch" "$setup" || result=FAILED status=1
	echo "$setup: $result"
done
exit $status
