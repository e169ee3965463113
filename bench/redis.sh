#!/usr/bin/env bash
# Compares the Redis protocol of three nodes with two peers on this machine, in turns. Prints a table in Markdown.
#   - Valkey makes the same promise: it has a replica, both sync each write, and WAITAOF follows each pipeline of writes.
#   - Kvrocks syncs each write to one disk.
# The reads get random keys that have an expiry, as sessions do. Installs the peers from conda-forge with micromamba,
# unless BENCH_PEERS names a folder that has them. At the end, SET runs at full speed for some minutes.
#
#   bench/redis.sh [ROUNDS [SECONDS [KEYS [MINUTES]]]]        default: 5 rounds of 3 s, a million keys, 10 minutes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-5} seconds=${2:-3} keys=${3:-1000000} minutes=${4:-10}
need curl dotnet
disk=$(on_disk)
publish src/Silo
build bench/Load
peers=${BENCH_PEERS:-$work/peers/bin}
if [[ ! -x $peers/valkey-server ]]; then
  command -v micromamba >/dev/null || { say "install micromamba, or set BENCH_PEERS to a folder with Valkey and Kvrocks"; exit 1; }
  micromamba create -q -y -p "$work/peers" -c conda-forge valkey-server=9.1.0 kvrocks=2.14.0 >"$work/build.log"
fi

# --- Servers.
start_valkey() { # NAME ADDRESS OPTION...
  mkdir "$work/$1"
  start "$1" "$peers/valkey-server" --bind "$2" --port "$free_port" --dir "$work/$1" --protected-mode no --save '' \
    --appendonly yes --appendfsync always "${@:3}"
}
start_valkey valkey 127.1.5.1 --repl-diskless-sync-delay 0
start_valkey replica 127.1.5.2 --replicaof 127.1.5.1 "$free_port"
start kvrocks "$peers/kvrocks" --bind 127.1.5.3 --port "$free_port" --dir "$work/kvrocks" --rocksdb.write_options.sync yes
newest=$((base + 6)) copies=$((base + 7))
start_silos --Diststore:Redis:Port=$newest --Diststore:Redis:CopiesPort=$copies
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3
declare -A address=(
  [valkey]=127.1.5.1:$free_port [kvrocks]=127.1.5.3:$free_port
  [primary]=$(host_with primary):$newest [other]=$(host_with copies):$newest [copies]=$(host_with copies):$copies)

# rate SERVER COMMAND CONNECTIONS PIPELINE [KEYS]: prints the commands per second. Fails at the first error or miss.
rate() {
  local waitaof=0
  if [[ $1 == valkey && $2 != get ]]; then waitaof=1; fi
  dotnet "$(program bench/Load Diststore.Load)" redis --server "${address[$1]}" --command "$2" --connections "$3" \
    --pipeline "$4" --keys "${5:-$keys}" --seconds "$seconds" --waitaof $waitaof
}

for server in valkey kvrocks primary; do
  say "filling $server"
  rate $server fill 50 64 >/dev/null
done

# --- The cases, as "TEXT|NODE|TARGET|COMMAND CONNECTIONS PIPELINE [KEYS]". The target is a ratio to Valkey.
# The reads come first, because SET removes the expiry of a key.
cases=(
  'newest `GET` at the primary, one connection|primary|0.6|get 1 1'
  'the same, 50 connections|primary|0.6|get 50 1'
  'the same, pipelines of 16|primary|0.7|get 50 16'
  'newest `GET` at another node, 50 connections|other|0.3|get 50 1'
  '`GET` from copies, 1,000 keys, 50 connections|copies||get 50 1 1000'
  '`SET`, 50 connections|primary|0.9|set 50 1'
  '`SET`, pipelines of 16|primary|0.4|set 50 16')

echo
echo "\`bench/redis.sh $rounds $seconds $keys\`: medians, values of 100 bytes, $(nproc) cores for all processes, $disk."
echo
echo "| a second | Diststore | Valkey | Kvrocks | ratio to Valkey | target |"
echo "| --- | --- | --- | --- | --- | --- |"
for case in "${cases[@]}"; do
  IFS='|' read -r text node target load <<<"$case"
  read -r -a load <<<"$load"
  rm -f "$work"/*.rates
  rate "$node" "${load[@]}" >/dev/null # warms up
  for ((round = 1; round <= rounds; round++)); do
    for server in "$node" valkey kvrocks; do rate "$server" "${load[@]}" >>"$work/$server.rates"; done
  done
  paste "$work/$node.rates" "$work/valkey.rates" | awk '{ printf "%.2f\n", $1 / $2 }' >"$work/ratios"
  ratio=$(median "$work/ratios")
  echo "| $text | $(median "$work/$node.rates") | $(median "$work/valkey.rates") | $(median "$work/kvrocks.rates") |" \
    "$ratio | ${target:+$target, $(met "$ratio" '>=' "$target")} |"
done

# --- A steady load shows whether compactions and purges keep up.
((minutes > 1)) || exit 0
for peer in valkey replica kvrocks; do stop $peer; done
for ((minute = 1; minute <= minutes; minute++)); do
  seconds=60 rate primary set 50 16 >>"$work/steady"
done
ratio=$(awk 'NR == 1 { first = $1 } END { printf "%.2f\n", $1 / first }' "$work/steady")
echo
echo "\`SET\` in pipelines of 16, minute by minute: $(paste -s -d ' ' "$work/steady")."
echo "The last minute has $ratio of the first. Target: 0.7, $(met "$ratio" '>=' 0.7)."
