#!/bin/sh
# An assay run --operator script for Docker Compose. Broker 2 is the service kafka2.
# Run assay in the directory of the compose file, and change these two lines if yours differ.
SERVICE=${SERVICE:-kafka}
COMPOSE=${COMPOSE:-docker compose}

set -eu
service() { echo "$SERVICE${1#n}"; }
container() { $COMPOSE ps -aq "$(service "$1")"; }
inspect() { docker inspect -f "$2" "$(container "$1")"; }
# route runs ip route in the network of a container, so the image needs no tools. A container that
# is down, or stops meanwhile, has no routes.
route() {
	container=$1 && shift
	nsenter -t "$(pid "$container")" -n ip route "$@" || [ "$(pid "$container")" = 0 ]
}
pid() { docker inspect -f '{{.State.Pid}}' "$1"; }
# block isolates nodes from peers. Protocol 99 marks our routes, so that heal removes no others.
block() {
	for node in $(echo "$1" | tr , ' '); do
		for peer in $(echo "$2" | tr , ' '); do
			for address in $(inspect "$peer" '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}'); do
				route "$(container "$node")" replace blackhole "$address" proto 99
			done
		done
	done
}

case $1 in
verbs)
	echo kill stop start pause resume
	# Network partitions need root on the Linux machine that runs the containers.
	if [ "$(id -u)" = 0 ] && command -v nsenter >/dev/null && command -v ip >/dev/null; then echo split heal; fi
	;;
kill | stop | start | pause) $COMPOSE "$1" "$(service "$2")" ;;
resume) [ "$(inspect "$2" '{{.State.Paused}}')" = false ] || $COMPOSE unpause "$(service "$2")" ;;
split)
	block "$2" "$3"
	block "$3" "$2"
	;;
heal) for each in $($COMPOSE ps -q); do route "$each" flush proto 99; done ;;
*)
	echo "unknown verb $1" >&2
	exit 1
	;;
esac
