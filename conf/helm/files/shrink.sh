# Removes the nodes whose pods have the numbers from $REPLICAS on, one at a time. Runs after nodes.sh.
# shellcheck shell=sh disable=SC2154,SC3040  # nodes.sh sets `nodes`, and busybox knows pipefail
set -euo pipefail

deadline=$(($(date +%s) + 6 * 3600))

refuse() {
  echo "$NAME can't shrink to $REPLICAS: $1" >&2
  exit 1
}

if ! list_nodes; then
  # An upgrade that deletes no pod may be what repairs the cluster.
  [ "$REPLICAS_BEFORE" -le "$REPLICAS" ] || refuse "no node that stays answers ($nodes)"
  # That number is unknown to `helm template`, and old in a rollback.
  for pod in $(seq "$REPLICAS" $((REPLICAS + 50))); do
    case $(ask "$pod" PING) in
      *"Name or service not known"*) ;;
      *) refuse "$NAME-$pod may exist, and no node that stays answers ($nodes)" ;;
    esac
  done
  exit 0
fi

surplus=$(numbered_nodes | awk -v first="$REPLICAS" '$1 >= first' | sort -rn)
[ -n "$surplus" ] || exit 0

echo "$surplus" | while read -r number id; do
  for pod in $(seq 0 $((REPLICAS - 1))); do
    said=$(ask "$pod" CLUSTER READY ALL)
    [ "$said" = OK ] || refuse "$NAME-$pod would stay, and isn't ready ($said). Repair it first"
  done
  said=$(ask 0 CLUSTER REMOVENODE "$id")
  # The reply comes when the node has left, which may take longer than `ask` waits.
  [ "$said" = OK ] || { list_nodes && ! echo "$nodes" | grep "^$id " | grep -qv noaddr; } ||
    refuse "$NAME-$number isn't removed ($said). Upgrade again"
  echo "$NAME-$number gives its data away"
  until list_nodes && [ "${nodes#*"$id" "$NAME"-}" = "$nodes" ]; do
    [ "$(date +%s)" -lt "$deadline" ] || refuse "$NAME-$number is still leaving. Upgrade again"
    sleep 1
  done
  echo "$NAME-$number has left"
done
