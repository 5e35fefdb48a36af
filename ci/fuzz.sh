#!/usr/bin/env bash
# Runs every fuzz target of the module: the given number of executions of each (default 20000x), or for the given time.
# Before Go 1.27 a time-limited run occasionally fails with "context deadline exceeded" (golang/go#75804).
# A count-limited run does not.
set -euo pipefail
time=${1:-20000x}
found=0
while IFS=: read -r file target; do
	found=$((found + 1))
	echo "fuzz $target in $(dirname "$file")"
	go test -run '^$' -fuzz "^$target\$" -fuzztime "$time" "./$(dirname "$file")"
done < <(grep -rHoE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . | sed -E 's|^\./||; s|:func |:|' | sort)
if [ "$found" -eq 0 ]; then
	echo "no fuzz targets found" >&2
	exit 1
fi
echo "$found fuzz targets ran"
