#!/usr/bin/env bash
# Measures how many reads miss the local cache while their keys are written. A client reads 2,000 warm keys by Zipf's law
# at the local cache port, at most 2,000 a second. Another one writes at the primary, once for 20 reads. The script fails
# if a read goes backwards, lacks an own write, or is older than the staleness bound. The last row is a session of the
# .NET client, which reads unchanged keys and writes ten times a second. Prints a table in Markdown.
#
#   bench/hot-keys.sh [ROUNDS [SECONDS]]        default: 3 rounds of 10 s; about six minutes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-3} seconds=${2:-10} keys=2000
need curl dotnet
publish src/Silo src/Gateway
build bench/Load

# The cases are "TEXT|TARGET|WRITES".
cases=(
  "writes by Zipf's law|15|zipf"
  'uniform writes|2|uniform'
  'the hottest key is written as fast as possible|15|hottest'
  'a session with ten own writes a second|200|session')

newest=$((base + 6)) cache=$((base + 7))
start_silos --Diststore:Redis:Port=$newest --Diststore:Redis:LocalCachePort=$cache
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3
start_gateway --Diststore:Redis:LocalCachePort="$free_port"
primary=$(host_with primary):$newest
declare -A url_of=([node]=$(node_with cache) [gateway]=$gateway)
declare -A address_of=([node]=$(host_with cache):$cache [gateway]=127.0.0.1:$free_port)

load() { dotnet "$(program bench/Load Diststore.Load)" "$@"; }
counts_at() { curl -fsS -m 5 "${url_of[$1]}/metrics" | reads_and_misses; }

# for_all_keys ADDRESS COMMAND: sends a command for each key, in which %09g stands for the key's number.
for_all_keys() {
  local connection
  exec {connection}<>"/dev/tcp/${1/://}"
  { seq -f "$2"$'\r' 0 $((keys - 1)) && printf 'QUIT\r\n'; } >&"$connection"
  cat <&"$connection" >/dev/null
  exec {connection}>&-
}

# record PLACE WRITES: adds a round's misses in 1,000 reads to PLACE.rates, and its writes a second to writes.rates.
record() {
  local before
  for_all_keys "${address_of[$1]}" 'GET key:%09g' # fetches the keys
  for_all_keys "${address_of[$1]}" 'GET key:%09g' # makes them hot
  before=$(counts_at "$1")
  if [[ $2 == session ]]; then
    load session --get "${url_of[$1]}" --seconds "$seconds"
    echo 10 >>"$work/writes.rates"
  else
    load hot-keys --server "${address_of[$1]}" --primary "$primary" --writes "$2" --keys $keys --seconds "$seconds" >>"$work/writes.rates"
  fi
  awk '{ print 1000 * ($4 - $2) / ($3 - $1) }' <<<"$before $(counts_at "$1")" >>"$work/$1.rates"
}

# cell PLACE TARGET: prints the median, and whether it meets the target.
cell() { echo "$(rounded_median "$1"), $(met "$(median "$work/$1.rates")" '<=' "$2")"; }

for_all_keys "$primary" 'INCR key:%09g'
for place in node gateway; do seconds=$((warm_up_seconds / 2)) record $place zipf; done # warms up, half of the time at each

echo "\`bench/hot-keys.sh $rounds $seconds\`: medians, $(nproc) cores for all processes."
echo
echo "| misses in 1,000 reads | writes a second | at a cache node | at a gateway | target |"
echo "| --- | --- | --- | --- | --- |"
for case in "${cases[@]}"; do
  IFS='|' read -r text target writes <<<"$case"
  rm "$work"/*.rates
  for ((round = 1; round <= rounds; round++)); do
    for place in node gateway; do record $place "$writes"; done
  done
  echo "| $text | $(rounded_median writes) | $(cell node "$target") | $(cell gateway "$target") | $target |"
done
