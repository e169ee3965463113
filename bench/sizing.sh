#!/usr/bin/env bash
# Measures the memory and the disk of two masters as the number of keys grows. One has the default settings, and the other,
# which is the primary, those of docs/reference/limits.md for a machine with 1 GiB. Prints a table in Markdown.
#
#   bench/sizing.sh [KEYS...]        default: 100,000, a million and ten million
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
if (($# == 0)); then set -- 100000 1000000 10000000; fi
export MALLOC_ARENA_MAX=2 # as in the package and the container image
disk=$(on_disk)
need curl dotnet redis-cli:redis-tools
need_peers
build src/Silo
port=$((base + 6)) cache_port=$((base + 7)) valkey_port=$((base + 8))
redis=(--Diststore:Redis:Port="$port" --Diststore:Redis:LocalCachePort="$cache_port")
small=(--Diststore:Data:CacheBytes=64MiB --Diststore:LocalCache:MaxBytes=64MiB --Diststore:Limits:MaxClientMemory=64MiB
  --Diststore:Redis:MaxCommandBytes=32MiB)

# commands FROM TO: prints MSET commands for the keys of this range, in a scattered order. A key has 16 bytes, and its value
# 100 random characters.
commands() {
  head -c $((($2 - $1) * 75)) /dev/urandom | base64 -w 100 | awk -v from="$1" -v count=$(($2 - $1)) '
    NR % 100 == 1 { printf "*201\r\n$4\r\nMSET\r\n" }
    { printf "$16\r\nkey:%012d\r\n$100\r\n%s\r\n", from + NR * 7919 % count, $0 }'
}

# mib NAME FIELD: prints a field of a process's status, in MiB.
mib() { awk -v field="$2:" '$1 == field { printf "%.0f", $2 / 1024 }' "/proc/${pid_of[$1]}/status"; }

use_voters 1
DOTNET_GCHeapHardLimit=0x20000000 start_silo 1 "${redis[@]}" "${small[@]}"
redis-cli -h 127.1.3.1 -p "$port" -r 100 RPUSH jobs job >/dev/null # makes it the primary
start_silo 2 "${redis[@]}"
until_complete 1 2
start valkey "$peers/valkey-server" --bind 127.0.0.1 --port "$valkey_port" --save ''
from=0
for keys in "$@"; do
  commands "$from" "$keys" | redis-cli -h 127.1.3.1 -p "$port" --pipe --pipe-timeout 0 >&2
  commands "$from" "$keys" | redis-cli -p "$valkey_port" --pipe >&2
  from=$keys
  until_complete 1 2
  for number in 1 2; do
    redis-benchmark -h "127.1.3.$number" -p "$cache_port" -r "$keys" -n 100000 -P 16 -c 4 -q GET key:__rand_int__ >/dev/null
  done
  queues=$(for _ in 1 2 3 4 5; do curl -fsS -o /dev/null -w '%{time_total}\n' "${nodes[0]}/v1/queues"; done | median -)
  echo "| $keys | $(mib silo-2 VmHWM) | $(mib silo-1 VmHWM) | $(du -sm "$work/data/node-2" | cut -f1) | $(mib valkey VmHWM) |" \
    "$(awk -v seconds="$queues" 'BEGIN { printf "%.1f", 1000 * seconds }') |" | tee -a "$work/rows" >&2
done

echo "\`bench/sizing.sh $*\`: the highest resident memory and the disk in MiB, with the data on $disk."
echo
echo "| keys | default settings | settings for 1 GiB | disk | Valkey's memory | \`/v1/queues\`, ms |"
echo "| --- | --- | --- | --- | --- | --- |"
cat "$work/rows"
