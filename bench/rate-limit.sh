#!/usr/bin/env bash
# Measures a rate limit on one key by 200 clients: a script that counts in a window, at Redis and at nodes, in turns. Prints a table in Markdown.
#
#   bench/rate-limit.sh [ROUNDS [REQUESTS]]        default: 5 rounds of 60,000 scripts for each case
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-5} requests=${2:-60000} clients=200
script='local n = redis.call("INCR", KEYS[1]) if n == 1 then redis.call("PEXPIRE", KEYS[1], ARGV[1]) end return {n, redis.call("PTTL", KEYS[1])}'
need curl dotnet redis-server redis-benchmark:redis-tools
disk=$(on_disk)
publish src/Silo
port=$((base + 6))
start redis redis-server --bind 127.1.5.1 --port $port --save ''
start synced redis-server --bind 127.1.5.2 --port $port --save '' --appendonly yes --appendfsync always
start_silos --Diststore:Redis:Port=$port --Diststore:Data:Durability=Fsync
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3

cases=(Redis 'Redis with `appendfsync always`' 'at the primary' 'at another node' 'at all three nodes')
hosts=(127.1.5.1 127.1.5.2 "$(host_with primary)" "$(host_with copies)" '127.1.3.1 127.1.3.2 127.1.3.3')
repeats() { for node in "${nodes[@]}"; do curl -fsS "$node/metrics"; done | awk '/^diststore_redis_script_repeats/ { all += $2 } END { print all + 0 }'; }

# run CASE KEY: shares clients and requests among the hosts. redis-benchmark fails at the first error reply.
run() {
  local some host running=() began before counted
  read -ra some <<<"${hosts[$1]}"
  digest=$(redis-cli -h "${some[0]}" -p $port script load "$script")
  before=$(repeats) began=$EPOCHREALTIME
  for host in "${some[@]}"; do
    redis-benchmark -h "$host" -p $port -c $((clients / ${#some[@]})) -n $((requests / ${#some[@]})) --csv evalsha "$digest" 1 "$2" 3600000 >"$work/csv-$1-$host" &
    running+=($!)
  done
  for host in "${running[@]}"; do wait "$host"; done
  awk -v n="$requests" -v began="$began" -v now="$EPOCHREALTIME" 'BEGIN { printf "%.0f\n", n / (now - began) }' >>"$work/rate-$1"
  awk -F'"' 'FNR == 2 && $16 > most { most = $16 } END { printf "%.0f\n", most }' "$work/csv-$1"-* >>"$work/longest-$1"
  awk -v n="$requests" -v repeats=$(($(repeats) - before)) 'BEGIN { printf "%.2f\n", repeats / n }' >>"$work/repeats-$1"
  counted=$(redis-cli -h "${some[0]}" -p $port get "$2")
  ((counted == requests / ${#some[@]} * ${#some[@]})) || { say "${cases[$1]}: $requests scripts have counted to $counted"; exit 1; }
}

for ((round = 0; round <= rounds; round++)); do
  say "round $round of $rounds"
  for i in "${!cases[@]}"; do run "$i" "limit-$round-$i"; done
  ((round > 0)) || rm "$work"/{rate,longest,repeats}-* # it warms up
done

echo
echo "\`bench/rate-limit.sh $rounds $requests\`: medians, $clients clients on one key, $(nproc) cores for all processes, $disk."
echo
echo "| case | scripts/s | of Redis | repeats for each script | longest wait, ms |"
echo "| --- | --- | --- | --- | --- |"
for i in "${!cases[@]}"; do
  paste "$work/rate-$i" "$work/rate-0" | awk '{ printf "%.2f\n", $1 / $2 }' >"$work/ratio"
  echo "| ${cases[i]} | $(median "$work/rate-$i") | $(median "$work/ratio") | $(median "$work/repeats-$i") | $(median "$work/longest-$i") |"
done
