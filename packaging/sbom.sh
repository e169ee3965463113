#!/usr/bin/env bash
# Writes the bill of materials of the published programs in CycloneDX format: all packages with version, license and
# hash. Needs NuGet only for the tool itself.
#
#   packaging/sbom.sh FOLDER VERSION FILE
#
# The tool reads what was restored for the three programs. It omits the .NET runtime, which is in the folder too, and the
# libraries of the dashboard.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
folder=$1 version=$2 file=$3
work=$(mktemp -d "${TMPDIR:-/tmp}/diststore-materials.XXXXXX")
trap 'rm -rf "$work"' EXIT

# runtimes: prints a component for each part of the .NET runtime.
runtimes() {
  local type library purl
  while read -r type library; do
    if [[ $type != runtimepack ]]; then continue; fi
    purl=pkg:nuget/${library/\//@}
    printf '<component type="framework" bom-ref="%s"><name>%s</name><version>%s</version>' "$purl" "${library%/*}" "${library##*/}"
    printf '<licenses><license><id>MIT</id></license></licenses><purl>%s</purl></component>\n' "$purl"
  done < <("$root/packaging/libraries.sh" "$folder")
}

# dashboard_libraries: prints a component for each JavaScript library of the dashboard.
dashboard_libraries() {
  awk -F '"' '
    /^    "node_modules\// { name = substr($2, 14); is_tool = 0 }
    /^      "version":/ { version = $4 }
    /^      "license":/ { license = $4 }
    /^      "dev": true/ { is_tool = 1 }
    /^    }/ && name && !is_tool {
      purl = "pkg:npm/" name "@" version
      printf "<component type=\"library\" bom-ref=\"%s\"><name>%s</name><version>%s</version>", purl, name, version
      printf "<licenses><license><id>%s</id></license></licenses><purl>%s</purl></component>\n", license, purl
    }' "$root/src/HttpApi/Dashboard/vendor/package-lock.json"
}

cat >"$work/template.xml" <<END
<?xml version="1.0" encoding="utf-8"?>
<bom xmlns="http://cyclonedx.org/schema/bom/1.6" version="1">
  <metadata>
    <component type="application" bom-ref="diststore">
      <name>diststore</name>
      <version>$version</version>
      <licenses><license><id>MIT</id></license></licenses>
      <components>$(runtimes)$(dashboard_libraries)</components>
    </component>
  </metadata>
</bom>
END
cat >"$work/programs.slnf" <<END
{ "solution": { "path": "$root/Diststore.Orleans.sln",
  "projects": [ "src/Cli/Diststore.Cli.csproj", "src/Gateway/Diststore.Gateway.csproj", "src/Silo/Diststore.Silo.csproj" ] } }
END

cd "$root"
{
  dotnet tool restore &&
    dotnet tool run dotnet-CycloneDX -- "$work/programs.slnf" --disable-package-restore --import-metadata-path "$work/template.xml" \
      --output "$work" --filename materials.json --output-format Json
} >"$work/tool.log" 2>&1 || { cat "$work/tool.log" >&2; exit 1; }
install -m 644 "$work/materials.json" "$file"
