#!/bin/sh
# Runs the README's first experiment and its synchronous variant, and checks both results.
# usage: ci/demo.sh ASSAY DIR
set -eu
assay=$1 dir=$2
mkdir -p "$dir"

fail() {
	echo "demo failed: $1" >&2
	exit 1
}

# run REPLICATION EXIT PATTERN... expects the exit code, and a line of output for each pattern.
# It sets report to the path of the run's HTML report.
run() {
	replication=$1 want=$2 output=$dir/$1.txt status=0
	shift 2
	flags="--nodes 2 --clients 40 --set replication=$replication --nemesis slow:follower,wipe:leader,promote --seed 7"
	printf '\n$ assay run %s\n' "$flags"
	"$assay" run $flags --keep always --store "$dir" >"$output" || status=$?
	cat "$output"
	[ "$status" = "$want" ] || fail "replication=$replication exited with $status (want $want)"
	for pattern; do
		grep -q "$pattern" "$output" || fail "replication=$replication printed no line that matches $pattern"
	done
	# The outcomes of the sends may wrap anywhere.
	case $(tr -s '\n ' ' ' <"$output") in
	*'never read back'* | *' removed'*) fail "replication=$replication left messages unchecked" ;;
	esac
	report=$(sed -n 's/^Report  *//p' "$output")
	[ -s "$report" ] || fail "replication=$replication wrote no HTML report"
}

cat <<END
This demo tests a simulated two-node broker twice with the same kinds of faults:
it slows the follower, wipes the leader's disk, and promotes the follower.
With replication=async, the leader acknowledges a message before the follower
has it. With replication=sync, it waits for the follower.
END

# The number of lost messages is not checked: it can vary where simulations are not byte-exact.
run async 4 '^PERMITTED .* lost write' '^Cause  *never-copied' '^Sends .* acknowledged'
lossy=$report
run sync 0 '^VALID ' '^Guarantee '

cat <<END

Both runs behaved as described. Open their reports in a browser:
  replication=async lost acknowledged messages, which that configuration allows:
    $lossy
  replication=sync lost none:
    $report
END
