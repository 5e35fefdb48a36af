#!/usr/bin/env bash
# Hunts for each numbered bug for five minutes, and prints the titles of the reports.
# usage: ci/internal/storage/score.sh OUT [KVASSAY]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
out=$(cd "$1" && pwd)
kvassay=${2:-$out/kvassay}
[ $# -gt 1 ] || (cd "$here/../../../examples/raftkv" && GOWORK=$PWD/test.work go build -o "$kvassay" ./cmd/kvassay)

for patch in "$here"/testdata/bugs/[0-9]*.patch; do
	dir=$out/$(basename "$patch" .patch)
	cp -r "$here/testdata/server" "$dir"
	(cd "$dir" && patch -s -p1 <"$patch" && GOWORK=off go build -o raftkv .)
	PATH=$dir:$PATH "$kvassay" hunt --env linux --target "$here/testdata/raftkv.yaml" --set disk=posix --budget 5m --jobs 2 --seed 1 \
		--out "$dir/hunt" >"$dir/hunt.log" 2>&1 || true
	echo "$(basename "$dir"): $(tail -n 1 "$dir/hunt.log")"
	find "$dir/hunt" -maxdepth 2 -name report.md -exec head -n 1 {} \;
done
