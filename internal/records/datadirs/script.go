// This file writes the script that starts a server on an unpacked archive.

package datadirs

import (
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

func (a *archive) script() string {
	s := &a.start
	words := slices.Concat(s.Env, s.Command)
	for i := range words {
		words[i] = a.mask("the command", words[i])
	}
	var warnings strings.Builder
	for _, change := range slices.Compact(a.changes) {
		fmt.Fprintf(&warnings, "printf 'start.sh: %%s\\n' %s >&2\n", shellWords(change))
	}
	return fmt.Sprintf(scriptFormat, shellWords(s.Node), shellWords(slices.Sorted(maps.Keys(s.Dirs))...), shellWords(s.Root),
		shellWords(s.Hosts[s.Node]), shellWords(s.WorkDir), warnings.String(), s.UID, s.GID, shellWords(words...),
		strings.Join(a.extensions, ""))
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
