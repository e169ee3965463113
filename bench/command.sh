#!/usr/bin/env bash
# Measures the command line. Compares its start with a program that prints "hello", both published. Then it imports many
# keys, and exports twice. Prints tables in Markdown.
#
#   bench/command.sh [KEYS [STARTS]]        default: 1000000 keys, 11 starts of each
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
keys=${1:-1000000} starts=${2:-11}
disk=$(on_disk)
need curl dotnet time:time
publish src/Silo src/Cli
mkdir "$work/hello"
cat >"$work/hello/hello.csproj" <<'XML'
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net10.0</TargetFramework>
    <UseCurrentRuntimeIdentifier>true</UseCurrentRuntimeIdentifier>
    <SelfContained>false</SelfContained>
    <PublishReadyToRun>true</PublishReadyToRun>
    <InvariantGlobalization>true</InvariantGlobalization>
  </PropertyGroup>
</Project>
XML
echo 'System.Console.WriteLine("hello");' >"$work/hello/Program.cs"
dotnet publish "$work/hello" -c Release -o "$work/hello/out" -v quiet --nologo >"$work/publish.log" || { cat "$work/publish.log" >&2; exit 1; }

start_silos
export DISTSTORE_URL=${nodes[0]}
command=$work/published/src/Cli/diststore
"$command" put greeting hello >/dev/null
until_cluster 1 '"secondary":"node-'
export DISTSTORE_URL=$(node_with primary)

sleep 60 # until the new nodes have compiled their code

# took COMMAND...: prints the milliseconds that a command takes.
took() {
  local began
  began=$(date +%s%N)
  "$@" >/dev/null
  echo $((($(date +%s%N) - began) / 1000000))
}
for ((i = 0; i <= starts; i++)); do
  hello=$(took "$work/hello/out/hello") get=$(took "$command" get greeting)
  ((i)) || continue # the first start warms the disk cache
  echo "$hello" >>"$work/hello.ms"
  echo "$get" >>"$work/get.ms"
  echo $((get - hello)) >>"$work/more.ms"
done
say "a get takes $(median "$work/get.ms") ms, hello $(median "$work/hello.ms") ms"

say "making $keys lines"
awk -v n="$keys" 'BEGIN {
  for (i = 0; i < n; i++) printf "{\"key\":\"load/%07d\",\"contentType\":\"text/plain; charset=utf-8\",\"text\":\"%07d %092d\"}\n", i, i, i }' >"$work/in.jsonl"
"$command" delete greeting >/dev/null

say "importing"
/usr/bin/time -f '%e %M' -o "$work/import.time" "$command" import "$work/in.jsonl" >&2
read -r seconds memory <"$work/import.time"
rate=$(awk -v n="$keys" -v s="$seconds" 'BEGIN { printf "%.0f", n / s }')

say "exporting, twice"
/usr/bin/time -f '%e %M' -o "$work/export.time" "$command" export "$work/one.jsonl" --prefix load/ >&2
"$command" export "$work/two.jsonl" --prefix load/ >&2
same=differ
if cmp -s "$work/one.jsonl" "$work/two.jsonl" && cmp -s "$work/one.jsonl" "$work/in.jsonl"; then same="equal, line by line"; fi
read -r export_seconds export_memory <"$work/export.time"

more=$(median "$work/more.ms")
echo "\`bench/command.sh $keys $starts\`: three nodes on $(nproc) cores, data on $disk, values of 100 bytes."
echo
echo "| | seen | bar | |"
echo "| --- | --- | --- | --- |"
echo "| \`diststore get\`: time beyond that of a program that only prints a word ($(median "$work/hello.ms") ms), median of $starts | $more ms | under 150 ms | $(met "$more" '<' 150) |"
echo "| \`diststore import\`; $((memory / 1024)) MiB of memory | $rate keys/s | | |"
echo "| export; $((export_memory / 1024)) MiB of memory | $(awk -v n="$keys" -v s="$export_seconds" 'BEGIN { printf "%.0f", n / s }') keys/s | | |"
echo "| two exports and what was imported | $same | equal | $([[ $same == equal* ]] && echo met || echo missed) |"
[[ $same == equal* ]]
