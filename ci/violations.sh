#!/usr/bin/env bash
# Lists the violated guarantees in JSON results of `assay findings run` and `assay matrix`, and exits
# 3 if there are any. Those commands also exit 3 when an expected anomaly is absent.
# A run that known findings explain does not count, as in the nightly hunts.
# A missing or truncated file is not a violation: the command that writes it has already failed.
# usage: ci/violations.sh FILE...
set -euo pipefail
hash jq
status=0
for file; do
	[ -e "$file" ] || continue
	found=$(jq -r '
		(.findings[]?, .rows[]?)
		| select((.violations | length > 0) or any(.cells[]?; .verdict == "invalid" and .resembles == null))
		| "\(.name // .id) violated a guarantee"' "$file") || echo "cannot read $file" >&2
	if [ -n "$found" ]; then
		echo "$found"
		status=3
	fi
done
exit "$status"
