#!/bin/sh
# The beginning of both hooks: how they ask the nodes of the release $NAME, which is to have $REPLICAS.
# shellcheck disable=SC3040  # busybox knows it
set -euo pipefail

# ask_host HOST COMMAND…: the reply, or why there is none.
ask_host() {
  host=$1
  shift
  if [ -e /tls/tls.crt ]; then set -- --tls --cert /tls/tls.crt --key /tls/tls.key --cacert /tls/ca.crt "$@"; fi
  timeout 20 redis-cli -h "$host" "$@" 2>&1 || true
}

# ask POD-NUMBER COMMAND…
ask() {
  host=$NAME-$1.$NAME-nodes
  shift
  ask_host "$host" "$@"
}

# Sets `nodes` to CLUSTER NODES of a pod that stays.
list_nodes() {
  for pod in $(seq 0 $((REPLICAS - 1))); do
    nodes=$(ask "$pod" CLUSTER NODES)
    case $nodes in *myself*) return 0 ;; esac
  done
  return 1
}

# Prints the pod's number and the id of each node in `nodes`.
numbered_nodes() {
  echo "$nodes" | sed -n "s/^\([0-9a-f]*\) $NAME-\([0-9]*\)\.$NAME-nodes\..*/\2 \1/p"
}
