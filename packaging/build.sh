#!/usr/bin/env bash
# Builds three files in artifacts/, and prints the path of the first:
#
#   diststore_VERSION_ARCHITECTURE.deb             the Debian package
#   diststore_VERSION_ARCHITECTURE.linux.tar.gz    the same programs for Linux with glibc 2.34, libstdc++ and OpenSSL
#   diststore_VERSION_ARCHITECTURE.cdx.json        the bill of materials of both, in CycloneDX format
#
#   packaging/build.sh [amd64|arm64]        default: this machine's architecture
#
# Needs the .NET SDK and dpkg. PACKAGE_NO_BUILD=1 packs what was published last. DPKG_DEB_COMPRESSOR_TYPE=gzip is
# faster.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
here=$root/packaging/debian
machine=$(dpkg --print-architecture)
arch=${1:-$machine}
case $arch in
  amd64) runtime=linux-x64 ;;
  arm64) runtime=linux-arm64 ;;
  *) echo "amd64 or arm64, not '$arch'" >&2; exit 2 ;;
esac
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
version=$(sed -nE 's|.*<VersionPrefix>(.*)</VersionPrefix>.*|\1|p' "$root/Directory.Build.props")
# Makes the package reproducible: its dates are those of the commit.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
published=$root/artifacts/published-$arch
package=$root/artifacts/diststore_${version}_$arch.deb
stage=$(mktemp -d "${TMPDIR:-/tmp}/diststore-package.XXXXXX")
trap 'rm -rf "$stage"' EXIT
chmod 755 "$stage"

say() { echo "$@" >&2; }

# put FILE [MODE]: writes standard input to a file of the package.
put() {
  install -d "$stage/$(dirname "$1")"
  cat >"$stage/$1"
  chmod "${2:-644}" "$stage/$1"
}
zipped() { gzip -9n | put "$1"; }

# filled FILE NAME=VALUE...: prints a template with each @NAME@ replaced.
filled() {
  local text pair
  text=$(<"$here/$1")
  for pair in "${@:2}"; do text=${text//"@${pair%%=*}@"/"${pair#*=}"}; done
  printf '%s\n' "$text"
}

# The three programs share one runtime. The silo is published last, because it has the newest version of shared
# assemblies.
if [[ -z ${PACKAGE_NO_BUILD:-} ]]; then
  rm -rf "$published"
  for project in Cli Gateway Silo; do
    say "publishing src/$project for $runtime"
    dotnet publish "$root/src/$project" -c Release -r "$runtime" --self-contained true -o "$published" -v quiet --nologo >&2
  done
fi
lib=$stage/usr/lib/diststore
install -d "$lib" "$stage/usr/bin"
cp -r "$published/." "$lib"
# Tracing with LTTng needs a library that Debian no longer has.
rm -f "$lib"/*.xml "$lib/web.config" "$lib/libcoreclrtraceptprovider.so"
mv "$lib/Diststore.Silo" "$lib/diststored"
mv "$lib/Diststore.Gateway" "$lib/diststore-gateway"
find "$lib" -type f -exec chmod 644 {} +
for program in diststore diststored diststore-gateway; do
  chmod 755 "$lib/$program"
  ln -s "../lib/diststore/$program" "$stage/usr/bin/$program"
done
chmod 755 "$lib/createdump"

# The programs print their own help. For another architecture, the script runs a build for this machine.
declare -A assemblies=([diststore]=Cli/diststore [diststored]=Silo/Diststore.Silo [diststore-gateway]=Gateway/Diststore.Gateway)
ask() {
  local assembly=${assemblies[$1]}
  if [[ $arch == "$machine" ]]; then
    "$lib/$1" "${@:2}"
  else
    dotnet "$root/src/${assembly%/*}/bin/Release/net11.0/${assembly#*/}.dll" "${@:2}"
  fi
}
if [[ $arch != "$machine" && -z ${PACKAGE_NO_BUILD:-} ]]; then
  for project in Cli Gateway Silo; do dotnet build "$root/src/$project" -c Release -v quiet --nologo >&2; done
fi

say "manual pages, notices"
ask diststore completion bash | put usr/share/bash-completion/completions/diststore
# shellcheck source=packaging/manual.sh
. "$root/packaging/manual.sh"
page() { # PROGRAM SECTION SUMMARY
  manual "$1" "$2" "$version" "$(date -u -d "@$SOURCE_DATE_EPOCH" +%F)" "$3" ask "$1" | zipped "usr/share/man/man$2/$1.$2.gz"
}
page diststore 1 "read, write and look after a Diststore cluster"
page diststored 8 "a node of Diststore, the distributed key/value store"
page diststore-gateway 8 "the HTTP API of a Diststore cluster, from outside of it"

doc=usr/share/doc/diststore
"$root/packaging/notices.sh" "$published" | zipped "$doc/THIRD-PARTY-NOTICES.gz"
zipped "$doc/settings.md.gz" <"$root/docs/reference/settings.md"
put "$doc/examples/all-settings.json" <"$root/docs/reference/settings.example.json"
for name in diststore gateway; do put "$doc/examples/$name.json" <"$here/$name.json"; done
zipped "$doc/CHANGELOG.md.gz" <"$root/CHANGELOG.md"
filled copyright "COPYRIGHT=$(grep '^Copyright' "$root/LICENSE" | sed 's/ (c)//; s/^Copyright/Copyright:/')" \
  "LICENSE=$(sed -e '1,/^Copyright/d' -e 's/^$/./' -e 's/^/ /' "$root/LICENSE" | sed '1d')" | put "$doc/copyright"

# The archive has what /usr holds so far: bin, lib and share.
say "archive"
tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" \
  --transform="s|^usr|diststore-$version|S" -czf "${package%.deb}.linux.tar.gz" usr

say "services"
install -m 755 "$root/docker/healthy.sh" "$lib/healthy"
install -m 755 "$here/planned-restart" "$lib/planned-restart"
maintainer=$(sed -n 's/^Maintainer: //p' "$here/control")
printf 'diststore (%s) stable; urgency=medium\n\n  * What is new is in CHANGELOG.md.gz.\n\n -- %s  %s\n' \
  "$version" "$maintainer" "$(date -uR -d "@$SOURCE_DATE_EPOCH")" | zipped "$doc/changelog.gz"

for name in diststored diststore-gateway; do
  filled "$name.service" "HARDENING=$(<"$here/hardening.conf")" | put "lib/systemd/system/$name.service"
done
filled diststore-backup.service "HARDENING=$(grep -vE '^(User|Group)=' "$here/hardening.conf")" |
  put lib/systemd/system/diststore-backup.service
put lib/systemd/system/diststore-backup.timer <"$here/diststore-backup.timer"
filled init NAME=diststored CONFIG=diststore.json "DESCRIPTION=Diststore node" | put etc/init.d/diststored 755
filled init NAME=diststore-gateway CONFIG=gateway.json "DESCRIPTION=Diststore gateway" | put etc/init.d/diststore-gateway 755
put etc/logrotate.d/diststore <"$here/logrotate"
put usr/share/lintian/overrides/diststore <"$here/lintian-overrides"

filled control "VERSION=$version" "ARCH=$arch" "SIZE=$(du -sk "$stage" | cut -f1)" | put DEBIAN/control
(cd "$stage" && find etc -type f | sort | sed 's|^|/|') | put DEBIAN/conffiles
(cd "$stage" && find usr lib -type f -print0 | sort -z | xargs -0 md5sum) | put DEBIAN/md5sums
for script in preinst postinst prerm postrm; do put "DEBIAN/$script" 755 <"$here/$script"; done

say "bill of materials"
"$root/packaging/sbom.sh" "$published" "$version" "${package%.deb}.cdx.json"

say "packing"
dpkg-deb --root-owner-group --build "$stage" "$package" >&2
echo "$package"
