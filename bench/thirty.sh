#!/usr/bin/env bash
# Measures thirty nodes on one machine: a miss on a key that all other nodes hold, compared with three nodes, and the
# time until the last node has joined. Prints a table in Markdown. Needs about 6 GiB of memory.
#
#   bench/thirty.sh [KEYS [NODES]]        default: 1000 keys, 30 nodes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
keys=${1:-1000} count=${2:-30}
nodes=()
for ((number = 1; number <= count; number++)); do nodes+=("http://127.1.3.$number:$base"); done
need curl dotnet
build src/Silo

# get URL PREFIX: reads all keys one by one; prints the times in µs.
get() { curl -fsS -o /dev/null -w '%{time_total}\n' "$1/v1/kv/$2[0-$((keys - 1))]" | awk '{ print $1 * 1000000 }'; }
answers() { curl -fsS "$1/metrics" | awk '/^diststore_whohas_answers_total/ { all += $2 } END { print all + 0 }'; }
last_cache_node() { # NODES: prints the number of the last node that is no master
  local state number
  state=$(cluster_of 1)
  for ((number = $1; number > 0; number--)); do
    if [[ $state == *'"name":"node-'$number'","role":"cache"'* ]]; then echo "$number"; return; fi
  done
}

# compiling: prints the CPU time that the silos have spent on tiered compilation, in ticks.
compiling() {
  local name
  for name in "${!pid_of[@]}"; do
    if [[ $name == silo-* ]]; then cat "/proc/${pid_of[$name]}/task"/*/stat 2>/dev/null || true; fi
  done | awk '/\(\.NET Tiered Com/ { sub(/^.*\) /, ""); all += $12 + $13 } END { print all + 0 }'
}

# until_compiled: waits until tiered compilation uses less than 5 % of a core, for at most a minute. It would dominate
# the results.
until_compiled() {
  local deadline=$((SECONDS + 60)) before
  while ((SECONDS < deadline)); do
    before=$(compiling)
    sleep 1
    if (($(compiling) - before < 5)); then return; fi
  done
}

# miss NODES PREFIX: prints "median-µs answers-per-miss" for keys that every other node holds.
miss() {
  local reader number before
  reader=$(last_cache_node "$1")
  head -c 100 /dev/zero | tr '\0' x >"$work/value"
  curl -fsS -o /dev/null -T "$work/value" "${nodes[0]}/v1/kv/$2[0-$((keys - 1))]"
  for ((number = 1; number <= $1; number++)); do
    if ((number != reader)); then get "${nodes[number - 1]}" "$2" >/dev/null; fi
  done
  until_compiled
  before=$(answers "${nodes[reader - 1]}")
  get "${nodes[reader - 1]}" "$2" >"$work/times"
  sleep 1
  echo "$(median "$work/times") $(awk -v a="$before" -v b="$(answers "${nodes[reader - 1]}")" -v n="$keys" 'BEGIN { printf "%.2f", (b - a) / n }')"
}

start_silos
curl -fsS -o /dev/null -T /dev/null "${nodes[0]}/v1/kv/first"
until_complete 1 3
miss 3 warm- >/dev/null
read -r few few_answers < <(miss 3 few-)
say "three nodes: $few µs a miss, $few_answers answers"

for ((number = 4; number <= count; number++)); do
  began=$(date +%s%N)
  start_silo "$number"
  until_complete 1 "$number"
  joined=$((($(date +%s%N) - began) / 1000000))
  say "node-$number has joined after $joined ms"
done
miss "$count" warm-many- >/dev/null
read -r many many_answers < <(miss "$count" many-)

ratio=$(awk -v a="$many" -v b="$few" 'BEGIN { printf "%.2f", a / b }')
echo "\`bench/thirty.sh $keys $count\`: $keys misses one after the other, 100-byte values, all nodes on $(nproc) cores."
echo
echo "| | three nodes | $count nodes | target | |"
echo "| --- | --- | --- | --- | --- |"
echo "| a miss on a key that all others hold, median µs | $few | $many ($ratio times) | at most 1.5 times | $(met "$ratio" '<=' 1.5) |"
echo "| answers to it | $few_answers | $many_answers | at most 8 | $(met "$many_answers" '<=' 8) |"
echo "| the last node joins, ms from its start | | $joined | at most 15000 | $(met "$joined" '<=' 15000) |"
