#!/usr/bin/env bash
# Makes the files of a release in artifacts/vVERSION/, and prints that folder. It uploads nothing. The files are those of
# packaging/build.sh for each architecture, the client's NuGet package, the Helm chart and SHA256SUMS.
#
#   packaging/release.sh [amd64|arm64]        default: both
#
# Needs what build.sh needs, and helm or micromamba.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
case $* in
  '') architectures=(amd64 arm64) ;;
  amd64 | arm64) architectures=("$1") ;;
  *) echo "usage: packaging/release.sh [amd64|arm64]" >&2; exit 2 ;;
esac
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
version=$(dotnet msbuild Directory.Build.props -getProperty:VersionPrefix)
release=$PWD/artifacts/v$version
work=$(mktemp -d "${TMPDIR:-/tmp}/diststore-release.XXXXXX")
trap 'rm -rf "$work"' EXIT
# The folder of the release appears last. Otherwise a failed run would leave a part that looks complete.
files=$work/files
rm -rf "$release"
mkdir "$files"

if ! command -v helm >/dev/null; then
  timeout 5m micromamba create -q -y -p "$work/helm" -c conda-forge kubernetes-helm >&2
  PATH=$PATH:$work/helm/bin
fi
helm package docker/helm/diststore --version "$version" --app-version "$version" --destination "$files" >&2

dotnet pack src/Client -c Release -o "$files" -v quiet --nologo >&2

for architecture in "${architectures[@]}"; do
  package=$(packaging/build.sh "$architecture")
  mv "${package%.deb}".{deb,linux.tar.gz,cdx.json} "$files"
done

(cd "$files" && sha256sum -- *) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$files"
mv "$files" "$release"
echo "$release"
