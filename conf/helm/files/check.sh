# Refuses an upgrade that would stop a cluster that serves, or make it refuse writes. Runs after nodes.sh.
# shellcheck shell=sh disable=SC2154,SC3040  # nodes.sh sets `nodes`, and busybox knows pipefail
set -euo pipefail

refuse() {
  echo "$NAME isn't changed: $1" >&2
  exit 1
}

# field NAME: its number in the INFO of the standard input.
field() {
  sed -n "s/^$1:\([0-9]*\).*/\1/p"
}

# is_ready POD-NUMBER. That needs no login, so the reply may follow the complaint about a wrong password.
is_ready() {
  [ "$(ask "$1" CLUSTER READY | tail -n 1)" = OK ]
}

# A dependency that 0.4.0 has installed would get new, empty nodes under its new name.
check_former_name() {
  for pod in $(seq 0 $((REPLICAS - 1))); do
    case $(ask_host "$FORMER_NAME-$pod.$FORMER_NAME-nodes" CLUSTER READY) in
      *OK | *CLUSTERDOWN*) refuse "there are nodes named $FORMER_NAME. Set fullnameOverride: to $FORMER_NAME if they are this chart's, else to $NAME" ;;
    esac
  done
}

# check_memory POD-NUMBER
check_memory() {
  info=$(ask "$1" INFO everything)
  used=$(echo "$info" | field used_memory)
  limit=$(echo "$info" | field maxmemory)
  if [ -z "$used" ]; then
    echo "the memory of $NAME-$1 isn't checked: $info"
    return
  fi
  if [ "$LOADS_ALL_VALUES" = true ] && [ "$(echo "$info" | field cold_keys)" != 0 ]; then
    refuse "$NAME-$1 has values only on disk, and as a cache would load them all. Set config.resident-memory: to 0 if they fit, or to another size than the default"
  fi
  [ -n "$DERIVED_MEGABYTES" ] || return 0
  derived=$((DERIVED_MEGABYTES * 1048576))
  if [ "$used" -gt "$derived" ] && { [ "$limit" -eq 0 ] || [ "$limit" -gt "$derived" ]; }; then
    refuse "$NAME-$1 uses $((used / 1048576))mb, and would get a maxmemory of ${DERIVED_MEGABYTES}mb. Raise resources.limits.memory, or keep today's behaviour with config.maxmemory=$limit"
  fi
}

# Prints why the cluster needs this pod while the pods `down` aren't ready, or nothing.
why_needed() {
  said=$(ask "$1" CLUSTER MAYSTOP)
  case $said in
    OK) ;;
    ERR* | NOPERM* | *NOAUTH*)
      # It doesn't let this job ask. At worst, one partition has copies at all of these pods.
      copies=$(ask "$1" CONFIG GET replication-factor | grep -x '[1-9][0-9]*' || echo 5)
      count=$(echo "$pods" | wc -w)
      if [ "$copies" -gt "$count" ]; then copies=$count; fi
      if [ "$(echo "$down" | wc -w)" -ge $(((copies - 1) / 2)) ]; then echo "too few of $copies copies would be left"; fi
      ;;
    *) echo "$said" ;;
  esac
}

# Kubernetes replaces the pods from the highest number down, and waits until each is ready. So it
# repairs those above a pod before it stops that one, but doesn't look at those below.
check_majority() {
  down=''
  for pod in $pods; do
    if ! is_ready "$pod"; then
      down="$down $NAME-$pod"
    elif [ -n "$down" ]; then
      reason=$(why_needed "$pod")
      [ -z "$reason" ] || refuse "not ready:$down. The cluster would stop when $NAME-$pod is replaced ($reason). Repair that first, or accept the outage with upgrade.checkMajority=false, or in a rollback with --no-hooks"
    fi
  done
}

if list_nodes; then
  pods=$(numbered_nodes | awk -v count="$REPLICAS" '$1 < count {print $1}' | sort -nu)
else
  if [ -n "$FORMER_NAME" ]; then check_former_name; fi
  # Perhaps only the password is wrong. If no pod is ready, nothing is checked: the upgrade may be the repair.
  echo "no node of $NAME lists the others: $nodes"
  last=-1
  for pod in $(seq 0 $((REPLICAS - 1))); do
    if is_ready "$pod"; then last=$pod; fi
  done
  pods=$(seq 0 "$last")
fi
for pod in $pods; do check_memory "$pod"; done
if [ "$CHECK_MAJORITY" = true ]; then check_majority; fi
