#!/usr/bin/env bash
# Measures how fast a cluster is while .NET still compiles its code. Each round starts three nodes and a gateway, and ten
# writers send SET to the gateway. The round measures their first 24 s, then 10 s from the 70th second on, and then the
# 30 s after a kill of the primary. Prints a table in Markdown.
#
#   bench/first-minute.sh [ROUNDS]        default: 5 rounds of two minutes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-5}
need curl dotnet
disk=$(on_disk)
publish src/Silo src/Gateway
build bench/Load

# write_for SECONDS: prints the writes per second.
write_for() {
  dotnet "$(program bench/Load Diststore.Load)" redis --server "127.0.0.1:$free_port" --command set --connections 10 \
    --keys 100000 --seconds "$1"
}

measure_round() {
  local process
  start_silos
  curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
  until_complete 1 3
  start_gateway --Diststore:Redis:Port="$free_port"
  write_for 24 >>"$work/first.rates"
  write_for 46 >/dev/null
  write_for 10 >>"$work/warm.rates"
  stop "silo-$(cluster_of 1 | named primary)"
  write_for 30 >>"$work/failover.rates"
  for process in gateway silo-1 silo-2 silo-3; do stop $process; done
  rm -r "$work/data"
}

row() { echo "| $1 | $(rounded_median "$2") | $(paste -s -d ' ' "$work/$2.rates") |"; } # TEXT NAME

for ((round = 1; round <= rounds; round++)); do measure_round; done
echo "\`bench/first-minute.sh $rounds\`: values of 100 bytes, $(nproc) cores for all processes, $disk."
echo
echo "| ten writers at a gateway | \`SET\` a second, median | the rounds |"
echo "| --- | --- | --- |"
row 'the first 24 s' first
row 'after 70 s' warm
row 'the 30 s after a kill of the primary' failover
ratio=$(paste "$work/first.rates" "$work/warm.rates" | awk '{ print $1 / $2 }' >"$work/ratios" && median "$work/ratios")
echo
echo "The first 24 s have $(rounded "$ratio") of the later rate. Target: 0.5, $(met "$ratio" '>=' 0.5)."
