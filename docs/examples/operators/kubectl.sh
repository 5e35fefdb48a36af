#!/bin/sh
# An assay run --operator script for brokers in Kubernetes pods that are recreated automatically and
# have persistent volumes. Broker 2 is the pod kafka-2. Adjust the variables below. The context is
# explicit so that assay clean reaches the same cluster from any shell.
CONTEXT=${CONTEXT:-my-test-cluster}
NAMESPACE=${NAMESPACE:-kafka}
POD=${POD:-kafka-}

set -eu
k() { kubectl --context "$CONTEXT" --namespace "$NAMESPACE" "$@"; }

case $1 in
# pause is unsupported because a container cannot stop its own PID 1. split is unsupported because a
# NetworkPolicy may leave established connections open.
verbs) echo kill stop start ;;
kill) k delete pod "$POD${2#n}" --now --wait=false ;; # SIGTERM, and SIGKILL a second later
stop) k delete pod "$POD${2#n}" --wait=false ;;
start) k wait --for=create "pod/$POD${2#n}" --timeout=50s ;; # kubectl 1.31 or newer
*)
	echo "unknown verb $1" >&2
	exit 1
	;;
esac
