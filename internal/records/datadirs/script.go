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

// scriptFormat gives the server the paths and the address that it had, because its files may name them. A
// separate network also keeps it from the host's ports, and from any machine that has a peer's address.
const scriptFormat = `#!/bin/sh
# Starts the server of %[1]s on the directories beside this script, which it will change. It gets the paths,
# host name and address that it had, in Linux namespaces without a network. That needs unshare and ip,
# but not root. To run a client there: nsenter --target SERVER_PID --user --net --preserve-credentials
set -eu
cd "$(dirname "$0")"
[ "${1-}" = inside ] || exec unshare --map-root-user --mount --net --uts sh ./start.sh inside
mkdir -p %[2]s
%[10]smount --bind hosts /etc/hosts
mount -t tmpfs tmpfs /run
mkdir -p %[3]s
mount --no-canonicalize --bind . %[3]s
hostname %[1]s
(PATH=$PATH:/usr/sbin:/sbin && ip link set lo up && ip address add %[4]s dev lo)
cd %[5]s
%[6]sexec unshare --map-user=%[7]d --map-group=%[8]d env \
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
	env, command := a.maskWords(s.Env), a.maskWords(s.Command)
	if s.Image != "" {
		return a.addText("start.sh", a.containerScript(env, command))
	}
	script := fmt.Sprintf(scriptFormat, shellWords(s.Node), shellWords(slices.Sorted(maps.Keys(s.Dirs))...), shellWords(s.Root),
		shellWords(s.Hosts[s.Node]), shellWords(s.WorkDir), a.warnings(), s.UID, s.GID, shellWords(slices.Concat(env, command)...),
		strings.Join(a.extensions, ""))
	return errors.Join(a.addText("hosts", a.hostsFile()), a.addText("start.sh", script))
}

func (a *archive) containerScript(env, command []string) string {
	s := &a.start
	image, dirs := a.mask("the command", s.Image), slices.Sorted(maps.Keys(s.Dirs))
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
	for _, variable := range env {
		options = append(options, "--env", variable)
	}
	server := []string{image}
	if len(command) > 0 {
		server = append([]string{"--entrypoint", command[0], image}, command[1:]...)
	}
	uid, gid := a.owner()
	return fmt.Sprintf(containerScriptFormat, shellWords(s.Node), shellWords(volumes...), shellWords(image), uid, gid,
		shellWords(dirs...), a.warnings(), shellWords(options...), shellWords(server...))
}

func (a *archive) maskWords(words []string) (masked []string) {
	for _, word := range words {
		masked = append(masked, a.mask("the command", word))
	}
	return masked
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
