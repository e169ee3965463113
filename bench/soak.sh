#!/usr/bin/env bash
# Keeps three silos on two cores under full load: wrk reads from each, and 64 writers write with a sync on both masters.
# Nothing fails, so the membership must not evict a silo and the masters' view must not change. Otherwise the exit code
# is 1. Prints the results in Markdown.
#
#   bench/soak.sh [MINUTES]        default: 10 minutes
set -euo pipefail
if (($(nproc) > 2)); then exec taskset -c 0,1 "$0" "$@"; fi
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
minutes=${1:-10}
need curl wrk dotnet
build src/Silo bench/Load

reachable() { curl -fsS -m 10 "${nodes[0]}/v1/cluster" | grep -o '"reachable":true' | wc -l; }
epoch() { curl -fsS -m 10 "${nodes[0]}/v1/cluster" | sed -nE 's/.*"epoch":([0-9]+).*/\1/p'; }
# busy_and_all: prints the busy and the total time of all cores, in ticks.
busy_and_all() { awk '/^cpu / { all = $2 + $3 + $4 + $5 + $6 + $7 + $8 + $9; print all - $5 - $6, all }' /proc/stat; }

start_silos
curl -fsS -o /dev/null -X PUT --data-binary "a value of some hundred bytes, read from a cache or from a master" "${nodes[0]}/v1/kv/hot"
until_complete 1 3
before="$(reachable) nodes, epoch $(epoch)"

say "$before; under load for $minutes minutes from $(date +%H:%M:%S), load average $(cut -d' ' -f1 /proc/loadavg) before"
read -r busy all < <(busy_and_all)
write_on v1 "${nodes[@]}"
for number in 1 2 3; do
  start "wrk-$number" wrk -t1 -c32 -d"$((minutes * 60))s" --timeout 10s "${nodes[number - 1]}/v1/kv/hot"
done
for number in 1 2 3; do wait "${pid_of[wrk-$number]}"; done
read -r outage acknowledged failed <<<"$(since)"
read -r busy_after all_after < <(busy_and_all)
end_writing
after="$(reachable) nodes, epoch $(epoch)"

evictions=$(cat "$work"/silo-?.log | grep -c 'cannot go on' || true)
reads=$(cat "$work"/wrk-?.log | awk '/Requests\/sec/ { rate += $2 } END { printf "%.0f\n", rate }')
echo
echo "\`bench/soak.sh $minutes\`: three silos and the load on $(nproc) cores, which were" \
  "$(((busy_after - busy) * 100 / (all_after - all))) % busy, for $minutes minutes."
echo
echo "| | |"
echo "| --- | --- |"
echo "| reads/s | $reads |"
echo "| acknowledged writes/s | $((acknowledged / (minutes * 60))) |"
echo "| writes that failed | $failed |"
echo "| longest time without an acknowledged write, ms | $outage |"
echo "| before | $before |"
echo "| after | $after |"
echo "| silos that said they were evicted | $evictions |"
if [[ $before != "$after" || $evictions != 0 ]]; then
  say "the membership or the masters' view has changed:"
  grep -hE ', because |from the in-sync set: |The node has failed' "$work"/silo-?.log | sort >&2
  exit 1
fi
