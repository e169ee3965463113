#!/usr/bin/env bash
# Prints the copyright and license notices for a published folder. Fails if the license of a package is unknown.
#
#   packaging/notices.sh FOLDER
#
# The packages are those in the folder's *.deps.json files. Their metadata is in NuGet's cache (NUGET_PACKAGES, or
# ~/.nuget/packages). License texts that a package only names are in licenses/ or in Debian's common-licenses. A file in
# licenses/ with the name of a package or a native library lists what their metadata lacks.
set -euo pipefail
folder=$1
packages=${NUGET_PACKAGES:-$HOME/.nuget/packages}
licenses=$(dirname "${BASH_SOURCE[0]}")/licenses

# field NAME FILE: prints the text of the first XML element of that name.
field() {
  tr '\n' ' ' <"$2" | grep -oE "<$1( [^>]*)?>[^<]*" | head -n 1 | cut -d'>' -f2- |
    sed -e 's/&lt;/</g' -e 's/&gt;/>/g' -e 's/&quot;/"/g' -e 's/&#169;/©/g' -e 's/&amp;/\&/g' || true
}

rule() { printf '\n%s\n\n' "-------------------------------------------------------------------------------"; }

echo "Diststore contains third-party software. Its copyright notices and licenses follow, as stated by the packages."
declare -A whose=() named=()
while read -r type library; do
  [[ $type == package || $type == runtimepack ]] || continue
  id=${library%/*}
  home=$packages/${id,,}/${library##*/}
  spec=$home/${id,,}.nuspec
  [[ -e $spec ]] || { echo "$spec is missing" >&2; exit 1; }
  terms=$(field license "$spec")
  owner=$(field copyright "$spec")
  if [[ -z $terms && -e $licenses/$id ]]; then read -r _ owner <"$licenses/$id"; terms=${owner##* } owner=${owner% *}; fi
  [[ $terms ]] || { echo "the package $library names no license; add a file to $licenses" >&2; exit 1; }
  rule
  printf '%s\n%s\n%s\n' "${library/\// }" "${owner:-Copyright (c) $(field authors "$spec")}" "$(field projectUrl "$spec")"
  if [[ -e $home/$terms ]]; then echo "Terms: see $terms below"; else echo "Terms: $terms"; named[$terms]=1; fi
  # License files and notices of the package. Each text is printed once.
  while read -r file; do
    sum=$(md5sum <"$file")
    if [[ ${whose[$sum]:-} ]]; then
      printf '%s: as with %s\n' "${file##*/}" "${whose[$sum]}"
    else
      whose[$sum]=${library/\// }
      printf '\n%s:\n\n' "${file##*/}"
      tr -d '\r' <"$file"
    fi
  done < <(find "$home" -maxdepth 1 -type f -iregex '.*/\(license\|third-?party-?notices?\|notice\)\(\.txt\|\.md\)?' | sort)
done < <("$(dirname "${BASH_SOURCE[0]}")/libraries.sh" "$folder")

# No package names the JavaScript libraries in this assembly. So after a renaming, their licenses would just be missing.
dashboard=Diststore.HttpApi.dll
for file in "$folder/$dashboard" "$licenses/$dashboard"; do
  [[ -s $file ]] || { echo "$file is missing, so the notices would lack the libraries of the dashboard" >&2; exit 1; }
done

for file in "$folder"/*.so "$folder/$dashboard"; do
  parts=$licenses/${file##*/}
  [[ -e $parts ]] || continue
  rule
  printf '%s is made of\n\n' "${file##*/}"
  cat "$parts"
  while read -r terms; do named[$terms]=1; done < <(awk '{ print $NF }' "$parts")
done

while read -r terms; do
  rule
  printf '%s:\n\n' "$terms"
  cat "$licenses/$terms" 2>/dev/null || cat "/usr/share/common-licenses/$terms" || { echo "unknown license '$terms'" >&2; exit 1; }
done < <(printf '%s\n' "${!named[@]}" | sort)
