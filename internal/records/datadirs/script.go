// This file writes the script that starts a server on an unpacked archive.

package datadirs

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// scriptFormat confines the server as assay does, because its launch script was only ever run that way. It gives
// the server the paths and the address that it had, because its files may name them.
//
// The outer shell stays, because unshare ignores SIGINT and SIGTERM while it waits. The inner one stays as PID 1,
// which gets no signal without a handler. A new user namespace keeps the server from undoing the mounts.
const scriptFormat = `#!/bin/sh
# Starts the server of %[1]s on the directories beside this script, which it will change. It gets the paths,
# host name and address that it had. Linux namespaces keep it from changing your other files, and from
# your processes and network. That needs util-linux and ip, but not root. Ctrl-C kills it. To run a client:
#   nsenter --target "$(pgrep -nf 'start.sh inside')" --user --net --preserve-credentials
set -eu
cd "$(dirname "$0")"
if [ "$$ ${1-}" != '1 inside' ]; then
  setpriv --pdeathsig KILL unshare --map-root-user --mount --net --uts --ipc --pid --kill-child --mount-proc \
    sh ./start.sh inside &
  wait $!
  exit
fi
mkdir -p %[2]s
%[10]shostname %[1]s
(PATH=$PATH:/usr/sbin:/sbin && ip link set lo up && ip address add %[4]s dev lo)
echo 30000 >/proc/sys/kernel/ns_last_pid || true # a saved PID file must not name a new process

# Make every reachable mount read-only, and disable all other devices than these.
remount() { mount --no-mtab --options-source mtab -o "remount,bind,$1" "$2"; }
for file in /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /proc/sys*; do
  mount --no-mtab --bind "$file" "$file"
done
mounts=$(findmnt --raw --noheadings --output TARGET)
printf '%%s\n' "$mounts" | while read -r escaped; do
  dir=$(env printf %%b "$escaped")
  if mountpoint -q "$dir"; then remount ro "$dir"; fi
done
remount nodev /dev
remount rw /proc

mount --no-mtab -t tmpfs tmpfs /run
mkdir -p %[3]s
mount --no-canonicalize --bind . %[3]s
remount rw %[3]s
mount --bind %[3]s/hosts /etc/hosts

# These directories show your files, but changes stay in memory. Without overlayfs, links lead to the files.
for dir in %[11]s; do
  [ -d "$dir" ] || continue
  layers=$(mktemp -d -p /run) && mkdir "$layers/host" "$layers/changes" "$layers/work"
  mount --rbind "$dir" "$layers/host"
  mount -t overlay -o "lowerdir=$layers/host,upperdir=$layers/changes,workdir=$layers/work,userxattr" overlay "$dir" 2>/dev/null ||
    { mount -t tmpfs tmpfs "$dir" && find "$layers/host" -mindepth 1 -maxdepth 1 -exec ln -s -t "$dir" {} +; }
done

cd %[5]s
%[6]sunshare --map-user=%[7]d --map-group=%[8]d env --default-signal --unset TMPDIR \
  %[9]s
`

// containerScriptFormat copies the files into volumes. With a bind mount, the server's user would not own
// them, and a remote engine would not find them. The sysctl lets the server bind the address that it had.
const containerScriptFormat = `#!/bin/sh
# Starts the server of %[1]s in a container without a network, on a copy of the directories beside this
# script. That needs Docker and the image. To run a client there: docker exec
set -eu
cd "$(dirname "$0")"
files=$(docker create --pull never --network none %[2]s %[3]s unused)
trap 'docker rm --volumes "$files" >/dev/null' EXIT
trap exit HUP INT TERM
owner='--owner %[4]d --group %[5]d'
tar --version | grep -q GNU || owner='--uid %[4]d --gid %[5]d'
COPYFILE_DISABLE=1 tar --no-xattrs --numeric-owner $owner -cf - %[6]s | docker cp - "$files:/"
%[7]sdocker run --rm --pull never --no-healthcheck --volumes-from "$files" --network none --sysctl net.ipv4.ip_nonlocal_bind=1 \
  %[8]s \
  %[9]s
`

// addScript adds start.sh, and the files that it needs.
func (a *archive) addScript() error {
	s := &a.start
	env, command := a.commandWords(s.Env...), a.commandWords(s.Command...)
	if s.Image != "" {
		return a.addText("start.sh", a.containerScript(env, command))
	}
	script := fmt.Sprintf(scriptFormat, shellWords(s.Node), shellWords(slices.Sorted(maps.Keys(s.Dirs))...), shellWords(s.Root),
		shellWords(s.Hosts[s.Node]), shellWords(s.WorkDir), a.warnings(), s.UID, s.GID, strings.Join(slices.Concat(env, command), " "),
		strings.Join(a.extensions, ""), shellWords(append([]string{"/tmp", "/dev/shm"}, s.Writable...)...))
	return errors.Join(a.addText("hosts", a.hostsFile()), a.addText("start.sh", script))
}

// containerScript takes the results of commandWords.
func (a *archive) containerScript(env, command []string) string {
	s := &a.start
	image, dirs := a.commandWords(s.Image)[0], slices.Sorted(maps.Keys(s.Dirs))
	var volumes []string
	for _, dir := range dirs {
		volumes = append(volumes, "--mount", "type=volume,volume-nocopy,dst=/"+dir)
	}
	options := []string{"--hostname", s.Node}
	for _, node := range slices.Sorted(maps.Keys(s.Hosts)) {
		options = append(options, "--add-host", node+":"+s.Hosts[node])
	}
	if s.User != "" {
		options = append(options, "--user", s.User)
	}
	quotedOptions := shellWords(options...)
	for _, variable := range env {
		quotedOptions += " --env " + variable
	}
	server := []string{image}
	if len(command) > 0 {
		server = append([]string{"--entrypoint", command[0], image}, command[1:]...)
	}
	uid, gid := a.owner()
	return fmt.Sprintf(containerScriptFormat, shellWords(s.Node), shellWords(volumes...), image, uid, gid,
		shellWords(dirs...), a.warnings(), quotedOptions, strings.Join(server, " "))
}

// commandWords quotes the words of the server's command, and hides their secrets.
func (a *archive) commandWords(words ...string) (all []string) {
	for _, word := range words {
		quoted, isMasked := a.secrets.ScriptWord(word)
		if all = append(all, quoted); isMasked {
			a.noteMasked("the command")
		}
	}
	return all
}

// warnings returns the commands that print the archive's changes.
func (a *archive) warnings() string {
	var commands strings.Builder
	for _, change := range slices.Compact(a.changes) {
		fmt.Fprintf(&commands, "printf 'start.sh: %%s\\n' %s >&2\n", shellWords(change))
	}
	return commands.String()
}

func (a *archive) hostsFile() string {
	lines := []string{"127.0.0.1 localhost"}
	for _, node := range slices.Sorted(maps.Keys(a.start.Hosts)) {
		lines = append(lines, a.start.Hosts[node]+" "+node)
	}
	return strings.Join(lines, "\n") + "\n"
}

func shellWords(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = text.ShellWord(word)
	}
	return strings.Join(quoted, " ")
}
