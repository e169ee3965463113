#!/usr/bin/env bash
# Measures what the design is for: how many skewed reads a node answers from its own data, and how many reach a master.
# Each request goes to a random node, and names the key of rank N with a probability of about 1 / N (Zipf's law). Some
# requests write their key. The first half of the requests fills the local caches. Prints a table in Markdown.
#
#   bench/locality.sh [REQUESTS [KEYS]]        default: 200,000 requests, 2,000 keys
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
requests=${1:-200000} keys=${2:-2000}
nodes=()
for ((number = 1; number <= 8; number++)); do nodes+=("http://127.1.3.$number:$base"); done
need curl dotnet
publish src/Silo
build bench/Load

# measure NODES: prints a row for each share of writes.
measure() {
  local urls masters row
  until_complete 1 "$1"
  urls=$(IFS=,; echo "${nodes[*]:0:$1}")
  masters=node-$(cluster_of 1 | named primary),node-$(cluster_of 1 | named secondary)
  for reads_per_write in 1000 100; do
    row=$(dotnet "$(program bench/Load Diststore.Load)" skewed --urls "$urls" --masters "$masters" --count "$requests" \
      --of "$keys" --reads-per-write $reads_per_write)
    echo "| $1 | $reads_per_write | $row |"
  done
}

echo "\`bench/locality.sh $requests $keys\`:"
echo
echo "| nodes | reads for each write | answered locally | the same, only cache nodes | fetches from a cache node, per 1,000 reads | from a master |"
echo "| --- | --- | --- | --- | --- | --- |"
start_silos
curl -fsS -o /dev/null -T /dev/null "${nodes[0]}/v1/kv/first"
measure 3
for ((number = 4; number <= 8; number++)); do start_silo "$number"; done
measure 8
