#!/bin/sh
# Uploads a backup of the release $NAME to $DESTINATION. It gets its name once it has been read back whole.
# shellcheck disable=SC3040  # busybox knows it
set -euo pipefail
export PATH="$PATH:/tools" SSL_CERT_FILE="${SSL_CERT_FILE:-/tools/ca-certificates.crt}" HOME=/tools TMPDIR=/tools

if [ -e /tls/tls.crt ]; then
  set -- --tls --tls-cert-file /tls/tls.crt --tls-key-file /tls/tls.key --tls-ca-cert-file /tls/ca.crt
fi
object=${DESTINATION%/}/$NAME-$(date -u +%Y%m%dT%H%M%SZ).gz
trap 'rclone -q deletefile "$object.part"' EXIT
holdfast --backup "$NAME:6379" - "$@" | gzip | rclone -q rcat "$object.part"
rclone -q cat "$object.part" | gzip -d | holdfast --restore - --check
rclone -q moveto "$object.part" "$object"
trap - EXIT
echo "$object is complete"

if [ "$KEEP_DAYS" -gt 0 ]; then
  rclone -q delete --min-age "${KEEP_DAYS}d" --include "/$NAME-????????T??????Z.{gz,gz.part}" "$DESTINATION"
fi
