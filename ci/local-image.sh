#!/usr/bin/env bash
# Builds an image from files and directories of this Linux machine, so that a test needs no registry.
# It adds their shared libraries, /bin/sh and the account postgres. Each directory named bin or sbin is on
# the image's PATH. Symbolic links become copies.
set -euo pipefail
: "${2:?usage: ci/local-image.sh TAG ABSOLUTE-PATH...}"
tag=$1
shift
extra=$(mktemp -d)
trap 'rm -rf "$extra"' EXIT
mkdir -p "$extra/etc" "$extra/tmp"
chmod 1777 "$extra/tmp"
printf 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n' >"$extra/etc/passwd"
printf 'root:x:0:\npostgres:x:999:\n' >"$extra/etc/group"

# The loader's cache locates libraries outside the default directories. PostgreSQL's optional JIT
# compiler would add all of LLVM.
find -L /bin/sh /etc/ld.so.cache "$@" -name 'llvmjit*' -prune -o -type f -print >"$extra/files"
libraries=$({ grep -E '/s?bin/|\.so$' "$extra/files" | xargs -d '\n' ldd 2>/dev/null || true; } | # it fails on scripts
	sed -n 's|^\t\(.* => \)\?\(/.*\) (0x.*|\2|p')
path=$(find -L "$@" -type d \( -name bin -o -name sbin \) -printf '%p:')/usr/bin:/bin
echo "$libraries" | cat - "$extra/files" | xargs -d '\n' realpath --no-symlinks | sort -u | cut -c2- |
	tar -c --dereference --hard-dereference --owner=0 --group=0 -C / -T - -C "$extra" etc/passwd etc/group tmp |
	docker import --change "ENV PATH=$path" - "$tag"
