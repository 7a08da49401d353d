#!/bin/bash
# Installs GCC 16 and Python 3.15 of conda-forge into a folder, since Debian 12 and 13 have neither.
# FOLDER/bin then has g++, gcc and python3. It needs micromamba, and no root. The folder can be moved.
#
#   deps/toolchain.sh FOLDER
set -euo pipefail

if (($# != 1)); then
  echo "usage: $0 FOLDER" >&2
  exit 2
fi
if ! command -v micromamba >/dev/null; then
  echo "This needs micromamba in PATH. See docs/installing.md#gcc-16-and-python-315" >&2
  exit 1
fi
case $(uname -m) in
  x86_64) platform=linux-64 ;;
  *) platform=linux-$(uname -m) ;;
esac
folder=$(realpath -m "$1")

create() {
  micromamba create --yes --override-channels --channel conda-forge --prefix "$folder/$1" "$2"
}
# Apart, because g++ would link Python's OpenSSL and zlib instead of the system's.
create gcc "gxx_impl_$platform=16"
create python python=3.15

# This file only makes each program look for its libraries in the compiler's folder.
rm -f "$folder"/gcc/lib/gcc/*/*/specs

mkdir -p "$folder/bin"
# With --sysroot the compilers use the system's headers and libraries.
for compiler in gcc g++; do
  cat > "$folder/bin/$compiler" <<TEXT
#!/bin/sh
exec "\${0%/*}/../gcc/bin/$(uname -m)-conda-linux-gnu-$compiler" --sysroot=/ "\$@"
TEXT
  chmod +x "$folder/bin/$compiler"
done
ln -sf ../python/bin/python3 "$folder/bin/python3"
