#!/bin/sh
# An assay run --operator script for brokers managed by systemd. It needs key-based ssh and
# passwordless sudo. Adjust the variables below. Do not run assay on a broker's machine, because a
# network partition would isolate it from the machines that it must heal.
BROKERS=${BROKERS:-n1=kafka1.example n2=kafka2.example n3=kafka3.example}
UNIT=${UNIT:-kafka.service}
SSH=${SSH:-ssh -o BatchMode=yes -o ConnectTimeout=10}

set -eu
host() {
	for broker in $BROKERS; do
		if [ "${broker%%=*}" = "$1" ]; then echo "${broker#*=}" && return; fi
	done
	echo "BROKERS does not have $1" >&2
	return 1
}
on() { at=$(host "$1") && $SSH "$at" "$2"; }
# block isolates nodes from peers. Protocol 99 marks our routes, so that heal removes no others.
block() {
	for node in $(echo "$1" | tr , ' '); do
		for peer in $(echo "$2" | tr , ' '); do
			name=$(host "$peer")
			on "$node" "sudo -n ip route replace blackhole \$(getent ahostsv4 $name | awk 'NR == 1 { print \$1 }') proto 99"
		done
	done
}

case $1 in
verbs) echo kill stop start pause resume split heal ;;
kill) on "$2" "sudo -n systemctl kill --signal=SIGKILL $UNIT" ;;
stop | start) on "$2" "sudo -n systemctl $1 $UNIT" ;;
pause) on "$2" "sudo -n systemctl kill --signal=SIGSTOP $UNIT" ;;
resume) on "$2" "! systemctl is-active --quiet $UNIT || sudo -n systemctl kill --signal=SIGCONT $UNIT" ;;
split)
	block "$2" "$3"
	block "$3" "$2"
	;;
heal)
	failed=0 # heal the other machines even if one is down
	for broker in $BROKERS; do on "${broker%%=*}" "sudo -n ip route flush proto 99" || failed=1; done
	exit $failed
	;;
*)
	echo "unknown verb $1" >&2
	exit 1
	;;
esac
