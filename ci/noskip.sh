#!/usr/bin/env bash
# Runs a command that prints the output of `go test -v`. Fails if the command fails, if it skips any
# test, or if no passed test starts with one of the prefixes. go test exits 0 in the last two cases.
set -euo pipefail
: "${2:?usage: ci/noskip.sh PREFIX[,PREFIX...] COMMAND...}"
IFS=, read -ra prefixes <<<"$1"
shift
log=$(mktemp)
trap 'rm -f "$log"' EXIT

"$@" | tee "$log"
if grep -a '^ *--- SKIP: ' "$log" >&2; then
	echo "these tests were skipped, but this job must run them" >&2
	exit 1
fi
for prefix in "${prefixes[@]}"; do
	if ! grep -aq "^--- PASS: $prefix" "$log"; then
		echo "no test named $prefix* was run" >&2
		exit 1
	fi
done
