#!/usr/bin/env bash
# Measures the resident memory of two masters with a growing number of keys: after writing, after listing all,
# and after random reads. Then it restarts them with several sizes of Data:CacheBytes. Memory must depend on that
# setting, not on the number of keys. Prints a table in Markdown.
#
#   bench/memory.sh [ENTRIES [READS]]        default: 1,000,000 entries and 200,000 reads
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
count=${1:-1000000} reads=${2:-200000}
bytes=100 budget=256 other_budgets=(32 64) target=600
export MALLOC_ARENA_MAX=2 # as in the container images
disk=$(on_disk)
need curl dotnet
build src/Silo bench/Load
load() { dotnet "$(program bench/Load Diststore.Load)" "$@"; }
urls=${nodes[0]},${nodes[1]}

# start_masters MIB: starts both masters with this Data:CacheBytes.
start_masters() {
  local number
  for number in 1 2; do
    start_silo "$number" --Diststore:Data:CacheBytes="$1MiB"
  done
  until curl -fso /dev/null "${nodes[0]}/v1/kv?limit=1"; do # the first request starts the election
    alive silo-1
    sleep 0.5
  done
  until_cluster 1 '"secondary":"node-'
}

# resident: prints the memory of the larger master in MiB.
resident() {
  awk '/VmRSS/ { mib = $2 / 1024; most = mib > most ? mib : most } END { printf "%.0f\n", most }' \
    "/proc/${pid_of[silo-1]}/status" "/proc/${pid_of[silo-2]}/status"
}

# row KEYS MIB PROCESSES: measures, and adds a row to the table.
row() {
  local keys=$1 start scan random listed
  start=$(resident)
  listed=$(load list --get "${nodes[0]}")
  [[ $listed == "$keys" ]] || { say "$listed keys are listed, not $keys"; exit 1; }
  scan=$(resident)
  load reads --urls "$urls" --count "$reads" --of "$keys" --bytes $bytes
  random=$(resident)
  echo "| $keys | $2 | $3 | $start | $scan | $random |" >>"$work/rows"
  say "$keys keys, $2 MiB, $3: $start, $scan, $random MiB"
  if [[ $keys == "$count" && $2 == "$budget" ]]; then printf '%s\n' "$start" "$scan" "$random" >>"$work/judged"; fi
}

use_voters 1
start_masters $budget
from=0
for keys in $((count / 4)) $((count / 2)) "$count"; do
  load fill --urls "$urls" --from "$from" --to "$keys" --connections 256 --bytes $bytes
  from=$keys
  row "$keys" $budget "as loaded"
done
for other in $budget "${other_budgets[@]}"; do
  stop silo-1
  stop silo-2
  start_masters "$other"
  row "$count" "$other" "fresh"
done

most=$(sort -g "$work/judged" | tail -1)
echo
echo "\`bench/memory.sh $count $reads\`: resident MiB (VmRSS) of the larger of two masters, values of $bytes bytes, data on $disk."
echo
echo "| keys | \`Data:CacheBytes\`, MiB | processes | after posting or opening | after listing all | after $reads reads at random |"
echo "| --- | --- | --- | --- | --- | --- |"
cat "$work/rows"
echo
echo "| $count keys, $budget MiB | resident MiB at most | target | |"
echo "| --- | --- | --- | --- |"
echo "| loaded, listed, read | $most | at most $target | $(met "$most" '<=' $target) |"
