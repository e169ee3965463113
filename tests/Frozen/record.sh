#!/usr/bin/env bash
# Records the samples of a release with the code of this checkout. Needs Linux. Never run it for a release that is
# published: its samples are the proof that its data can still be read.
#
#   tests/Frozen/record.sh RELEASE      the folder that tests/Common/FrozenFiles.cs names, such as 0.4
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
if ! grep -qF "Release = \"${1:-}\"" tests/Common/FrozenFiles.cs; then
  echo "usage: tests/Frozen/record.sh RELEASE, with the release of tests/Common/FrozenFiles.cs" >&2
  exit 2
fi
projects=(tests/Silo tests/Grains tests/Client)
for project in "${projects[@]}"; do dotnet build "$project" -c Release -v quiet --nologo; done
rm -rf "tests/Frozen/$1"
mkdir "tests/Frozen/$1"
# RocksDB writes the host name into each table file.
for project in "${projects[@]}"; do
  DISTSTORE_FREEZE=1 unshare --map-root-user --uts sh -c 'hostname localhost && exec "$@"' sh \
    dotnet test "$project" -c Release --no-build --filter 'FullyQualifiedName~Frozen'
done
