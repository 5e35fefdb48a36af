#!/usr/bin/env bash
# Lists the violated guarantees in JSON results of `assay findings run` and `assay matrix`, and exits
# 3 if there are any. Those commands also exit 3 when an expected anomaly is absent.
# A run that known findings explain does not count, as in the nightly hunts.
# A missing or truncated file is not a violation: the command that writes it has already failed.
# If VIOLATIONS names a directory, the violating runs are copied into it.
# usage: ci/violations.sh FILE...
set -euo pipefail
hash jq
status=0
for file; do
	[ -e "$file" ] || continue
	found=$(jq -r '
		(.findings[]?, .rows[]?)
		| (.name // .id) as $name
		| (.violations[]?, (.cells[]? | select(.verdict == "invalid" and .resembles == null)))
		| "\($name) violated a guarantee\t\(if type == "string" then . else .run // "" end)"' "$file") || echo "cannot read $file" >&2
	[ -n "$found" ] || continue
	status=3
	while IFS=$'\t' read -r message run; do
		echo "$message${run:+, in $run}"
		if [ -n "${VIOLATIONS-}" ]; then
			{ mkdir -p "$VIOLATIONS" && cp -R -- "$run" "$VIOLATIONS/"; } || echo "cannot keep its run" >&2
		fi
	done <<<"$found"
done
exit "$status"
