#!/bin/bash
# Installs the packages of packages.txt that are missing, on Debian 12 and 13. On Ubuntu 24.04 it does the
# same, untried.
#
#   deps/install.sh run         what building and running takes (the default)
#   deps/install.sh cluster     that and what `make cluster` takes
#   deps/install.sh deb         that and what `make deb` takes
#   deps/install.sh tuned       that and what `make TUNED=yes` takes
#   deps/install.sh test        that and what `make test` takes
#   deps/install.sh test-full   that and what all other tests take
#   deps/install.sh bench       that and the peers of `make bench-cluster`
#
# Asks nothing, starts no service, and does nothing at all when nothing is missing. Uses sudo when
# it isn't run by root.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
group=${1:-run}
case $group in
  run) groups='run' ;;
  deb) groups='run deb' ;;
  tuned | cluster) groups='run tuned' ;;
  test) groups='run tuned test' ;;
  test-full) groups='run deb tuned test full' ;;
  bench) groups='run deb tuned test full bench' ;;
  *) echo "usage: $0 [run|cluster|deb|tuned|test|test-full|bench]" >&2; exit 2 ;;
esac

# `make cluster` only runs utils/cluster, which is in a Debian package, and so works with Debian's Python.
case $group in
  tuned | test | test-full | bench)
    if ! PATH=$here/../.toolchain/bin:$PATH python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
      echo "The tests and the tuned build need Python 3.15 or later as \`python3\`." >&2
      echo "With micromamba, \`make toolchain\` installs it. See docs/installing.md#gcc-16-and-python-315" >&2
      exit 1
    fi
    ;;
esac

release=other
if [ -r /etc/os-release ]; then
  # shellcheck disable=SC1091
  . /etc/os-release
  release=${ID:-}-${VERSION_ID:-}
fi
case $release in
  debian-12 | debian-13 | ubuntu-24.04) known=yes ;;
  *) known=no ;;
esac

# One line "package command" for each package of the groups; the command is "-" when there is none.
wanted() {
  local names=$release
  if [ $known = no ]; then names=debian-12; fi
  sed 's/#.*//' "$here/packages.txt" | awk -v groups=" $groups " -v release="$names" '
    NF && index(groups, " " $1 " ") {
      releases = command = ""
      if (match($0, /\[.*\]/)) releases = " " substr($0, RSTART + 1, RLENGTH - 2) " "
      if (match($0, /\(.*\)/)) command = substr($0, RSTART + 1, RLENGTH - 2)
      if (releases == "" || index(releases, " " release " ")) print $2, (command == "" ? "-" : command)
    }'
}

installed() {
  [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

if [ $known = no ] || ! command -v dpkg-query >/dev/null; then
  {
    echo "deps/install.sh knows the packages of Debian 12 and 13 and Ubuntu 24.04; this is ${PRETTY_NAME:-another system}."
    echo "Install what corresponds to these packages yourself, then use \`make\` and \`build/holdfast\`:"
    wanted | awk '{ printf " %s", $1 } END { print "" }'
  } >&2
  exit 1
fi

missing=()
while read -r package command; do
  if [ "$command" != - ] && command -v "$command" >/dev/null; then continue; fi
  installed "$package" || missing+=("$package")
done < <(wanted)
if [ ${#missing[@]} -eq 0 ]; then exit 0; fi

as_root=()
if [ "$(id -u)" -ne 0 ]; then
  if ! command -v sudo >/dev/null; then
    echo "These packages are missing: ${missing[*]}" >&2
    echo "Install them as root, or install sudo: there is neither here." >&2
    exit 1
  fi
  as_root=(sudo)
fi

# Debian starts a service when its package is installed (redis-server would take port 6379) unless
# this file refuses. One that is there already stays.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
  printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee $policy >/dev/null
  "${as_root[@]}" chmod 755 $policy
  trap '"${as_root[@]}" rm -f $policy' EXIT
fi

echo "Installing: ${missing[*]}"
if [ "$release" = ubuntu-24.04 ]; then echo "Holdfast is untried on Ubuntu 24.04."; fi
apt() {
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l \
    apt-get -q -y -o DPkg::Lock::Timeout=600 -o Acquire::Retries=3 "$@"
}
apt update
apt install --no-install-recommends "${missing[@]}"

# Nor should it start with the next boot, whichever init there is.
for pair in redis-server:redis-server prometheus:prometheus etcd-server:etcd patroni:patroni; do
  if [[ " ${missing[*]} " != *" ${pair%:*} "* ]]; then continue; fi
  "${as_root[@]}" update-rc.d "${pair#*:}" disable >/dev/null 2>&1 || true
  if command -v systemctl >/dev/null; then
    "${as_root[@]}" systemctl disable "${pair#*:}.service" >/dev/null 2>&1 || true
  fi
done
